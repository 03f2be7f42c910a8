package forget

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Condition requires a field of the decoded value to equal Value. Field is a dotted path, in which
// * stands for any number of levels. In an array, one matching element is enough.
type Condition struct {
	Field string `json:"field"`
	Value string `json:"value"`
}

// ParseCondition parses FIELD=VALUE. It refuses an empty value, which usually comes from an unset
// shell variable and would match many people.
func ParseCondition(text string) (Condition, error) {
	field, value, _ := strings.Cut(text, "=")
	switch {
	case !utf8.ValidString(text):
		return Condition{}, errors.New("not valid UTF-8")
	case value == "" || slices.Contains(strings.Split(field, "."), ""):
		return Condition{}, errors.New("expected FIELD=VALUE with a non-empty value, such as customer.email=jo@example.com")
	case strings.HasSuffix(field, "*"):
		return Condition{}, errors.New("the path must end with a field name, such as *.email")
	}
	return Condition{field, value}, nil
}

// condition is a compiled Condition.
type condition struct {
	field string
	path  *regexp.Regexp // matches names that are each preceded by a dot
	// anyCase is path for all spellings of the names. Queries and some sinks treat those as one field.
	anyCase *regexp.Regexp
	roots   []string // the first name of the path, and its synonyms
	text    string
	number  *big.Rat // nil unless text is a JSON number
	near    float64  // number, rounded
}

var jsonNumber = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d{1,3})?$`)

// compile lets a name in one of the groups stand for all of that group.
func (c Condition) compile(synonyms ...[]string) condition {
	pattern := `(?s)^(\.` + column.Extra + `)?` // decoders nest fields without a column there
	for name := range strings.SplitSeq(strings.ToValidUTF8(c.Field, "\ufffd"), ".") {
		if name == "*" {
			pattern += `(\..*)?`
		} else {
			pattern += `\.` + anyName(name, synonyms)
		}
	}
	out := condition{field: c.Field, path: regexp.MustCompile(pattern + "$"), anyCase: regexp.MustCompile("(?i)" + pattern + "$"), text: c.Value}
	root, _, _ := strings.Cut(c.Field, ".")
	out.roots = []string{root}
	for _, group := range synonyms {
		if slices.Contains(group, root) {
			out.roots = append(out.roots, group...)
		}
	}
	if jsonNumber.MatchString(c.Value) {
		out.number, _ = new(big.Rat).SetString(c.Value)
		out.near, _ = strconv.ParseFloat(c.Value, 64)
	}
	return out
}

func anyName(name string, synonyms [][]string) string {
	pattern := regexp.QuoteMeta(name)
	if i := slices.IndexFunc(synonyms, func(group []string) bool { return slices.Contains(group, name) }); i >= 0 {
		for _, other := range synonyms[i] {
			pattern += "|" + regexp.QuoteMeta(other)
		}
	}
	return "(?:" + pattern + ")"
}

// equals compares numbers by their exact value, and everything else as text.
func (c *condition) equals(text string, number bool) bool {
	if !number || c.number == nil {
		return text == c.text
	}
	if near, _ := strconv.ParseFloat(text, 64); near != c.near || !jsonNumber.MatchString(text) {
		return false
	}
	exact, ok := new(big.Rat).SetString(text)
	return ok && exact.Cmp(c.number) == 0
}

var errUndecodable = errors.New("undecodable value")

// holds reports whether a JSON document satisfies all conditions. A document without fields is
// undecodable: it may be a string that contains encoded JSON.
func holds(all []condition, document []byte) (bool, error) {
	d := jsontext.NewDecoder(bytes.NewBuffer(bytes.TrimPrefix(document, []byte("\ufeff"))), jsontext.AllowDuplicateNames(true))
	if d.PeekKind() == '"' {
		return false, errUndecodable
	}
	met := make([]bool, len(all))
	err := walk(d, make([]byte, 0, 128), func(path []byte, text string, number bool) {
		for i := range all {
			met[i] = met[i] || all[i].equals(text, number) && all[i].anyCase.Match(path)
		}
	})
	if _, end := d.ReadToken(); err != nil || end != io.EOF {
		return false, errUndecodable
	}
	return !slices.Contains(met, false), nil
}

// walk reads one value and visits its strings, numbers and booleans.
func walk(d *jsontext.Decoder, path []byte, visit func(path []byte, text string, number bool)) error {
	token, err := d.ReadToken()
	kind := token.Kind()
	if err != nil || kind == 'n' {
		return err
	}
	if kind != '{' && kind != '[' {
		visit(path, token.String(), kind == '0')
		return nil
	}
	for d.PeekKind() != '}' && d.PeekKind() != ']' {
		inner := path
		if kind == '{' {
			name, err := d.ReadToken()
			if err != nil {
				return err
			}
			inner = append(append(path, '.'), name.String()...)
		}
		if err := walk(d, inner, visit); err != nil {
			return err
		}
	}
	_, err = d.ReadToken()
	return err
}
