package schema

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// This file reports the fields whose schemas give them other types than their columns have.

const changedTypeWarning = "field changed type; values that its column cannot hold are misfits, which the status lists for each sink"

// changedType is such a top-level field.
type changedType struct {
	column.Misfit             // for the latest schema
	common        column.Type // holds the values of the column and of all schemas so far
}

func describeChange(m column.Misfit) string {
	return fmt.Sprintf("%s is %v, column is %v", m.Path, m.Writer.Declared(), m.Column.Declared())
}

// noteChangedType reports a field, or leaves that to warnChangedTypes if `twgd columns retype` applies to its column.
// All values of such a field may fit, as those of an integer that is only 0 or 1 fit a boolean.
func (d *BatchDecoder) noteChangedType(t *topic, m column.Misfit) {
	if m.Column.Kind == column.LocalTimestamp && m.Writer.Kind == column.Timestamp && m.Writer.Fallback != nil {
		d.warn(t, "field has a time zone and its column has none; the times are stored in UTC", "field", describeChange(m))
	}
	at := column.Match(t.shape.Fields, []column.Field{{Name: m.Path}})[0]
	if d.keys || at < 0 {
		d.warn(t, changedTypeWarning, "field", describeChange(m))
		return
	}
	if t.changed == nil {
		t.changed = map[string]changedType{}
	}
	name, common := t.shape.Fields[at].Name, recast.Common(m.Column, m.Writer)
	if earlier, known := t.changed[name]; known {
		common = recast.Common(common, earlier.common)
	}
	t.changed[name] = changedType{m, common}
}

const encodedTimeWarning = "field is a date or time, but its column is a number, which gets a count of days or fractions of a second"

// warnEncodedTimes reports the top-level fields whose times go to a numeric column. They are no misfits, because a table
// that twgd has taken over may store them so on purpose.
func (d *BatchDecoder) warnEncodedTimes(t *topic, writer []column.Field) {
	for i, at := range column.Match(t.shape.Fields, writer) {
		f := writer[i]
		if at < 0 || !isTime(f.Type.Kind) || f.Type.Fallback == nil || d.declares(f.Name) {
			continue
		}
		have := t.shape.Fields[at]
		if !isNumber(have.Type.Kind) || !have.Type.Takes(*f.Type.Fallback) {
			continue
		}
		change := describeChange(column.Misfit{Path: f.Name, Column: have.Type, Writer: f.Type})
		if d.keys || d.identifiesRows(have.Name) {
			d.warn(t, encodedTimeWarning, "field", change)
			continue
		}
		command := remedy.RetypeCommand(d.Stream, d.lacks.topic.Topic, have.Name, TypeName(recast.Common(have.Type, f.Type)))
		d.warn(t, encodedTimeWarning+"; if the source has changed the type, the command gives the column one that holds both", "field", change, "command", command)
	}
}

const numberedKeyWarning = "a field of the record keys has changed from text to an integer, so a row whose key had another spelling, such as 002, " +
	"may exist twice; unless you have done so since, set decode.value.snapshots: replace and take a snapshot"

// noteNumberedKeys notes the fields of a key's schema whose integers go to a text column.
func (d *BatchDecoder) noteNumberedKeys(t *topic, writer []column.Field) {
	for i, at := range column.Match(t.shape.Fields, writer) {
		f := writer[i]
		isInteger := f.Type.Kind == column.Int32 || f.Type.Kind == column.Int64
		if at >= 0 && isInteger && t.shape.Fields[at].Type.Kind == column.Text && !d.declares(f.Name) && !slices.Contains(t.numbered, f.Name) {
			t.numbered = append(t.numbered, f.Name)
		}
	}
}

// warnNumberedKeys reports what the decoder of a replica's keys has noted. That decoder has no log.
func (d *BatchDecoder) warnNumberedKeys() {
	if !d.Unwrap.Replica {
		return
	}
	for _, name := range d.keyDecoder.topicOf(d.lacks.topic).numbered {
		d.warn(d.topicOf(d.lacks.topic), numberedKeyWarning, "field", name)
	}
}

// warnChangedTypes reports the changed fields that have misfits among the values, with the command that makes room for them.
func (d *BatchDecoder) warnChangedTypes(t *topic, values *column.Batch) {
	if d.Log == nil || len(t.changed) == 0 {
		return
	}
	var names []string
	for _, name := range extraFields(values) {
		if _, changed := t.changed[string(name)]; changed && !slices.Contains(names, string(name)) {
			names = append(names, string(name))
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, name := range names {
		c := t.changed[name]
		if SameType(c.common, c.Column) || d.identifiesRows(name) {
			d.warn(t, changedTypeWarning, "field", describeChange(c.Misfit))
			continue
		}
		command := remedy.RetypeCommand(d.Stream, d.lacks.topic.Topic, name, TypeName(c.common))
		d.warn(t, changedTypeWarning+"; the command gives the column a type that holds them", "field", describeChange(c.Misfit), "command", command)
	}
}

// identifiesRows reports whether a replica has a column in its key. A retype is not enough for that, so the sink gives the advice.
func (d *BatchDecoder) identifiesRows(name string) bool {
	if !d.Unwrap.Replica || d.keyDecoder == nil {
		return false
	}
	key := d.keyDecoder.topicOf(d.lacks.topic).shape
	return key != nil && key.Index(name) >= 0
}
