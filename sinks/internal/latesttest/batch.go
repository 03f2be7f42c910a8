package latesttest

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// shape has the fields, and the columns that the decoder adds to a change event.
var shape = func() *column.Shape {
	s, text := new(column.Shape), column.Type{Kind: column.Text}
	for i, name := range slices.Concat(compared, []string{"tags"}) {
		s.Fields = append(s.Fields, column.Field{ID: i + 1, Name: name, Type: text})
	}
	key := column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "id", Type: column.Type{Kind: column.Int64}}}}
	s.Fields = append(s.Fields,
		column.Field{ID: column.FirstAddedID, Name: column.Key, Type: key},
		column.Field{ID: column.FirstAddedID + 1, Name: column.Operation, Type: text},
		column.Field{ID: column.FirstAddedID + 2, Name: column.Unchanged, Type: column.ListOf(text)},
		column.Field{ID: column.FirstAddedID + 3, Name: column.Refusal, Type: text})
	return s
}()

const topic = "orders"

func partition(number int32) record.Partition {
	return record.Partition{Cluster: "test", Topic: topic, TopicID: [16]byte{1}, Number: number}
}

// addBatches calls add with a batch for each run of consecutive offsets. Long runs are cut, so that
// the records of a key meet both within a batch and across batches.
func addBatches(events []event, add func(*sinks.Batch) error) error {
	for len(events) > 0 {
		first := events[0]
		b := &sinks.Batch{Partition: partition(first.partition), Span: record.Span{From: first.offset, To: first.offset}, Values: column.NewBatch(shape)}
		for _, e := range events[:min(len(events), 1+int(first.offset%10))] {
			if e.partition != first.partition || e.offset != b.Span.To {
				break
			}
			b.Span.To++
			b.Records = append(b.Records, e.record())
			if err := e.appendRow(b.Values); err != nil {
				return err
			}
		}
		events = events[len(b.Records):]
		b.IDs = record.NewHasher(b.Partition).IDs(nil, b.Records)
		if err := add(b); err != nil {
			return err
		}
	}
	return nil
}

func (e event) record() record.Record {
	r := record.Record{Offset: e.offset, Timestamp: 1_700_000_000_000 + e.time, ProducerID: -1}
	if e.id != 0 {
		r.Key = fmt.Append(nil, e.id)
	}
	header := "__debezium.newkey"
	if e.op != remove {
		r.Value, header = []byte("value"), "__debezium.oldkey"
	}
	if e.other != 0 {
		r.Headers = []record.Header{{Key: header, Value: fmt.Appendf(nil, `{"id":%d}`, e.other)}}
	}
	return r
}

func (e event) appendRow(b *column.Batch) error {
	op := [...]string{update: "u", rejected: "u", filtered: "d", remove: "d", truncate: "t"}[e.op]
	for i, f := range shape.Fields {
		switch c := b.Column(i); {
		case f.Name == column.Key && e.id != 0:
			c.Child(0).AppendInt64(e.id)
			c.End()
		case f.Name == column.Operation:
			c.AppendBytes([]byte(op))
		case f.Name == column.Unchanged && len(e.unchanged) > 0:
			for _, name := range e.unchanged {
				c.Child(0).AppendBytes([]byte(name))
			}
			c.End()
		case f.Name == column.Refusal && e.op == filtered:
			c.AppendBytes([]byte(sinks.FilteredOut))
		case e.values[f.Name] != "":
			c.AppendBytes([]byte(e.values[f.Name]))
		default:
			c.AppendNull()
		}
	}
	if op == "u" {
		return b.EndRow()
	}
	return b.EndNullRow()
}
