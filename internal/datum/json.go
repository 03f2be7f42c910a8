package datum

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strings"
)

// MaxDepth and MaxValues bound the nesting and the number of values in one decoded document.
const (
	MaxDepth  = 10_000
	MaxValues = 1 << 20
)

// ErrTooLarge means that a document exceeds MaxDepth or MaxValues.
var ErrTooLarge = fmt.Errorf("more than %d values or %d levels of nesting", MaxValues, MaxDepth)

// ParseJSON parses one JSON value, keeping every digit of numbers. It also accepts a byte order
// mark, comments, NaN and Infinity, which producers and schema files use. Errors never quote the input.
func ParseJSON(text string) (Value, error) { return (*Arena)(nil).ParseJSON(text) }

// ParseJSON is like the function ParseJSON. The items of the result are valid until Reset.
func (a *Arena) ParseJSON(text string) (v Value, _ error) {
	p := parser{rest: strings.TrimPrefix(text, "\uFEFF"), arena: a, escapes: strings.Contains(text, `\`)}
	if a != nil {
		p.stack = a.stack
		defer func() { a.stack = p.stack[:0] }()
	}
	ok := p.value(&v, 0)
	p.space()
	switch {
	case p.tooLarge:
		return Value{}, ErrTooLarge
	case !ok || p.rest != "":
		return Value{}, fmt.Errorf("invalid JSON at byte %d", len(text)-len(p.rest))
	}
	return v, nil
}

// EachMember calls take for the members of a JSON object in their order, even if names repeat. A member is valid during
// its call. It returns false as soon as take does, and for any text that ParseJSON does not accept as an object.
func (a *Arena) EachMember(text string, take func(*Value) bool) bool {
	p := parser{rest: text, arena: a, stack: a.stack, values: 1, escapes: strings.Contains(text, `\`)}
	defer func() { a.stack = p.stack[:0] }()
	if !p.take('{') {
		return false
	}
	for first := true; !p.take('}'); first = false {
		if !first && !p.take(',') {
			return false
		}
		name, ok := p.quoted()
		a.member = Value{}
		if !ok || !p.take(':') || !p.value(&a.member, 1) {
			return false
		}
		a.member.Name = name
		if !take(&a.member) {
			return false
		}
	}
	p.space()
	return p.rest == ""
}

type parser struct {
	rest     string
	arena    *Arena
	stack    []Value // the items of the lists and objects that are still open
	values   int
	tooLarge bool
	escapes  bool // the text has a backslash
}

func (p *parser) space() {
	if p.rest != "" && (p.rest[0] <= ' ' || p.rest[0] == '/') {
		p.skipSpace()
	}
}

func (p *parser) skipSpace() {
	for p.rest != "" {
		switch c := p.rest[0]; {
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
			p.rest = p.rest[1:]
		case strings.HasPrefix(p.rest, "//"):
			_, p.rest, _ = strings.Cut(p.rest, "\n")
		case strings.HasPrefix(p.rest, "/*"):
			_, p.rest, _ = strings.Cut(p.rest[2:], "*/")
		default:
			return
		}
	}
}

func (p *parser) take(token byte) bool {
	if p.space(); p.rest == "" || p.rest[0] != token {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

var notFinite = map[string]Value{
	"NaN": OfFloat(Float64, math.NaN()), "Infinity": OfFloat(Float64, math.Inf(1)), "-Infinity": OfFloat(Float64, math.Inf(-1)),
}

// value parses into v, which must be null.
func (p *parser) value(v *Value, depth int) (ok bool) {
	if p.values++; p.values > MaxValues || depth > MaxDepth {
		p.tooLarge = true
		return false
	}
	if p.space(); p.rest == "" {
		return false
	}
	source := p.rest
	switch source[0] {
	case '{':
		v.Kind = Object
		v.Items, ok = p.items('}', depth)
		v.Items = distinct(v.Items)
	case '[':
		v.Kind = List
		v.Items, ok = p.items(']', depth)
	case '"':
		v.Kind = Text
		v.Text, ok = p.quoted()
		return ok
	default:
		return p.word(v)
	}
	v.Text = source[:len(source)-len(p.rest)]
	return ok
}

var endsWord = [256]bool{',': true, ']': true, '}': true, ' ': true, '\t': true, '\r': true, '\n': true, '/': true}

func (p *parser) word(v *Value) (ok bool) {
	end := 0
	for end < len(p.rest) && !endsWord[p.rest[end]] {
		end++
	}
	word := p.rest[:end]
	if p.rest = p.rest[end:]; IsNumber(word) {
		v.Kind, v.Text = Number, word
		return true
	}
	switch word {
	case "null":
	case "true":
		v.Kind, v.Int = Bool, 1
	case "false":
		v.Kind = Bool
	default:
		*v, ok = notFinite[word]
		return ok
	}
	return true
}

// items parses a list or an object from its opening bracket on.
func (p *parser) items(end byte, depth int) (items []Value, ok bool) {
	first := len(p.stack)
	for p.rest = p.rest[1:]; !p.take(end); {
		if len(p.stack) > first && !p.take(',') {
			return nil, false
		}
		name := ""
		if end == '}' {
			if name, ok = p.quoted(); !ok || !p.take(':') {
				return nil, false
			}
		}
		var v Value
		if !p.value(&v, depth+1) {
			return nil, false
		}
		v.Name = name
		p.stack = append(p.stack, v)
	}
	if len(p.stack) > first {
		items = append(p.arena.Values(len(p.stack)-first), p.stack[first:]...)
		clear(p.stack[first:])
		p.stack = p.stack[:first]
	}
	return items, true
}

func (p *parser) quoted() (string, bool) {
	if p.space(); p.rest == "" || p.rest[0] != '"' {
		return "", false
	}
	s, escaped := p.rest, false
	if !p.escapes {
		end := 1 + strings.IndexByte(s[1:], '"')
		if end == 0 {
			return "", false
		}
		p.rest = s[end+1:]
		return s[1:end], true
	}
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case '\\':
			i, escaped = i+1, true
		case '"':
			if p.rest = s[i+1:]; escaped {
				return unquote(s[:i+1])
			}
			return s[1:i], true
		}
	}
	return "", false
}

// unquote replaces unpaired surrogates with U+FFFD.
func unquote(quoted string) (string, bool) {
	if b, err := jsontext.AppendUnquote(nil, quoted); err == nil {
		return string(b), true
	}
	var s string
	err := json.Unmarshal([]byte(quoted), &s)
	return s, err == nil
}
