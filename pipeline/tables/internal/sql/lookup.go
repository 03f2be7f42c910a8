package sql

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Lookup is a reference table with an index on its key. It is immutable.
type Lookup struct {
	name  string
	rows  *column.Batch
	key   []int // places in the shape
	index map[string]int32
}

// KeyError reports a row of a lookup whose key is null, or the same as that of an earlier row.
type KeyError struct {
	Row     int
	Earlier int // -1 if the key is null
}

// NewLookup indexes rows by the columns at the places key, none of which is nested or JSON. It returns all rows
// that cannot be indexed.
func NewLookup(name string, rows *column.Batch, key []int) (l *Lookup, refused []KeyError) {
	l = &Lookup{name, rows, key, make(map[string]int32, rows.Rows())}
	c := newCompiler(scope{columns: rows.Shape().Fields}, nil)
	var k keyEncoder
	for _, i := range key {
		k.parts = append(k.parts, c.value(c.child(c.row(), i)))
	}
	all, f := count(nil, rows.Rows()), &c.folding
	f.n, f.origin, f.sources = len(all), make([]int32, len(all)), []source{{column: rows.Root(), rows: all}}
	k.eval(f, all)
	for _, i := range all {
		encoded, ok := k.encode(i)
		if earlier, taken := l.index[string(encoded)]; !ok {
			refused = append(refused, KeyError{int(i), -1})
		} else if taken {
			refused = append(refused, KeyError{int(i), int(earlier)})
		} else {
			l.index[string(encoded)] = i
		}
	}
	return l, refused
}

// keyEncoder writes keys so that equal values have the same bytes, whichever type of number they have.
type keyEncoder struct {
	parts  []*expr
	values []*vector
	buffer []byte
}

func (k *keyEncoder) eval(f *frame, rows []int32) {
	k.values = k.values[:0]
	for _, e := range k.parts {
		k.values = append(k.values, e.eval(f, rows))
	}
}

// encode returns the key of a row, which is valid until the next call, or false if a part of it is null.
func (k *keyEncoder) encode(row int32) ([]byte, bool) {
	b := k.buffer[:0]
	for n, v := range k.values {
		switch t := k.parts[n].typ; {
		case v.null[row]:
			return nil, false
		case isFloat(t.Kind):
			b = strconv.AppendFloat(b, v.floats[row]+0, 'f', -1, 64) // adding 0 makes -0 positive
		case t.Kind == column.Decimal:
			b = v.numbers[row].Trimmed().Append(b)
		case byCell(t, false, false, false, true):
			b = append(binary.AppendUvarint(b, uint64(len(v.texts[row]))), v.texts[row]...)
		default:
			b = strconv.AppendInt(b, v.ints[row], 10)
		}
		b = append(b, ';')
	}
	k.buffer = b
	return b, true
}

// probe finds the rows of a lookup.
type probe struct {
	*Lookup
	keyEncoder
}

// join adds the lookup to the frame, which keeps only these rows. It has no row for one without a match.
func (p *probe) join(f *frame, rows []int32) {
	p.eval(f, rows)
	found := make([]int32, len(rows))
	for n, i := range rows {
		found[n] = -1
		if key, ok := p.encode(i); ok && f.afford(i, int64(len(key))) {
			if row, ok := p.index[string(key)]; ok {
				found[n] = row
			}
		}
	}
	f.keep(rows)
	f.sources = append(f.sources, source{column: p.rows.Root(), rows: found})
}

// Lookups returns the names of the lookups that the query joins, each once.
func (q *Query) Lookups() (all []string) {
	q.has(func(n *syntax.Node) bool {
		if n.Kind == syntax.Lookup && !slices.Contains(all, n.Text) {
			all = append(all, n.Text)
		}
		return false
	})
	return all
}

// LookupError returns an error at the place where the query joins a lookup.
func (q *Query) LookupError(name, text string) (e *Error) {
	q.has(func(n *syntax.Node) bool {
		e = &Error{Line: n.Pos.Line, Column: n.Pos.Column, Text: text}
		return n.Kind == syntax.Lookup && n.Text == name
	})
	return e
}

// joinLookup brings a lookup into scope, and divides the join's condition into the key and the rest.
func (c *compiler) joinLookup(j *joined) *joining {
	c.pos = j.Source.Pos
	at := slices.IndexFunc(c.lookups, func(l *Lookup) bool { return l.name == j.Source.Text })
	if at < 0 {
		c.fail("unknown lookup %s", syntax.Quote(j.Source.Text))
	}
	l := c.lookups[at]
	p := &probe{l, keyEncoder{parts: make([]*expr, len(l.key))}}
	out := &joining{probe: p, outer: j.Outer}
	equal := func(own, other *expr) {
		if n := slices.IndexFunc(l.key, func(i int) bool { return j.typ.Fields[i].Name == own.name }); n >= 0 && p.parts[n] == nil {
			p.parts[n] = c.keyPart(other, own)
		} else {
			out.on = c.both(out.on, c.compare("=", own, other))
		}
	}
	var left []*expr
	for _, n := range j.Using {
		left = append(left, c.compile(n))
	}
	j.typ = l.rows.Root().Type()
	c.enter(j)
	for n, name := range j.Using {
		c.pos = name.Pos
		equal(c.field(c.element(j), name), left[n])
	}
	for _, n := range j.On.Conjuncts() {
		if own, other := c.equality(j, n); own != nil {
			equal(own, other)
		} else {
			out.on = c.both(out.on, c.condition(n))
		}
	}
	if c.pos = j.Source.Pos; slices.Contains(p.parts, nil) {
		var needed []string
		for _, i := range l.key {
			needed = append(needed, fmt.Sprintf("%s.%s = …", j.Alias, j.typ.Fields[i].Name))
		}
		c.fail("a lookup is joined by its key; write: on %.300s, with values of the record on the right", strings.Join(needed, " and "))
	}
	return out
}

// equality returns the operands of n if it compares a column of the lookup with a value that does not depend on
// the lookup. Otherwise it returns nil.
func (c *compiler) equality(j *joined, n *syntax.Node) (own, other *expr) {
	if n.Kind != syntax.Call || n.Text != "=" {
		return nil, nil
	}
	for _, a := range n.Args {
		before := j.uses
		e := c.compile(a)
		if j.uses == before {
			other = e
		} else if a.Kind == syntax.Name || a.Kind == syntax.Field {
			own = e
		}
	}
	if c.pos = n.Pos; other == nil {
		return nil, nil
	}
	return own, other
}

// keyPart converts a value for the comparison with a column of the key.
func (c *compiler) keyPart(e, key *expr) *expr {
	isNumber := func(k column.Kind) bool { return k != 0 && distance(k, column.Float64) >= 0 }
	switch e, key = c.value(e), c.value(key); {
	case isNumber(e.typ.Kind) && isNumber(key.typ.Kind):
		return e
	case distance(e.typ.Kind, key.typ.Kind) < 0:
		c.fail("the key of the lookup is %s, and the value is %s; convert the value with ::, or set the type of the key in the lookup's columns",
			TypeName(key.typ), TypeName(e.typ))
	}
	return c.coerce(e, key.typ)
}
