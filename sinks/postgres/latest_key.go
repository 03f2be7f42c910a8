package postgres

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/pgtext"
)

// envelope says where a shape has the parts of a change. They get no columns of their own.
type envelope struct {
	key, operation, unchanged, before, refusal, effect, bound int // fields of the shape, or noField

	sources map[int]source // the member of the key for each key column of the plan
	surplus []int          // members that must be null, or different keys would share a row
}

func newEnvelope(s *column.Shape) *envelope {
	return &envelope{key: keyed.EnvelopeField(s, column.Key), operation: keyed.EnvelopeField(s, column.Operation),
		unchanged: keyed.EnvelopeField(s, column.Unchanged), before: keyed.EnvelopeField(s, column.Before), refusal: keyed.EnvelopeField(s, column.Refusal),
		effect: keyed.EnvelopeField(s, tablecopy.EffectColumn), bound: keyed.EnvelopeField(s, tablecopy.BoundColumn)}
}

func (e *envelope) has(field int) bool {
	return e != nil && (field == e.key || field == e.operation || field == e.unchanged || field == e.before || field == e.refusal || field == e.effect || field == e.bound)
}

// envelopeOf returns nil unless the table keeps the latest rows.
func (p *planner) envelopeOf(s *column.Shape) *envelope {
	o := p.table.latest
	if o == nil {
		return nil
	}
	e := newEnvelope(s)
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
		from := source{field: keyed.FieldFor(members, c.name)}
		if from.field == noField && len(p.table.key) == 1 {
			from.field = keyed.FieldFor(members, keyed.WholeKey)
		}
		if from.field != noField {
			t := members[from.field].Type
			used[from.field], from.direct, from.document = true, c.native(t.Kind) && !c.typ.limited(), newDocument(t, c.typ.format)
		} else if len(keyed.KeyMembers(s)) > 0 && len(o.Key) > 0 {
			p.faults = append(p.faults, fmt.Sprintf("the record key has no field for key column %s, so check the option key", c.name))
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
	if !slices.Contains(p.load.changes[p.row].Unchanged, c.name) {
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
func (l *load) rawKey(i int) []byte { return l.metadata(i, colKey) }

// metadata returns a metadata column of row i in COPY's binary format.
func (l *load) metadata(i, column int) []byte {
	cells := fields(l.row(i)[2:])
	for range column {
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

	keyed   []bool                      // for each row: its change has a key
	runs    map[record.Partition]keyRun // of the rows that were not rejected before
	vacated []keyed.Change              // for each row: the delete of its key before an update; nil if no update changes a key

	truncates []int // the truncate events to apply
	snapshots snapshotBounds
	merges    keyed.Merges

	cells, identity []byte // scratch space
}

// identify completes the changes of all rows, and rejects those without a usable key. It returns the
// others, and the updates that also vacate a key.
func (x *identifier) identify() (upserts, deletes, vacating []int) {
	l := x.load
	upserts, x.keyed, x.runs = make([]int, 0, len(l.rows)), make([]bool, len(l.rows)), map[record.Partition]keyRun{}
	columns := x.table.keyNames()
	for i := range l.rows {
		var f keyFault
		l.changes[i].Unchanged = nil
		if l.isTruncate(i) {
			x.noteTruncate(i)
			continue
		}
		if x.cells, f = x.appendKey(x.cells[:0], i); f.code == "" {
			l.changes[i].Key, x.keyed[i] = hashKey(&x.identity, x.table.key, x.cells), true
		}
		deleted := l.isDelete(i)
		if x.keyed[i] && !deleted && x.placer != nil {
			l.changes[i].Unchanged = x.unchanged()
		}
		x.noteBound(i)
		x.refuseUndecoded(i)
		moved := x.keyed[i] && x.vacates(i)
		x.noteOrigin(i, columns, moved)
		if moved { // even if it is rejected, because no later record has the old key
			vacating = append(vacating, i)
		}
		tombstone := deleted && x.operation() == 0 && !x.hasBefore()
		if l.isRefused(i) || deleted && x.table.latest.IgnoreDeletes || tombstone && x.table.latest.FromValue {
			continue
		}
		if p := l.parts[l.rows[i].part]; x.keyed[i] || !tombstone { // which only repeats the key of a delete
			x.runs[p] = x.runs[p].with(f)
		}
		switch {
		case !x.keyed[i]:
			l.refuse(i, f.fault)
		case deleted:
			deletes = append(deletes, i)
		default:
			upserts = append(upserts, i)
		}
	}
	return upserts, deletes, vacating
}

// noteTruncate adds row i to the truncates, unless deletes are ignored or the decoder has refused it.
func (x *identifier) noteTruncate(i int) {
	if x.table.latest.IgnoreDeletes && !x.load.isSweep(i) {
		return
	}
	x.placer.seek(i)
	if refusal, ok := x.placer.envelopeValue(x.placer.at.envelope.refusal); ok && string(refusal.Bytes()) == sinks.FilteredOut {
		return
	}
	if x.refuseUndecoded(i); !x.load.isRefused(i) {
		x.truncates = append(x.truncates, i)
	}
}

// refuseUndecoded rejects the placer's row, which is row i, if the decoder could not read all its fields.
func (x *identifier) refuseUndecoded(i int) {
	if p := x.placer; p != nil {
		if text, ok := p.envelopeValue(p.at.envelope.refusal); ok {
			reason, detail, _ := strings.Cut(string(text.Bytes()), ": ")
			x.load.refuse(i, fault{reason: reason, cause: detail})
		}
	}
}

// operation returns the kind of change event in the placer's row, or 0.
func (x *identifier) operation() byte {
	if p := x.placer; p != nil {
		if op, ok := p.envelopeValue(p.at.envelope.operation); ok {
			return op.Bytes()[0]
		}
	}
	return 0
}

// hasBefore reports whether the placer's row names the row that it deletes or updates.
func (x *identifier) hasBefore() bool {
	if x.placer == nil {
		return false
	}
	_, ok := x.placer.envelopeValue(x.placer.at.envelope.before)
	return ok
}

// vacates reports whether the placer's row, which is row i, is an update that changes the key in its value.
func (x *identifier) vacates(i int) bool {
	if x.operation() != 'u' || x.placer.at.envelope.before == noField {
		return false
	}
	var f keyFault
	if x.cells, f = x.appendKeyBefore(x.cells[:0], i); f.code != "" {
		if p := x.load.parts[x.load.rows[i].part]; f.lasting {
			x.runs[p] = x.runs[p].with(f)
		}
		return false
	}
	key := hashKey(&x.identity, x.table.key, x.cells)
	if key == x.load.changes[i].Key {
		return false
	}
	if x.vacated == nil {
		x.vacated = make([]keyed.Change, len(x.load.rows))
	}
	x.vacated[i] = keyed.Change{Version: x.load.changes[i].Version, Key: key}
	return true
}

// appendKey appends the cells of the key columns of row i, and leaves the placer at that row.
func (x *identifier) appendKey(b []byte, i int) ([]byte, keyFault) {
	p, raw, o := x.placer, x.load.rawKey(i), x.table.latest
	if p != nil {
		p.seek(i)
	}
	undecoded := p != nil && p.at.envelope.key == noField && (p.at.envelope.sources != nil || o.options().TakesUndecodedKey(p.at.shape))
	switch {
	case raw == nil && !o.FromValue:
		return b, noKey
	case len(x.table.key) == 0 && undecoded && isObject(raw):
		return b, objectKey(o.Key[0])
	case len(x.table.key) == 0:
		return b, incompleteKey
	case x.table.keyedByBytes():
		return appendBytes(b, raw), keyFault{}
	case o.FromValue && x.load.isDelete(i):
		return x.appendKeyBefore(b, i)
	case undecoded && len(x.table.key) == 1 && keyed.NamesField(raw, x.table.key[0].name):
		return b, objectKey(x.table.key[0].name)
	}
	if key, ok := p.envelopeValue(p.at.envelope.key); ok {
		for _, member := range p.at.envelope.surplus {
			if !key.At(member).Null() {
				return b, x.load.sink.surplusKey(x.table, p.at.shape, x.load.topic(i), key, member)
			}
		}
	}
	b, f := x.appendKeyCells(b)
	if f.code == "" && undecoded && isObject(raw) {
		f.advice = objectKey(x.table.key[0].name).advice
	}
	return b, f
}

// appendKeyBefore is appendKey for the row that a change event deletes or updates.
func (x *identifier) appendKeyBefore(b []byte, i int) ([]byte, keyFault) {
	p := x.placer
	p.seek(i)
	before, ok := p.envelopeValue(p.at.envelope.before)
	if !ok {
		return b, noKeyBefore
	}
	p.seekTo(i, before)
	defer p.seek(i)
	b, f := x.appendKeyCells(b)
	if f.code == noKeyBefore.code && !f.lasting {
		f = noKeyBefore
	}
	return b, f
}

func (x *identifier) appendKeyCells(b []byte) ([]byte, keyFault) {
	p := x.placer
	for _, c := range x.table.key {
		start, m := len(b), exact
		if b, m = p.cell(b, p.plan.index[c.name]); m != exact {
			return b, unfitKey(x.table, p.at.shape, c, m.in(c.name))
		}
		if field := p.at.sources[p.plan.index[c.name]].field; x.table.latest.options().RefusesShortened() && p.has(field) && p.values.At(field).Shortened() {
			return b, shortenedKey(c, p.at.shape.Fields[field].Name)
		}
		if c.typ.format == formatText && pgtext.TextFault(b[start+4:]) != "" {
			return b, unfitKey(x.table, p.at.shape, c, fault{code: notInEncoding, column: c.name, cause: "the value is not valid text"})
		}
	}
	return b, keyFault{}
}

// isObject reports whether an undecoded key is a JSON object.
func isObject(key []byte) bool {
	return bytes.HasPrefix(key, []byte("{")) && pgtext.JSONFault(key) == ""
}

// unchanged returns Change.Unchanged for the placer's row. A field may get its column only later, and
// its stored value may be in _extra.
func (x *identifier) unchanged() (names []string) {
	p := x.placer
	list, ok := p.envelopeValue(p.at.envelope.unchanged)
	for n := 0; ok && n < list.Len(); n++ {
		field := string(list.At(n).Bytes())
		if strings.IndexByte(field, 0) >= 0 {
			continue
		}
		names = append(names, keyed.ExtraPrefix+field)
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
func hashKey(scratch *[]byte, key []found, cells fields) keyed.KeyHash {
	b := (*scratch)[:0]
	for i := range key {
		var start int
		b, start = beginCell(b)
		b = endCell(appendIdentity(b, &key[i], cells.bytes()), start)
	}
	*scratch = b
	sum := sha256.Sum256(b)
	return keyed.KeyHash(sum[:])
}

// appendIdentity appends a form that is the same for equal values, even after a number's column was widened.
func appendIdentity(b []byte, c *found, v []byte) []byte {
	switch f := c.typ.format; {
	case f == formatInt2, f == formatInt4, f == formatInt8:
		return keyed.NormalizeNumber(strconv.AppendInt(b, decodeInt(v), 10), len(b))
	case f == formatNumeric:
		return keyed.NormalizeNumber(appendNumericText(b, v), len(b))
	case c.receive == "bpcharrecv":
		v = bytes.TrimRight(v, " ")
	}
	return append(b, v...)
}
