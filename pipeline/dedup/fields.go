package dedup

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/schema"
)

// Why a record has no content hash. Such a record is neither a duplicate nor an original.
const (
	NullValue    = "null_value"    // the value is null: otherwise all deletes would be duplicates of each other
	EmptyValue   = "empty_value"   // it has no bytes
	NoKey        = "no_key"        // the key is compared, and is null or has no bytes
	NoSchema     = "no_schema"     // its schema could not be fetched in time
	Undecodable  = "undecodable"   // it does not match its schema, or names none that exists
	NotJSON      = "not_json"      // it is not a JSON text by RFC 8259
	DuplicateKey = "duplicate_key" // a name on the path to a declared field occurs twice
	FieldType    = "field_type"    // a declared field is an object, an array, or a number with an exponent beyond ±2^62
	MissingField = "missing_field" // a declared field is missing or null
	Oversize     = "oversize"      // Options.Unfit: it is too large for a sink
	HeaderName   = "header_name"   // Options.Unfit: the name of a header is not UTF-8, which no file can hold
)

// tree has the names of the declared fields. Each leaf is a field.
type tree struct {
	name     string
	field    int // its index in the sorted paths, -1 for an inner node
	place    int // index of this node
	children []*tree
}

// newTree builds the tree from sorted dotted paths. It also returns the number of nodes.
func newTree(paths []string) (root *tree, nodes int, err error) {
	root, nodes = &tree{field: -1}, 1
	for i, path := range paths {
		at := root
		for name := range strings.SplitSeq(path, ".") {
			if name == "" {
				return nil, 0, fmt.Errorf("the field %q contains an empty name", path)
			}
			next := at.child([]byte(name))
			if next == nil {
				next = &tree{name: name, field: -1, place: nodes}
				nodes++
				at.children = append(at.children, next)
			}
			if at = next; at.field >= 0 {
				return nil, 0, fmt.Errorf("the field %q is already included in the field %q", path, paths[at.field])
			}
		}
		if len(at.children) > 0 {
			return nil, 0, fmt.Errorf("the field %q is declared together with its subfields", path)
		}
		at.field = i
	}
	return root, nodes, nil
}

func (t *tree) child(name []byte) *tree {
	for _, c := range t.children {
		if c.name == string(name) {
			return c
		}
	}
	return nil
}

// scanner finds the declared fields in JSON texts, and writes them in a canonical form. After
// warming up it does not allocate. It is not safe for concurrent use.
//
// jsontext first validates the whole text in one call. After that the scanner only needs to find
// the ends of strings, objects and arrays, which is faster than reading all tokens.
type scanner struct {
	root  *tree
	dec   *jsontext.Decoder
	rules []jsontext.Options
	input bytes.Buffer
	text  []byte // known to be valid
	name  []byte // a name without escapes
	spelt []byte // canonical form of the fields found, in the order of the text
	found []spelling
	seen  []bool // by node
	twice bool
	wrong bool // a field has a type that cannot be compared
	out   []byte

	emptyIsMissing bool                 // an empty string counts as null
	columns        []schema.LooseColumn // by field; nil if all strings are text
}

// spelling is the position of a field's type and text in spelt. to is 0 if the field was not found.
type spelling struct{ from, to int }

func newScanner(root *tree, fields, nodes int) *scanner {
	s := &scanner{root: root, found: make([]spelling, fields), seen: make([]bool, nodes)}
	s.dec = jsontext.NewDecoder(&s.input)
	s.rules = []jsontext.Options{jsontext.AllowDuplicateNames(true)} // duplicates are checked on the declared paths only
	return s
}

// fields returns the encoding of the declared fields of value, or why there is none. The result is
// valid until the next call.
func (s *scanner) fields(value []byte) (encoded []byte, reason string) {
	clear(s.found)
	clear(s.seen)
	s.spelt, s.out, s.twice, s.wrong = s.spelt[:0], s.out[:0], false, false
	if !s.valid(value) {
		return nil, NotJSON
	}
	s.text = value
	s.walk(s.root, s.space(0))
	s.text = nil
	switch {
	case s.twice:
		return nil, DuplicateKey
	case s.wrong:
		return nil, FieldType
	case slices.ContainsFunc(s.found, func(f spelling) bool { return f.to == 0 }):
		return nil, MissingField
	}
	for _, f := range s.found {
		s.out = append(s.out, s.spelt[f.from:f.to]...)
	}
	return s.out, ""
}

// valid reports whether value is exactly one JSON text by RFC 8259, in UTF-8.
func (s *scanner) valid(value []byte) bool {
	s.input = *bytes.NewBuffer(value)
	s.dec.Reset(&s.input, s.rules...)
	if _, err := s.dec.ReadValue(); err != nil {
		return false
	}
	_, err := s.dec.ReadToken()
	return err == io.EOF
}

// walk reads the value at i, which belongs to t, and returns its end.
func (s *scanner) walk(t *tree, i int) int {
	switch {
	case t.field >= 0:
		return s.field(t.field, i)
	case s.text[i] != '{':
		return s.end(i) // not an object, so the declared fields inside are missing
	}
	for i = s.space(i + 1); s.text[i] != '}'; i = s.space(i) {
		if s.text[i] == ',' {
			i = s.space(i + 1)
		}
		i = s.member(t, i)
	}
	return i + 1
}

// member reads a name and its value.
func (s *scanner) member(t *tree, i int) int {
	behind := s.end(i)
	c := t.child(s.unquote(s.text[i:behind]))
	i = s.space(s.space(behind) + 1) // the colon
	if c == nil {
		return s.end(i)
	}
	s.twice = s.twice || s.seen[c.place]
	s.seen[c.place] = true
	return s.walk(c, i)
}

// space returns the first position from i on without white space.
func (s *scanner) space(i int) int {
	for i < len(s.text) && (s.text[i] == ' ' || s.text[i] == '\n' || s.text[i] == '\t' || s.text[i] == '\r') {
		i++
	}
	return i
}

// end returns the end of the value at i.
func (s *scanner) end(i int) int {
	switch s.text[i] {
	case '"':
		return s.quote(i)
	case '{', '[':
		return s.nested(i)
	}
	for i < len(s.text) && s.text[i] != ',' && s.text[i] != '}' && s.text[i] != ']' && s.text[i] > ' ' {
		i++
	}
	return i
}

// quote returns the end of the string at i: after the first quote that follows an even number of
// backslashes.
func (s *scanner) quote(i int) int {
	for i++; ; i++ {
		i += bytes.IndexByte(s.text[i:], '"')
		slashes := 0
		for s.text[i-1-slashes] == '\\' {
			slashes++
		}
		if slashes%2 == 0 {
			return i + 1
		}
	}
}

// nested returns the end of the object or array at i.
func (s *scanner) nested(i int) int {
	for depth := 0; ; i++ {
		switch s.text[i] {
		case '"':
			i = s.quote(i) - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
}

// unquote returns a JSON string without quotes and escapes. The result is valid until the next
// call.
func (s *scanner) unquote(text []byte) []byte {
	if bytes.IndexByte(text, '\\') < 0 {
		return text[1 : len(text)-1]
	}
	s.name, _ = jsontext.AppendUnquote(s.name[:0], text) // cannot fail: the text is valid
	return s.name
}

// field reads the value of a declared field. It writes the type first, then, for numbers and
// strings, the length, so that different lists of values never have the same encoding.
func (s *scanner) field(n, i int) int {
	behind, begin := s.end(i), len(s.spelt)
	text := s.text[i:behind]
	switch kind := text[0]; kind {
	case 'n':
		return behind
	case '{', '[':
		s.wrong = true
		return behind
	case 't', 'f':
		s.spelt = append(s.spelt, kind)
	case '"':
		plain := s.unquote(text)
		if len(plain) == 0 && s.emptyIsMissing || s.columns != nil && isNull(s.columns[n], plain) {
			return behind
		}
		if s.columns == nil || !s.typed(s.columns[n], plain) {
			s.spelt = append(binary.BigEndian.AppendUint32(append(s.spelt, 's'), uint32(len(plain))), plain...)
		}
	default:
		s.number(text)
	}
	s.found[n] = spelling{begin, len(s.spelt)}
	return behind
}

func (s *scanner) number(text []byte) {
	begin := len(s.spelt)
	spelt, ok := appendNumber(append(s.spelt, 'n', 0, 0, 0, 0), text)
	s.spelt, s.wrong = spelt, s.wrong || !ok
	binary.BigEndian.PutUint32(spelt[begin+1:], uint32(len(spelt)-begin-5))
}

// appendNumber appends the canonical form of a JSON number: its digits without leading and trailing
// zeros, "e", and the power of ten to multiply them by; "0e0" for every zero. It is exact: no digit
// is rounded. text must be a number by RFC 8259. It returns false for an exponent beyond ±2^62.
func appendNumber(dst, text []byte) ([]byte, bool) {
	mantissa, exponent := text, []byte(nil)
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		mantissa, exponent = text[:i], text[i+1:]
	}
	begin := len(dst)
	if mantissa[0] == '-' {
		dst, mantissa = append(dst, '-'), mantissa[1:]
	}
	whole, part, _ := bytes.Cut(mantissa, []byte{'.'})
	digits := len(dst)
	dst = append(append(dst, whole...), part...)
	kept := bytes.TrimLeft(dst[digits:], "0")
	if len(kept) == 0 {
		return append(dst[:begin], "0e0"...), true
	}
	dst = dst[:digits+copy(dst[digits:], kept)]
	power := int64(-len(part))
	for dst[len(dst)-1] == '0' {
		dst, power = dst[:len(dst)-1], power+1
	}
	e, ok := parseExponent(exponent)
	if !ok || e > math.MaxInt64/2 || e < math.MinInt64/2 {
		return dst[:begin], false
	}
	return strconv.AppendInt(append(dst, 'e'), e+power, 10), true
}

// parseExponent parses the text after the e; an empty one is 0.
func parseExponent(text []byte) (e int64, ok bool) {
	negative := false
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		negative, text = text[0] == '-', text[1:]
	}
	for _, c := range text {
		if e > (math.MaxInt64-9)/10 {
			return 0, false
		}
		e = e*10 + int64(c-'0')
	}
	if negative {
		e = -e
	}
	return e, true
}
