package schema

import (
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// ForReplica returns how values are decoded for a sink that keeps one row per key. The stored columns
// of a topic stay the same, but the rows differ:
//
//   - Placeholders are recognized in flattened events too.
//   - An unchanged value is taken from the event's field before, if that has it.
//   - A record with fields that cannot be decoded has a row with the others, since a later record may
//     leave them unchanged. Its column.Refusal tells the sink to reject it.
//   - With a JDBC sink as the Connector, the fields that a record's schema lacks are unchanged.
//   - A truncate event has a column.Refusal too, unless Unwrapping.Truncates is set and its topic has one table.
//   - With Unwrapping.ReplacesOnSnapshot, a column marks the first and the last record of each snapshot.
//   - If valueKey names fields, the rows of change events have them in column.Before.
func (v *Values) ForReplica(valueKey []string) *Values {
	if len(valueKey) == 0 {
		return v.ForReplicaByTopic(nil)
	}
	return v.ForReplicaByTopic(func(string) []string { return valueKey })
}

// ForReplicaByTopic is ForReplica for a sink whose tables have different keys. valueKey may be nil.
func (v *Values) ForReplicaByTopic(valueKey func(topic string) []string) *Values {
	out := *v
	if out.Unwrap.Replica = true; v.Unwrap.Debezium {
		out.valueKey = valueKey
	}
	return &out
}

var refusalField = column.Field{ID: column.FirstAddedID + 3, Name: column.Refusal, Type: column.Type{Kind: column.Text}}

const forwardedEndRefusal = sinks.ReasonContract + ": a copy has ended in another stream; to remove the rows that it lacks, set copy_mode: truncate there and copy again"

// beforeID is the id of column.Before. The ids of its fields are relative to it.
const beforeID = column.FirstAddedID + 1<<29

func (v *Values) hasBefore(value *column.Shape) bool {
	return v.valueKey != nil && len(value.Fields) > 0
}

// emptyBefore makes room for column.Before beside the rows of d.batch.
func (d *BatchDecoder) emptyBefore() {
	if d.valueKey != nil {
		d.beforeFields = d.valueKey(d.lacks.topic.Topic)
	}
	switch s := d.batch.Shape(); {
	case !d.hasBefore(s):
		d.before = nil
	case d.before != nil && d.before.Shape() == s:
		d.before.Truncate(0)
	default:
		d.before = column.NewBatch(s)
	}
}

// resized removes rows from b or appends null ones, until it has the given number.
func resized(b *column.Batch, rows int) *column.Batch {
	b.Truncate(min(rows, b.Rows()))
	for b.Rows() < rows {
		b.AppendNull()
	}
	return b
}

// refuseFields refuses the value of record i, which the slicer's program has failed to decode, or leaves
// that to a replica.
func (s *slicer) refuseFields(i int, value []byte, reason, detail string) {
	if p, ok := s.program.(codec.ReplicaProgram); ok && s.d.Unwrap.Replica && p.AppendPartial(s.d.batch, value) == nil {
		s.d.noteChange(i, p, s.t.programs[s.ref].absent, reason+": "+detail)
	} else {
		s.refuse(i, reason, detail)
	}
}
