package json

import (
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// member decodes a value into a column.
type member struct {
	at     int       // the column
	label  string    // the name in quotes with the colon behind it, or unlike any
	words  [2]uint64 // the label, with zeros behind it, if it has up to 16 bytes
	mask   [2]uint64 // which bits of the words belong to it
	next   guesses   // what comes after this one
	path   string    // for errors
	typ    column.Type
	strict bool              // the column was declared: what it cannot hold is refused, and else kept as JSON
	loose  bool              // see Format.Loose
	cuts   bool              // times lose their digits beyond microseconds, although no column option says so
	isCode func([]byte) bool // see Format.Codes; may be nil
	object *object           // of a Struct
	item   *member           // of a List or a Map
	width  int               // how many columns an element takes
	how    column.Conversion
}

// guesses are the two members that came last at a place of an object: there are two where producers leave
// out a member at times.
type guesses [2]*member

// object decodes the members of an object into the columns of a Struct.
type object struct {
	members []*member // by column
	names   map[string]*member
	first   guesses // what comes first
	rest    int     // the column for what has no other; -1 if there is none
}

// compile returns the object of a shape's columns.
func compile(shape *column.Shape, declared []column.Field) *object {
	o := &object{names: map[string]*member{}, rest: shape.Index(column.Extra)}
	for i, f := range shape.Fields {
		strict := slices.ContainsFunc(declared, func(d column.Field) bool { return d.Name == f.Name })
		o.add(i, f.Name, compileMember(f, "", strict))
	}
	if o.rest >= 0 {
		delete(o.names, column.Extra)
		o.members[o.rest].label = unlike
	}
	o.link()
	return o
}

// unlike is no name, since names are UTF-8.
const unlike = "\xff"

func (o *object) add(i int, name string, m member) {
	m.at = i
	m.label = `"` + name + `":`
	if string(column.AppendQuoted(nil, []byte(name)))+":" != m.label {
		m.label = unlike
	}
	o.names[name] = &m
	o.members = append(o.members, &m)
}

// link guesses that members come in the order of their columns, as long as none has come.
func (o *object) link() {
	next := &member{label: unlike, words: [2]uint64{1}} // behind the last one
	for _, m := range slices.Backward(o.members) {
		m.next = guesses{next, next}
		m.pack()
		next = m
	}
	o.first = guesses{next, next}
}

// pack puts the label into words, which are compared faster.
func (m *member) pack() {
	if len(m.label) > 16 {
		m.words[0] = 1 // without a mask this is unlike any text
		return
	}
	for i := range len(m.label) {
		m.words[i/8] |= uint64(m.label[i]) << (i % 8 * 8)
		m.mask[i/8] |= 0xff << (i % 8 * 8)
	}
}

func compileMember(f column.Field, path string, strict bool) member {
	m := member{path: path + f.Name, typ: f.Type, strict: strict}
	switch f.Type.Kind {
	case column.Struct:
		m.object = &object{names: map[string]*member{}, rest: -1}
		for i, below := range f.Type.Fields {
			m.object.add(i, below.Name, compileMember(below, m.path+".", strict))
		}
		m.object.link()
	case column.List, column.Map:
		item := compileMember(f.Type.Fields[len(f.Type.Fields)-1], m.path+".", strict)
		m.item, m.width = &item, f.Type.Width()
	}
	return m
}

// isAt tells whether this member surely is the one at i. It does not see labels of more than 16
// bytes.
func (m *member) isAt(b []byte, i int) bool {
	if len(b)-i < 16 {
		return false
	}
	first, second := binary.LittleEndian.Uint64(b[i:]), binary.LittleEndian.Uint64(b[i+8:])
	return (first&m.mask[0]^m.words[0])|(second&m.mask[1]^m.words[1]) == 0
}
