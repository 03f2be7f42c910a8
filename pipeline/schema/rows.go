package schema

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// additions is the part of a BatchDecoder that adds the columns which describe a record: its key, and
// what kind of change it is. They are not part of the topic's stored shape.
type additions struct {
	envelopes envelopes
	newInline map[Ref]*inlineSchema // that the last Decode met, and its topic does not know

	keyDecoder *BatchDecoder // nil if keys stay bytes
	keyRecords []record.Record
	keysLack   bool // the last Decode failed because of keyDecoder

	changes              []change // in the order of their rows
	operation, unchanged *column.Column
	refusal, bound       *column.Column
	before               *column.Batch // nil unless rows get column.Before
	beforeFields         []string      // those that it gets for the current topic
}

type change struct {
	row int
	codec.Change
	refusal   string // as in column.Refusal
	truncates bool   // it is a truncate event, and not one of twgd's own that resemble it
}

// extended caches the shape of a topic's rows for one shape each of its values and keys.
type extended struct{ value, key, shape *column.Shape }

var changeFields = []column.Field{
	{ID: column.FirstAddedID, Name: column.Operation, Type: column.Type{Kind: column.Text}},
	{ID: column.FirstAddedID + 1, Name: column.Unchanged, Type: column.Type{Kind: column.List,
		Fields: []column.Field{{ID: column.FirstAddedID + 2, Name: "element", Type: column.Type{Kind: column.Text}}}}},
}

// keyID is the id of the column _key. The ids of its fields are relative to it.
const keyID = column.FirstAddedID + 100

func newAdditions(v *Values, keys *catalog, patient bool) additions {
	a := additions{newInline: map[Ref]*inlineSchema{}, operation: column.New(changeFields[0].Type), unchanged: column.New(changeFields[1].Type)}
	a.envelopes.keep, a.refusal = v.keeps, column.New(refusalField.Type)
	a.bound = column.New(boundField.Type)
	if v.Key != nil {
		a.keyDecoder = newBatchDecoder(v.Key, keys, patient)
	}
	return a
}

// extend returns the shape of rows. key is nil if keys stay bytes.
func (v *Values) extend(value, key *column.Shape) *column.Shape {
	s := &column.Shape{Version: value.Version, Fields: slices.Clone(value.Fields)}
	if key != nil && len(key.Fields) > 0 {
		s.Version += key.Version
		s.Fields = append(s.Fields, column.Field{ID: keyID, Name: column.Key, Type: column.Type{Kind: column.Struct, Fields: below(keyID, key.Fields)}})
	}
	if v.Unwrap.hasOperation() {
		s.Fields = append(s.Fields, changeFields...)
	} else if v.Unwrap.FindsUnchanged() {
		s.Fields = append(s.Fields, changeFields[1])
	}
	if v.Unwrap.Replica {
		s.Fields = append(s.Fields, refusalField)
	}
	if v.Unwrap.hasBounds() {
		s.Fields = append(s.Fields, boundField)
	}
	if v.hasBefore(value) {
		s.Fields = append(s.Fields, column.Field{ID: beforeID, Name: column.Before, Type: column.Type{Kind: column.Struct, Fields: below(beforeID, value.Fields)}})
	}
	return s
}

// below returns fields whose ids are relative to that of an added column.
func below(id int, fields []column.Field) []column.Field {
	out := slices.Clone(fields)
	for i := range out {
		out[i].ID += id
		out[i].Type.Fields = below(id, out[i].Type.Fields)
	}
	return out
}

// shapeOfRows returns the same shape to all forks, until the columns of values or keys grow.
func (d *BatchDecoder) shapeOfRows(t *topic, key *column.Shape) *column.Shape {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.rows.value != t.shape || t.rows.key != key {
		t.rows = extended{t.shape, key, d.extend(t.shape, key)}
	}
	return t.rows.shape
}

// taken returns a column of the topic whose name is needed for change events, or "".
func (d *BatchDecoder) taken(t *topic) string {
	for _, f := range changeFields {
		if d.Unwrap.reserves(f.Name) && t.shape != nil && t.shape.Index(f.Name) >= 0 {
			return f.Name
		}
	}
	return ""
}

// DecodeSlice is like Decode, but may stop early: values has a row for each of the first
// values.Rows() records. That is at least one, unless the batch is empty.
func (d *BatchDecoder) DecodeSlice(b *sinks.Batch, bounds Bounds) (values *column.Batch, refused []Refused, ok bool) {
	clear(d.newInline)
	d.changes, d.keysLack = d.changes[:0], false
	if values, refused, ok = d.decodeValues(b, bounds); !ok {
		return nil, nil, false
	}
	d.warnShortened(b.Partition, "", values)
	if d.Key == nil && !d.Unwrap.FindsUnchanged() {
		return values, refused, true
	}
	t := d.topicOf(b.Partition)
	if d.taken(t) != "" {
		return nil, nil, false
	}
	var added []*column.Column
	var keyShape *column.Shape
	if d.Key != nil {
		keys, refusedKeys, ok := d.decodeKeys(b, values.Rows(), bounds)
		if d.keysLack = !ok; !ok {
			return nil, nil, false
		}
		d.warnShortened(b.Partition, column.Key+".", keys)
		values.Truncate(keys.Rows())
		refused = mergeRefused(refused, refusedKeys, keys.Rows())
		if keyShape = keys.Shape(); len(keyShape.Fields) > 0 {
			added = append(added, keys.Root())
		}
	}
	if d.Unwrap.Replica && !d.Unwrap.hasOperation() {
		d.findFlattenedBounds(t, values)
	}
	if d.Unwrap.FindsUnchanged() {
		d.judgeWholeTableEvents(values.Shape(), keyShape)
		d.fillChanges(values.Rows())
		if d.Unwrap.hasOperation() {
			added = append(added, d.operation)
		}
		added = append(added, d.unchanged)
	}
	if d.Unwrap.Replica {
		added = append(added, d.refusal)
	}
	if d.Unwrap.hasBounds() {
		added = append(added, d.bound)
	}
	if d.before != nil {
		added = append(added, resized(d.before, values.Rows()).Root())
	}
	return values.Extend(d.shapeOfRows(t, keyShape), added...), refused, true
}

// decodeKeys decodes the keys of the first n records, or of fewer if they exceed the bounds.
func (d *BatchDecoder) decodeKeys(b *sinks.Batch, n int, bounds Bounds) (*column.Batch, []Refused, bool) {
	d.keyRecords = d.keyRecords[:0]
	for i := range n {
		d.keyRecords = append(d.keyRecords, KeyAsValue(&b.Records[i]))
	}
	defer clear(d.keyRecords)
	return d.keyDecoder.DecodeSlice(&sinks.Batch{Partition: b.Partition, Records: d.keyRecords}, bounds)
}

// mergeRefused returns the refusals of the first n records, in order. That of a value takes precedence.
func mergeRefused(values, keys []Refused, n int) []Refused {
	for _, k := range keys {
		values = append(values, Refused{k.Index, k.Reason, ofKey(k.Detail)})
	}
	values = slices.DeleteFunc(values, func(r Refused) bool { return r.Index >= n })
	slices.SortStableFunc(values, func(a, b Refused) int { return cmp.Compare(a.Index, b.Index) })
	return slices.CompactFunc(values, func(a, b Refused) bool { return a.Index == b.Index })
}

// noteChange remembers the event that a program has just decoded. absent is as in columnProgram.
func (d *BatchDecoder) noteChange(row int, p codec.Program, absent []string, refusal string) {
	changes, ok := p.(codec.ReplicaProgram)
	if !ok { // a replica's values may be in any encoding
		return
	}
	if d.before != nil && changes.AppendBefore(resized(d.before, row), d.beforeFields) != nil {
		d.before.AppendNull() // a sink rejects a delete without a key
	}
	c := changes.Change()
	truncates := c.Operation == 't'
	if c.Operation == tablecopy.End && d.Unwrap.Replica {
		c.Operation = 't'
		if tablecopy.Forwarded(d.lacks.topic) {
			refusal = forwardedEndRefusal
		}
	}
	c.Unchanged = append([]string(nil), c.Unchanged...)
	if c.Operation != 'd' && c.Operation != 't' {
		c.Unchanged = append(c.Unchanged, absent...)
	}
	d.changes = append(d.changes, change{row, c, refusal, truncates})
}

func (d *BatchDecoder) fillChanges(rows int) {
	d.operation.Truncate(0)
	d.unchanged.Truncate(0)
	d.refusal.Truncate(0)
	d.bound.Truncate(0)
	rest := d.changes
	for row := range rows {
		var c change
		if len(rest) > 0 && rest[0].row == row {
			c, rest = rest[0], rest[1:]
			d.operation.AppendBytes([]byte{c.Operation})
		} else {
			d.operation.AppendNull()
		}
		if c.refusal != "" {
			d.refusal.AppendBytes([]byte(c.refusal))
		} else {
			d.refusal.AppendNull()
		}
		if d.Unwrap.hasBounds() {
			appendBound(d.bound, c.Snapshot)
		}
		for _, name := range c.Unchanged {
			d.unchanged.Child(0).AppendBytes([]byte(name))
		}
		if len(c.Unchanged) > 0 {
			d.unchanged.End()
		} else {
			d.unchanged.AppendNull()
		}
	}
}

// Prepare gets what the last Decode has lacked: it asks for schemas, adds the columns for their
// fields, and compiles them. Its error is a *sinks.Error, and says whether an operator has to act.
// It may be called again at any time.
func (d *BatchDecoder) Prepare(ctx context.Context) error {
	if d.keysLack {
		err := d.keyDecoder.Prepare(ctx)
		d.warnNumberedKeys()
		if e, ok := errors.AsType[*sinks.Error](err); ok {
			e.Reason = ofKey(e.Reason)
		}
		return err
	}
	if name := d.taken(d.topicOf(d.lacks.topic)); name != "" {
		return fault(sinks.Blocked, nil, "topic %s already has a column %s, which %s needs; remove that setting, or use a new stream", d.lacks.topic.Topic, name, d.Unwrap.setting())
	}
	d.adoptInline()
	return d.prepareValues(ctx)
}

// AsTombstones returns the records of the last Decode, with a nil value where unwrapping has found a
// delete or an empty envelope. It does not modify records, which lanes share.
func (d *BatchDecoder) AsTombstones(records []record.Record) []record.Record {
	if !d.Unwrap.Debezium && !d.Unwrap.Connect {
		return records
	}
	copied := false
	for i := range records {
		if records[i].Value != nil && d.batch.Row(i).Null() {
			if !copied {
				records, copied = slices.Clone(records), true
			}
			records[i].Value = nil
		}
	}
	return records
}
