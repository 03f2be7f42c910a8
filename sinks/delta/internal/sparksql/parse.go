package sparksql

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Limits on an expression, which any writer of the table can store.
const maxLength, maxDepth = 1 << 16, 50

// tokenPattern leaves out what depends on Spark's settings: double quotes, and escapes in text.
var tokenPattern = regexp.MustCompile("^(?:[A-Za-z_]\\w*|`[^`]+`|'[^'\\\\]*'|\\d[\\w.]*|<=>|<=|>=|<>|!=|==|::|[-<>=(),])")

var numberPattern = regexp.MustCompile(`^\d{1,38}(\.\d{1,38})?$`)

// parser keeps its first error, and yields nulls after it.
type parser struct {
	tokens  []string
	resolve Resolve
	depth   int
	err     error
}

func parse(text string, resolve Resolve) (expression, error) {
	if len(text) > maxLength {
		return null, fmt.Errorf("it is longer than %d bytes", maxLength)
	}
	p := &parser{resolve: resolve}
	for text = strings.TrimSpace(text); text != ""; {
		token := tokenPattern.FindString(text)
		if token == "" {
			return null, unsupported(text)
		}
		p.tokens, text = append(p.tokens, token), strings.TrimSpace(text[len(token):])
	}
	e := p.disjunction()
	if len(p.tokens) > 0 {
		p.fail(unsupported(p.tokens[0]))
	}
	return e, p.err
}

func unsupported(text string) error { return fmt.Errorf("%.40q is not supported", text) }

func (p *parser) fail(err error) expression {
	if p.err == nil {
		p.err, p.tokens = err, nil
	}
	return null
}

// checked returns e, unless building it has failed.
func (p *parser) checked(e expression, err error) expression {
	if err != nil {
		return p.fail(err)
	}
	return e
}

func (p *parser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

func (p *parser) next() (token string) {
	if token = p.peek(); token == "" {
		p.fail(errors.New("it is incomplete"))
	} else {
		p.tokens = p.tokens[1:]
	}
	return token
}

func (p *parser) accept(token string) bool {
	return strings.EqualFold(p.peek(), token) && p.next() != ""
}

func (p *parser) expect(token string) {
	if got := p.next(); !strings.EqualFold(got, token) {
		p.fail(unsupported(got))
	}
}

func (p *parser) disjunction() expression {
	if p.depth++; p.depth > maxDepth {
		return p.fail(errors.New("it is nested too deeply"))
	}
	e := p.conjunction()
	for p.accept("or") {
		e = p.checked(or(e, p.conjunction()))
	}
	p.depth--
	return e
}

func (p *parser) conjunction() expression {
	e := p.negation()
	for p.accept("and") {
		e = p.checked(and(e, p.negation()))
	}
	return e
}

func (p *parser) negation() expression {
	if p.accept("not") {
		return p.checked(not(p.predicate()))
	}
	return p.predicate()
}

func (p *parser) predicate() (e expression) {
	left := p.operand()
	if orders[p.peek()] != nil {
		operator := p.next()
		return p.checked(compare(operator, left, p.operand()))
	}
	is := p.accept("is")
	negated := p.accept("not")
	switch {
	case is:
		p.expect("null")
		e = isNull(left)
	case p.accept("between"):
		e = p.checked(compare(">=", left, p.operand()))
		p.expect("and")
		e = p.checked(and(e, p.checked(compare("<=", left, p.operand()))))
	case p.accept("in"):
		e = p.list(left)
	case negated:
		return p.fail(unsupported("NOT " + p.peek()))
	default:
		return left
	}
	if negated {
		return p.checked(not(e))
	}
	return e
}

// list parses the items after IN.
func (p *parser) list(left expression) expression {
	p.expect("(")
	e := p.checked(compare("=", left, p.operand()))
	for p.accept(",") {
		e = p.checked(or(e, p.checked(compare("=", left, p.operand()))))
	}
	p.expect(")")
	return e
}

func (p *parser) operand() expression {
	e := p.primary()
	if p.accept("::") {
		p.expect("date")
		return p.checked(call("date", e))
	}
	return e
}

// typedLiterals has the words that can precede a text.
var typedLiterals = map[string]column.Kind{"date": column.Date, "timestamp": column.Timestamp, "timestamp_ntz": column.LocalTimestamp}

func (p *parser) primary() expression {
	token := p.next()
	switch word := strings.ToLower(token); {
	case token == "":
		return null
	case token == "(":
		e := p.disjunction()
		p.expect(")")
		return e
	case token == "-":
		return p.number("-", p.next())
	case token[0] >= '0' && token[0] <= '9':
		return p.number("", token)
	case token[0] == '\'':
		return literal(column.Text, value{valid: true, text: []byte(token[1 : len(token)-1])})
	case word == "null":
		return null
	case word == "true", word == "false":
		return literal(column.Bool, truth(word == "true"))
	case typedLiterals[word] != 0 && strings.HasPrefix(p.peek(), "'"):
		return p.checked(p.primary().as(typedLiterals[word]))
	case p.accept("("):
		return p.call(word)
	case token[0] != '`' && token[0] != '_' && (word[0] < 'a' || word[0] > 'z'):
		return p.fail(unsupported(token))
	}
	c, err := p.resolve(strings.Trim(token, "`"))
	if err != nil {
		return p.fail(err)
	}
	return p.checked(read(c))
}

func (p *parser) number(sign, digits string) expression {
	if !numberPattern.MatchString(digits) {
		return p.fail(unsupported(sign + digits))
	}
	whole, fraction, _ := strings.Cut(digits, ".")
	numerator, _ := new(big.Int).SetString(sign+whole+fraction, 10) // the pattern has checked it
	if fraction == "" && numerator.IsInt64() {
		return literal(column.Int64, value{valid: true, n: numerator.Int64()})
	}
	return literal(column.Decimal, decimal(numerator, len(fraction)))
}

// call parses what follows the opening parenthesis of a function.
func (p *parser) call(name string) expression {
	if name != "cast" && functions[name].eval == nil {
		return p.fail(fmt.Errorf("the function %.40q is not supported", name))
	}
	argument := p.disjunction()
	if name == "cast" {
		name = "date"
		p.expect("as")
		p.expect(name)
	}
	p.expect(")")
	return p.checked(call(name, argument))
}
