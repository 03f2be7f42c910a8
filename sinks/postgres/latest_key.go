package postgres

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// wholeKey is the only field of a decoded key that is not a record or an object.
const wholeKey = "value"

// envelopeField returns the index of a column that the decoder adds, such as column.Key, or noField.
// A field of the value with the same name has a lower id.
func envelopeField(s *column.Shape, name string) int {
	if s == nil {
		return noField
	}
	return slices.IndexFunc(s.Fields, func(f column.Field) bool { return f.Name == name && f.ID >= column.FirstAddedID })
}

// fieldFor returns the field that has the name of a column, in any case if none has it exactly.
func fieldFor(fields []column.Field, name string) int {
	if i := slices.IndexFunc(fields, func(f column.Field) bool { return f.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f column.Field) bool { return strings.EqualFold(f.Name, name) })
}

// envelope says where a shape has the parts of a change. They get no columns of their own.
type envelope struct {
	key, operation, unchanged int // fields of the shape, or noField

	sources map[int]source // the member of the key for each key column of the plan
	surplus []int          // members that must be null, or different keys would share a row
}

func (e *envelope) has(field int) bool {
	return e != nil && (field == e.key || field == e.operation || field == e.unchanged)
}

// envelopeOf returns nil unless the table keeps the latest rows.
func (p *planner) envelopeOf(s *column.Shape) *envelope {
	o := p.table.latest
	if o == nil {
		return nil
	}
	e := &envelope{key: envelopeField(s, column.Key), operation: envelopeField(s, column.Operation), unchanged: envelopeField(s, column.Unchanged)}
	if o.FromValue || p.table.keyedByBytes() || len(p.table.key) == 0 {
		return e
	}
	var members []column.Field
	if e.key != noField {
		members = s.Fields[e.key].Type.Fields
	}
	e.sources = map[int]source{}
	used := make([]bool, len(members))
	for _, c := range p.table.key {
		from := source{field: fieldFor(members, c.name)}
		if from.field == noField && len(p.table.key) == 1 {
			from.field = fieldFor(members, wholeKey)
		}
		if from.field != noField {
			t := members[from.field].Type
			used[from.field], from.direct, from.document = true, c.native(t.Kind) && !c.typ.limited(), newDocument(t, c.typ.format)
		} else if len(members) > 0 && len(o.Key) > 0 {
			p.faults = append(p.faults, fmt.Sprintf("the record key has no field for key column %s, so check the option key", c.name))
		} else if len(members) > 0 {
			p.doubts = append(p.doubts, fmt.Sprintf("the record key has no field for key column %s", c.name))
		}
		k := p.plan.index[c.name]
		e.sources[k], p.plan.mapped[k] = from, true
	}
	for i := range members {
		if !used[i] && len(o.Key) == 0 {
			e.surplus = append(e.surplus, i)
		}
	}
	return e
}

// envelopeValue returns a part of the current row's change, which a deleted row has too.
func (p *placer) envelopeValue(field int) (v column.Value, ok bool) {
	if field == noField {
		return v, false
	}
	place := &p.load.rows[p.row]
	v = p.load.values[place.shape].Column(field).Value(int(place.at))
	return v, !v.Null()
}

// changeCell is cell for key columns and for those that the record leaves unchanged. ok is false for others.
func (p *placer) changeCell(b []byte, k int) (out []byte, m mismatch, ok bool) {
	c := &p.plan.columns[k]
	if c.inKey && p.at.envelope.sources != nil {
		if p.claims[k] > 0 {
			p.loose[p.claims[k]-1].placed = true
		}
		if out, m = p.keyCell(b, k); m != exact {
			out = appendBytes(b, nil)
		}
		return out, m, true
	}
	if !slices.Contains(p.load.changes[p.row].unchanged, c.name) {
		return nil, exact, false
	}
	if !c.required() {
		return appendBytes(b, nil), exact, true
	}
	text, ok := standIns[c.typ.format]
	if ok {
		out, m = p.fromString(b, &c.typ, []byte(text))
	}
	return out, m, ok && m == exact
}

// standIns fill a required column until the record that has its value arrives.
var standIns = map[format]string{formatText: "", formatBytea: `\x`, formatJSON: "{}", formatJSONB: "{}", formatArray: "{}", formatNumeric: "0"}

func (p *placer) keyCell(b []byte, k int) ([]byte, mismatch) {
	e, t := p.at.envelope, &p.plan.columns[k].typ
	if e.key == noField { // the key is not decoded
		switch raw := p.load.rawKey(p.row); {
		case len(e.sources) > 1:
			return b, noValue
		case t.format == formatBytea:
			return appendBytes(b, raw), exact
		default:
			return p.fromString(b, t, raw)
		}
	}
	from := e.sources[k]
	key, ok := p.envelopeValue(e.key)
	switch {
	case !ok || from.field == noField || key.At(from.field).Null():
		return b, noValue
	case from.direct:
		return appendTyped(b, t.format, key.At(from.field), &from.document), exact
	}
	return p.fromValue(b, t, key.At(from.field), &from.document)
}

// rawKey returns the bytes of the key of row i.
func (l *load) rawKey(i int) []byte {
	cells := fields(l.row(i)[2:])
	for range colKey {
		cells.bytes()
	}
	return cells.bytes()
}

// isDelete reports whether the record of row i has no value.
func (l *load) isDelete(i int) bool {
	row := l.row(i)
	return l.rows[i].value == 4 && int32(binary.BigEndian.Uint32(row[len(row)-4:])) < 0
}

// identifier finds the keys of a load's rows.
type identifier struct {
	load   *load
	table  *table
	placer *placer // nil for rows of bytes

	cells, identity []byte // scratch space
}

func contract(column, cause string) fault {
	return fault{code: "23502", column: column, cause: cause, contract: true}
}

// identify completes the changes of the given rows, and rejects those without a usable key.
func (x *identifier) identify(rows []int) (upserts, deletes []int) {
	l := x.load
	upserts = make([]int, 0, len(rows))
	for _, i := range rows {
		deleted := l.isDelete(i)
		if deleted && x.table.latest.IgnoreDeletes {
			continue
		}
		var f fault
		if x.cells, f = x.appendKey(x.cells[:0], i); f.code != "" {
			l.refuse(i, f)
			continue
		}
		l.changes[i].key = hashKey(&x.identity, x.table.key, x.cells)
		if deleted {
			deletes = append(deletes, i)
			continue
		}
		if upserts = append(upserts, i); x.placer != nil {
			l.changes[i].unchanged = x.unchanged()
		}
	}
	return upserts, deletes
}

// appendKey appends the cells of the key columns of row i, and leaves the placer at that row.
func (x *identifier) appendKey(b []byte, i int) ([]byte, fault) {
	p, raw := x.placer, x.load.rawKey(i)
	if p != nil {
		x.load.changes[i].unchanged = nil
		p.seek(i)
		if op, ok := p.envelopeValue(p.at.envelope.operation); ok && string(op.Bytes()) == "t" {
			return b, fault{code: "0A000", cause: "the source table was truncated; keep: latest does not apply that, so delete the older rows yourself", contract: true}
		}
	}
	switch {
	case raw == nil && !x.table.latest.FromValue:
		return b, contract("", "the record has no key, which keep: latest needs")
	case len(x.table.key) == 0:
		return b, contract("", "the record lacks a field of the key")
	case x.table.keyedByBytes():
		return appendBytes(b, raw), fault{}
	}
	if key, ok := p.envelopeValue(p.at.envelope.key); ok {
		for _, member := range p.at.envelope.surplus {
			if !key.At(member).Null() {
				return b, contract("", "the record key has a field that does not fit the table's primary key; set key to the fields that identify a row")
			}
		}
	}
	for _, c := range x.table.key {
		if e := p.at.envelope; e.key == noField && e.sources != nil && namesField(raw, c.name) {
			return b, contract(c.name, "the record key is a JSON object with this field; set decode.key, or the column would get the whole object")
		}
		var m mismatch
		if b, m = p.cell(b, p.plan.index[c.name]); m != exact {
			f := m.in(c.name)
			f.contract = true
			return b, f
		}
	}
	return b, fault{}
}

// namesField reports whether an undecoded key looks like a JSON object that has a field.
func namesField(key []byte, name string) bool {
	if !bytes.HasPrefix(key, []byte("{")) {
		return false
	}
	for part := range bytes.SplitSeq(key, []byte(`"`)) {
		if bytes.EqualFold(part, []byte(name)) {
			return true
		}
	}
	return false
}

// unchanged returns change.unchanged for the placer's row. A field may get its column only later, and
// its stored value may be in _extra.
func (x *identifier) unchanged() (names []string) {
	p := x.placer
	list, ok := p.envelopeValue(p.at.envelope.unchanged)
	for n := 0; ok && n < list.Len(); n++ {
		field := string(list.At(n).Bytes())
		if strings.IndexByte(field, 0) >= 0 {
			continue
		}
		names = append(names, extraPrefix+field)
		k, known := p.at.owned[field]
		if !known || k == noField {
			name := x.table.columnNames([]string{field})[0]
			if k, known = p.plan.index[name]; !known {
				names = append(names, name)
			}
			if !known || p.at.sources[k].field != noField {
				continue
			}
		}
		names, p.plan.mapped[k] = append(names, p.plan.columns[k].name), true
	}
	return names
}

// hashKey hashes the cells of the key columns.
func hashKey(scratch *[]byte, key []found, cells fields) keyHash {
	b := (*scratch)[:0]
	for i := range key {
		var start int
		b, start = beginCell(b)
		b = endCell(appendIdentity(b, &key[i], cells.bytes()), start)
	}
	*scratch = b
	sum := sha256.Sum256(b)
	return keyHash(sum[:])
}

// appendIdentity appends a form that is the same for equal values, even after a number's column was widened.
func appendIdentity(b []byte, c *found, v []byte) []byte {
	switch f := c.typ.format; {
	case f == formatInt2, f == formatInt4, f == formatInt8:
		return normalizeNumber(strconv.AppendInt(b, decodeInt(v), 10), len(b))
	case f == formatNumeric:
		return normalizeNumber(appendNumericText(b, v), len(b))
	case c.receive == "bpcharrecv":
		v = bytes.TrimRight(v, " ")
	}
	return append(b, v...)
}

// normalizeNumber rewrites b[start:], such as -001200e-2, without leading and trailing zeros: -12e0.
func normalizeNumber(b []byte, start int) []byte {
	if b[start] == '-' {
		start++
	}
	digits, power, _ := bytes.Cut(b[start:], []byte("e"))
	exponent := 0
	if len(power) > 0 {
		exponent, _ = strconv.Atoi(string(power))
	}
	digits = bytes.TrimLeft(digits, "0")
	short := bytes.TrimRight(digits, "0")
	if len(short) == 0 {
		return append(b[:start], '0')
	}
	exponent += len(digits) - len(short)
	return strconv.AppendInt(append(append(b[:start], short...), 'e'), int64(exponent), 10)
}
