package syntax

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

type tokenKind uint8

const (
	end tokenKind = iota
	word
	quotedName
	text
	number
	symbol
)

type token struct {
	kind tokenKind
	text string // lower case for a word, without quotes for a string or a quoted name
	pos  Pos
}

// is reports whether t is a keyword or a symbol.
func (t token) is(text string) bool { return t.text == text && (t.kind == word || t.kind == symbol) }

func (t token) String() string {
	switch t.kind {
	case end:
		return "the end of the query"
	case text:
		return "a string"
	}
	return Quote(t.text)
}

// symbols has the longer ones first.
var symbols = []string{"->>", "#>>", "!~*", "<<=", ">>=", "->", "#>", "#-", "::", "<=", ">=", "<>", "!=", "||", "!~", "~*", "?|", "?&", "@>", "<@", "<<", ">>", "&&",
	"~", "?", "^", "&", "|", "#", "(", ")", "[", "]", ",", ".", ";", ":", "+", "-", "*", "/", "%", "=", "<", ">"}

type lexer struct {
	rest string
	pos  Pos
}

func lex(source string) (tokens []token) {
	l := lexer{strings.TrimPrefix(source, "\uFEFF"), Pos{1, 1}}
	if len(source) > MaxText {
		Fail(l.pos, "the query has %d bytes, and the limit is %d; split it into several tables", len(source), MaxText)
	}
	if !utf8.ValidString(source) || strings.Contains(source, "\x00") {
		Fail(l.pos, "the query is not valid UTF-8 text")
	}
	for {
		l.skipSpace()
		t := l.next(beforeTable(tokens))
		if tokens = append(tokens, t); t.kind == end {
			return tokens
		}
	}
}

// beforeTable reports whether the tokens end with the from of a query, as opposed to that of extract,
// substring, trim or is distinct from.
func beforeTable(tokens []token) bool {
	n := len(tokens)
	if n < 2 || !tokens[n-1].is("from") || tokens[n-2].is("distinct") || tokens[n-2].is("as") || tokens[n-2].is(".") {
		return false
	}
	depth := 0
	for i, t := range slices.Backward(tokens) {
		switch {
		case t.is(")"):
			depth++
		case t.is("(") && depth == 0:
			return false
		case t.is("("):
			depth--
		case t.is("select") && depth == 0 && (i == 0 || !tokens[i-1].is(".")):
			return true
		}
	}
	return false
}

// streamName matches a name with hyphens, or with a digit first. Two hyphens begin a comment.
var streamName = regexp.MustCompile(`^(?:\w+(?:-\w+)+|\d\w*)`)

func (l *lexer) take(n int) (taken string) {
	taken, l.rest = l.rest[:n], l.rest[n:]
	for _, r := range taken {
		if l.pos.Column++; r == '\n' {
			l.pos = Pos{l.pos.Line + 1, 1}
		}
	}
	return taken
}

// span returns the end of the runes from at on for which f is true.
func (l *lexer) span(at int, f func(rune) bool) int {
	return len(l.rest) - len(strings.TrimLeftFunc(l.rest[at:], f))
}

func (l *lexer) skipSpace() {
	for {
		l.take(l.span(0, unicode.IsSpace))
		switch {
		case strings.HasPrefix(l.rest, "--"):
			l.take(l.span(0, func(r rune) bool { return r != '\n' && r != '\r' }))
		case strings.HasPrefix(l.rest, "/*"):
			n := strings.Index(l.rest[2:], "*/")
			if n < 0 {
				Fail(l.pos, "the comment has no closing */")
			}
			if strings.Contains(l.rest[2:n+2], "/*") {
				Fail(l.pos, "comments cannot be nested")
			}
			l.take(n + 4)
		default:
			return
		}
	}
}

func isDigit(r rune) bool  { return r >= '0' && r <= '9' }
func isLetter(r rune) bool { return r == '_' || unicode.IsLetter(r) }

func (l *lexer) next(table bool) token {
	pos := l.pos
	r, _ := utf8.DecodeRuneInString(l.rest)
	switch {
	case l.rest == "":
		return token{end, "", pos}
	case table && streamName.MatchString(l.rest):
		return token{quotedName, strings.ToLower(l.take(len(streamName.FindString(l.rest)))), pos}
	case (r == 'e' || r == 'E') && strings.HasPrefix(l.rest[1:], "'"):
		return token{text, l.escaped(), pos}
	case isLetter(r):
		return token{word, strings.ToLower(l.take(l.span(0, func(r rune) bool { return isLetter(r) || isDigit(r) || r == '$' }))), pos}
	case isDigit(r) || r == '.' && l.span(1, isDigit) > 1:
		return token{number, l.number(), pos}
	case r == '\'':
		return token{text, l.quoted("'"), pos}
	case r == '"':
		name := l.quoted(`"`)
		if name == "" {
			Fail(pos, "a quoted name must not be empty; strings take single quotes")
		}
		return token{quotedName, name, pos}
	case strings.HasPrefix(l.rest, "=="):
		Fail(pos, "== is not an operator; use =")
	case strings.HasPrefix(l.rest, "=>"):
		Fail(pos, "arguments cannot be named; pass them in order, and write make_interval(days => n) as n * interval '1 day'")
	case strings.HasPrefix(l.rest, "@@"), strings.HasPrefix(l.rest, "@?"):
		Fail(pos, "JSON paths and text search are not supported; use #>>, @> or ?, and for text ilike or ~*")
	case r == '$':
		Fail(pos, "parameters and dollar quotes are not supported; write the value, and put a string in single quotes")
	case strings.ContainsRune("`‘’“”", r):
		Fail(pos, `unexpected %s; use ' for strings and " for names`, Quote(string(r)))
	}
	for _, s := range symbols {
		if strings.HasPrefix(l.rest, s) {
			return token{symbol, l.take(len(s)), pos}
		}
	}
	Fail(pos, "unexpected %s", Quote(string(r)))
	return token{}
}

func (l *lexer) number() string {
	n := l.span(0, isDigit)
	if strings.HasPrefix(l.rest[n:], ".") {
		n = l.span(n+1, isDigit)
	}
	if rest := l.rest[n:]; len(rest) > 1 && rest[0]|0x20 == 'e' {
		digits := n + 1
		if rest[1] == '+' || rest[1] == '-' {
			digits++
		}
		if last := l.span(digits, isDigit); last > digits {
			n = last
		}
	}
	if last := l.span(n, isLetter); last > n {
		Fail(l.pos, "%s is not a number; quote a name that begins with a digit", Quote(l.rest[:last]))
	}
	return l.take(n)
}

// quoted reads up to the closing quote. A doubled quote stands for itself.
func (l *lexer) quoted(quote string) string {
	for n := 1; ; n++ {
		i := strings.Index(l.rest[n:], quote)
		if i < 0 {
			Fail(l.pos, "the closing %s is missing", quote)
		}
		if n += i + 1; !strings.HasPrefix(l.rest[n:], quote) {
			return strings.ReplaceAll(l.take(n)[1:n-1], quote+quote, quote)
		}
	}
}

// Tokens returns a text that is equal for two valid sources if they differ only in comments, spaces, and the case of
// keywords and unquoted names.
func Tokens(source string) string {
	var text strings.Builder
	for _, t := range lex(source) {
		fmt.Fprintf(&text, "%d%q", t.kind, t.text)
	}
	return text.String()
}
