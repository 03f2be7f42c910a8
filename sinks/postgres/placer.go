package postgres

import (
	"bytes"
	"encoding/binary"
	"unicode"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// placer decides where the values of one row at a time go, and encodes them.
type placer struct {
	converter
	load *load
	plan *plan

	replacesNUL bool

	row     int
	values  column.Value
	at      *places
	loose   []looseField
	claims  []int // for each column, 1 + the index of the loose field that it takes, or 0
	spilled []int // fields of the shape that did not fit their column

	name, lower []byte // scratch space
}

// looseField is a field that the decoder put in column.Extra.
type looseField struct {
	key, value []byte // as JSON
	column     int    // that its name selects, or noField
	placed     bool
}

func newPlacer(l *load, p *plan) *placer {
	return &placer{load: l, plan: p, replacesNUL: l.sink != nil && l.sink.opts.ReplaceNUL, claims: make([]int, len(p.columns))}
}

// seek moves to row i of the load.
func (p *placer) seek(i int) {
	place := &p.load.rows[i]
	p.seekTo(i, p.load.values[place.shape].Row(int(place.at)))
}

// seekTo is seek for other values of row i, which have the same fields as its own.
func (p *placer) seekTo(i int, values column.Value) {
	p.row = i
	if len(p.loose) > 0 {
		clear(p.claims)
	}
	p.values, p.at = values, &p.plan.shapes[p.load.rows[i].shape]
	p.loose, p.spilled = p.loose[:0], p.spilled[:0]
	if !p.has(p.at.loose) {
		return
	}
	items := itemsOf(p.values.At(p.at.loose).Bytes())
	for key, value := items.pair(); value != nil; key, value = items.pair() {
		f := looseField{key: key, value: value, column: noField}
		if value[0] != 'n' {
			f.column = p.claim(p.nameOf(&f))
		}
		p.loose = append(p.loose, f)
	}
}

// has reports whether the row has a value for a field of the shape.
func (p *placer) has(field int) bool {
	return field != noField && !p.values.At(field).Null()
}

func (p *placer) nameOf(f *looseField) []byte {
	name, _ := unquoteJSON(&p.name, f.key)
	return name
}

// claim returns the column that a name selects, and gives it to the next loose field unless it belongs to
// another field.
func (p *placer) claim(name []byte) int {
	if k, ok := p.at.owned[string(name)]; ok {
		// Beside a nested value, the loose field is its complete form. Beside a scalar, it is a namesake.
		if k != noField && p.at.shape.Fields[p.at.sources[k].field].ID >= column.FirstAddedID {
			return noField // a field of the value never replaces the key or the description of a change
		}
		if k != noField && (!p.has(p.at.sources[k].field) || p.at.sources[k].document.kind >= column.Struct) {
			p.claims[k] = len(p.loose) + 1
		}
		return k
	}
	k, same := p.plan.index[string(name)]
	if !same {
		p.lower = p.lower[:0]
		for _, r := range string(name) {
			p.lower = append(p.lower, string(unicode.ToLower(r))...)
		}
		var ok bool
		if k, ok = p.plan.index[string(p.lower)]; !ok {
			return noField
		}
	}
	if p.at.sources[k].field == noField && (same || p.claims[k] == 0) {
		p.claims[k] = len(p.loose) + 1
	}
	return k
}

// cell appends the row's value for column k, or null and the reason.
func (p *placer) cell(b []byte, k int) ([]byte, mismatch) {
	out, m := p.exactCell(b, k)
	if p.replacesNUL {
		out = replaceNUL(out, len(b), p.plan.columns[k].typ.format)
	}
	return out, m
}

// exactCell is cell without the replacement of U+0000.
func (p *placer) exactCell(b []byte, k int) (out []byte, m mismatch) {
	if p.at.envelope != nil {
		if out, m, ok := p.changeCell(b, k); ok {
			return out, m
		}
	}
	t, from := &p.plan.columns[k].typ, &p.at.sources[k]
	switch {
	case p.claims[k] > 0:
		f := &p.loose[p.claims[k]-1]
		if p.isBinary(k, f) && p.plan.spills(&p.plan.columns[k], wrongKind) {
			return appendBytes(b, nil), wrongKind
		}
		out, m = p.fromJSON(b, t, f.value)
		f.placed = m == exact
	case !p.has(from.field):
		m = noValue
	case from.direct:
		return appendTyped(b, t.format, p.values.At(from.field), &from.document), exact
	default:
		if out, m = p.fromValue(b, t, p.values.At(from.field), &from.document); m != exact {
			p.spilled = append(p.spilled, from.field)
		} else if int32(binary.BigEndian.Uint32(out[len(b):])) < 0 { // JSON null
			m = noValue
		}
	}
	if m != exact {
		return appendBytes(b, nil), m
	}
	return out, exact
}

// isBinary reports whether the loose field that claims column k is base64, which a text column could not tell from text.
// The decoder puts no other string of a text field in column.Extra. A query, however, may have changed the field's type.
func (p *placer) isBinary(k int, f *looseField) bool {
	derived := p.load.sink != nil && p.load.sink.opts.Derived
	return p.at.sources[k].text && f.value[0] == '"' && !derived
}

// appendRow appends row i in COPY's binary format, with the given columns of the plan.
func (p *placer) appendRow(b []byte, i int, columns []int) []byte {
	p.seek(i)
	count := len(columns)
	if p.plan.extra != nil {
		count++
	}
	b = p.load.appendMetadata(b, i, count)
	for _, k := range columns {
		b, _ = p.cell(b, k)
	}
	if p.plan.extra != nil {
		b = p.appendExtra(b)
	}
	return b
}

// eachUnplaced calls f for the fields of the shape whose value reached no column and is not a loose field.
func (p *placer) eachUnplaced(f func(field int)) {
	for _, field := range p.spilled {
		f(field)
	}
	for _, field := range p.at.extra {
		if p.has(field) && !p.isLoose(field) {
			f(field)
		}
	}
}

func (p *placer) isLoose(field int) bool {
	for i := range p.loose {
		if string(p.nameOf(&p.loose[i])) == p.at.shape.Fields[field].Name {
			return true
		}
	}
	return false
}

// appendExtra appends an object of the values that reached no column.
func (p *placer) appendExtra(b []byte) []byte {
	empty := false
	out := sized(b, p.plan.extra.typ.format, func(b []byte) []byte {
		b = append(b, '{')
		for i := range p.loose {
			if f := &p.loose[i]; !f.placed {
				b = append(append(append(append(b, f.key...), ':'), f.value...), ',')
			}
		}
		p.eachUnplaced(func(field int) {
			m := &p.at.members[field]
			b = append(m.value.append(append(b, m.name...), p.values.At(field)), ',')
		})
		empty = b[len(b)-1] == '{'
		return append(bytes.TrimSuffix(b, []byte(",")), '}')
	})
	if empty && !p.plan.extra.required() {
		return appendBytes(out[:len(b)], nil)
	}
	if p.replacesNUL {
		return replaceNUL(out, len(b), p.plan.extra.typ.format)
	}
	return out
}
