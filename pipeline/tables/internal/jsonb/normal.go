// Package jsonb implements PostgreSQL's jsonb on text.
//
// A jsonb value is the text that PostgreSQL prints for it, which is called its normal form here. Each member
// and element of such a text is in normal form too. Functions that take a document expect valid JSON.
package jsonb

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"unsafe"

	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

var (
	// ErrNUL means that a string has a character that PostgreSQL cannot store.
	ErrNUL = errors.New(`\u0000 cannot be converted to text`)
	// ErrTooLong means that a result exceeds the caller's limit.
	ErrTooLong = errors.New("the value is too long")
)

func view(b []byte) string    { return unsafe.String(unsafe.SliceData(b), len(b)) }
func bytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// Normal appends the normal form of a document, which may be longer by a large factor, as for 1e999.
func Normal(dst []byte, document string, limit int) ([]byte, error) {
	return (&normalizer{in: document, out: dst, limit: len(dst) + limit}).run()
}

// Identity appends a text that is the same for equal documents, in which 1.0 equals 1.
func Identity(dst []byte, document string, limit int) ([]byte, error) {
	return (&normalizer{in: document, out: dst, limit: len(dst) + limit, trims: true}).run()
}

// normalizer converts a document in one pass.
type normalizer struct {
	in    string // what is left
	out   []byte
	limit int
	trims bool // numbers lose their trailing zeros
	err   error

	members []placed // of the open objects
	names   []byte   // of these members
	spare   []byte
}

// placed is a member that has been written.
type placed struct{ nameFrom, nameTo, from, to int32 }

func (n *normalizer) run() ([]byte, error) {
	n.value()
	return n.out, n.err
}

// next skips white space and punctuation, and returns the first byte of a value or the end of a container.
func (n *normalizer) next() byte {
	for ; ; n.in = n.in[1:] {
		if c := n.in[0]; c > ' ' && c != ',' && c != ':' {
			return c
		}
	}
}

func (n *normalizer) token() (token string) {
	size := tokenSize(n.in)
	token, n.in = n.in[:size], n.in[size:]
	return token
}

// tokenSize returns the length of the string, number or word that text starts with.
func tokenSize(text string) (size int) {
	if text[0] == '"' {
		for size = 1; text[size] != '"'; size++ {
			if text[size] == '\\' {
				size++
			}
		}
		return size + 1
	}
	for size < len(text) && text[size] > ' ' && text[size] != ',' && text[size] != ']' && text[size] != '}' {
		size++
	}
	return size
}

func (n *normalizer) value() {
	switch n.next() {
	case '{':
		n.object()
	case '[':
		n.array()
	case '"':
		n.spare = n.text(n.spare[:0])
	case 't', 'f', 'n':
		n.out = append(n.out, n.token()...)
	default:
		n.number()
	}
	if len(n.out) > n.limit {
		n.err = ErrTooLong
	}
}

// text writes a string, and appends its content to dst.
func (n *normalizer) text(dst []byte) []byte {
	from := len(dst)
	dst, _ = jsoncodec.AppendUnquoted(dst, bytesOf(n.token()))
	if bytes.IndexByte(dst[from:], 0) >= 0 {
		n.err = ErrNUL
	}
	n.out = AppendString(n.out, view(dst[from:]))
	return dst
}

func (n *normalizer) number() {
	v, err := numeric.Parse(n.token())
	if err != nil {
		n.err = numeric.ErrOverflow
	} else if n.trims {
		v = v.Trimmed()
	}
	n.out = v.Append(n.out)
}

func (n *normalizer) array() {
	n.in, n.out = n.in[1:], append(n.out, '[')
	for first := true; n.err == nil && n.next() != ']'; first = false {
		if !first {
			n.out = append(n.out, ", "...)
		}
		n.value()
	}
	if n.err == nil {
		n.in, n.out = n.in[1:], append(n.out, ']')
	}
}

func (n *normalizer) object() {
	n.in, n.out = n.in[1:], append(n.out, '{')
	outer, outerNames := len(n.members), len(n.names)
	for n.err == nil && n.next() != '}' {
		if len(n.members) > outer {
			n.out = append(n.out, ", "...)
		}
		m := placed{nameFrom: int32(len(n.names)), from: int32(len(n.out))}
		n.names = n.text(n.names)
		m.nameTo, n.out = int32(len(n.names)), append(n.out, ": "...)
		n.value()
		m.to = int32(len(n.out))
		n.members = append(n.members, m)
	}
	if n.err == nil {
		n.order(n.members[outer:])
		n.in, n.out, n.members, n.names = n.in[1:], append(n.out, '}'), n.members[:outer], n.names[:outerNames]
	}
}

// compareNames is PostgreSQL's order of members: shorter names first.
func compareNames(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// order sorts the members that end the output, and keeps the last one of each name.
func (n *normalizer) order(members []placed) {
	compare := func(a, b placed) int {
		return compareNames(view(n.names[a.nameFrom:a.nameTo]), view(n.names[b.nameFrom:b.nameTo]))
	}
	ordered := true
	for i := 1; i < len(members) && ordered; i++ {
		ordered = compare(members[i-1], members[i]) < 0
	}
	if ordered {
		return
	}
	start := members[0].from
	slices.SortFunc(members, func(a, b placed) int { return cmp.Or(compare(a, b), cmp.Compare(b.from, a.from)) })
	n.spare, n.out = append(n.spare[:0], n.out[start:]...), n.out[:start]
	for i, m := range slices.CompactFunc(members, func(a, b placed) bool { return compare(a, b) == 0 }) {
		if i > 0 {
			n.out = append(n.out, ", "...)
		}
		n.out = append(n.out, n.spare[m.from-start:m.to-start]...)
	}
}

// AppendString appends text as a JSON string, with PostgreSQL's escapes.
func AppendString(dst []byte, text string) []byte {
	const hex, short = "0123456789abcdef", "btn fr" // the escapes from \b on
	dst = append(dst, '"')
	for _, c := range []byte(text) {
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c >= ' ':
			dst = append(dst, c)
		case c >= '\b' && c <= '\r' && c != '\v':
			dst = append(dst, '\\', short[c-'\b'])
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	return append(dst, '"')
}
