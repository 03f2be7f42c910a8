package lane

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// sifted is the first slice of a batch.
type sifted struct {
	rows    *sinks.Batch   // for the sink, decoded if it wants that; valid until the decoder is used again
	rejects []sinks.Reject // the other records in the span of rows
	rest    *sinks.Batch   // what follows the slice; nil at the end of the batch

	misfits  []sinks.Misfit // found by the decoder, if it was asked
	misreads []tables.Misread
	tally    tables.Tally
	passed   int   // records that were decoded, and that a derived table has filtered out or rejected
	snapshot int64 // the offset of the last record that begins a snapshot which the sink does not apply, or 0
	revision int   // of the definition by which they were decoded
}

// minExpansion is how many bytes a value may always gain by decoding. Only a larger max_record raises
// it. It must not depend on the memory of a node, because all writers of a file must reject the same
// records.
const minExpansion = 64 << 20

// sift decodes records until their columns take about size bytes. ok is false if the decoder has to be
// prepared first.
func sift(d *schema.BatchDecoder, all *sinks.Batch, maxRecord, size int64) (s sifted, ok bool) {
	oversize := func(r *record.Record) bool { return maxRecord > 0 && r.Payload() > maxRecord }
	var rejected []int
	if d == nil {
		s.rows, rejected = all.Filter(oversize)
		for _, i := range rejected {
			s.rejects = append(s.rejects, newReject(all, i, sinks.ReasonOversize, sizeDetail(all.Records[i].Payload(), maxRecord)))
		}
		return s, true
	}
	bounds := schema.Bounds{Slice: size, Record: maxRecord}
	if maxRecord > 0 {
		bounds.Expansion = max(maxRecord, minExpansion)
	}
	values, refused, ok := d.DecodeSlice(all, bounds)
	if !ok {
		return s, false
	}
	s.rows, s.rest = split(all, values.Rows())
	s.rows.Records, s.rows.Values, s.rows.ExtraExpected = d.AsTombstones(s.rows.Records), values, d.ExtraExpected()
	for _, row := range d.UnappliedSnapshots() {
		s.snapshot = all.Records[row].Offset
	}
	for _, r := range refused {
		if rec := &all.Records[r.Index]; oversize(rec) {
			r.Detail = sizeDetail(rec.Payload(), maxRecord)
		}
		rejected = append(rejected, r.Index)
		s.rejects = append(s.rejects, newReject(all, r.Index, r.Reason, r.Detail))
	}
	s.rows = s.rows.Without(rejected)
	return s, true
}

// split divides a batch and its span before record n. It leaves b unchanged, which other lanes share.
func split(b *sinks.Batch, n int) (head, rest *sinks.Batch) {
	h, r := *b, *b
	if n == len(b.Records) {
		return &h, nil
	}
	h.Records, h.IDs, h.Span.To, h.Bytes = b.Records[:n], b.IDs[:n], b.Records[n].Offset, 0
	for i := range h.Records {
		h.Bytes += h.Records[i].Size()
	}
	r.Records, r.IDs, r.Span.From, r.Bytes = b.Records[n:], b.IDs[n:], h.Span.To, b.Bytes-h.Bytes
	return &h, &r
}

// siftAll calls f with each slice of a batch, and fetches schemas as needed.
func siftAll(ctx context.Context, d *decoder, all *sinks.Batch, maxRecord, size int64, f func(sifted) error) error {
	for all != nil {
		if err := ctx.Err(); err != nil {
			return err
		}
		s, ok := d.sift(ctx, all, maxRecord, size)
		if !ok {
			if err := d.prepare(ctx); err != nil {
				return err
			}
			continue
		}
		if err := f(s); err != nil {
			return err
		}
		all = s.rest
	}
	if d != nil {
		d.trim(size)
	}
	return nil
}

// preview is how much of a value a reject keeps: raw has the whole.
const preview = 4 << 10

func newReject(rows *sinks.Batch, i int, reason, detail string) sinks.Reject {
	r := rows.Records[i]
	return sinks.Reject{Partition: rows.Partition, Offset: r.Offset, ID: record.EnsureID(rows.IDs[i], rows.Partition, &r), Reason: reason, Detail: detail,
		Record: cut(r), Whole: sinks.Whole{Key: len(r.Key), Value: len(r.Value), Headers: len(r.Headers)},
		Unparsed: reason == sinks.ReasonDecode && r.Header(record.HeaderInvalid) != nil}
}

// cut copies a record for a reject, with no more of its value than a preview.
func cut(r record.Record) *record.Record {
	c := r
	c.Key = clip(r.Key, preview)
	c.Value = clip(r.Value, preview)
	c.Headers = nil
	return &c
}

func clip(b []byte, most int) []byte {
	if b == nil {
		return nil
	}
	return append([]byte{}, b[:min(len(b), most)]...)
}

func sizeDetail(size, limit int64) string {
	return fmt.Sprintf("record of %d bytes exceeds the sink's max_record of %d", size, limit)
}

// topic names a topic, whose columns all its partitions share.
type topic struct {
	name string
	id   [16]byte
}

func topicOf(p record.Partition) topic { return topic{p.Topic, p.TopicID} }

// takes notes the columns of a topic's values in a load. It returns false if the load has other
// values of the topic with other columns.
func (ld *load) takes(p record.Partition, values *column.Batch) bool {
	if values == nil {
		return true
	}
	t := topicOf(p)
	if have := ld.shapes[t]; have != nil {
		return have == values.Shape()
	}
	if ld.shapes == nil {
		ld.shapes = map[topic]*column.Shape{}
	}
	ld.shapes[t] = values.Shape()
	return true
}
