package lane

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
)

// decoder turns records into the rows of a typed sink. It is nil for a sink that takes bytes.
type decoder struct {
	*schema.BatchDecoder
	tap    *tables.Tap
	table  *tables.Worker // nil unless the stream has derived tables
	traces tracing.Scope
	live   bool // see tables.Tap.Worker
}

func newDecoder(d *schema.BatchDecoder, tap *tables.Tap, traces tracing.Scope, live bool) *decoder {
	switch {
	case d == nil:
		return nil
	case tap == nil:
		return &decoder{BatchDecoder: d, traces: traces}
	}
	return &decoder{d, tap, tap.Worker(live), traces, live}
}

func (d *decoder) fork() *decoder { return newDecoder(d.Fork(), d.tap, d.traces, d.live) }

// sift returns the first slice of a batch, or false if prepare must be called first.
func (d *decoder) sift(ctx context.Context, all *sinks.Batch, maxRecord, size int64) (sifted, bool) {
	if d == nil {
		return sift(nil, all, maxRecord, size)
	}
	definition := d.Definitions().Of(all.Partition.Topic)
	if definition != nil {
		all, _ = all.Filter(definition.Supersedes)
	}
	s, ok := d.derive(ctx, all, maxRecord, size)
	s.revision = definition.Revised()
	return s, ok
}

func (d *decoder) derive(ctx context.Context, all *sinks.Batch, maxRecord, size int64) (sifted, bool) {
	if d.table == nil {
		return d.decode(all, maxRecord, size)
	}
	var snapshot int64
	s, ok := d.table.Derive(ctx, all, tables.Decoding{Reject: newReject, Refresh: d.Refresh, Variant: maxRecord, Trace: d.traceQuery, Decode: func(b *sinks.Batch) (tables.Slice, bool) {
		s, ok := d.decode(b, maxRecord, size)
		if !ok {
			return tables.Slice{}, false
		}
		snapshot = max(snapshot, s.snapshot)
		misfits := d.Misfits()
		return tables.Slice{Rows: s.rows, Rejects: s.rejects, Misfits: misfits, Intact: d.Intact(misfits)}, true
	}})
	return sifted{rows: s.Rows, rejects: s.Rejects, rest: s.Rest, misfits: s.Misfits, misreads: s.Misreads, tally: s.Tally, passed: s.Passed, snapshot: snapshot}, ok
}

// misfits returns those of the slice that was decoded last.
func (d *decoder) misfits(s sifted) []sinks.Misfit {
	if d == nil || d.table != nil {
		return s.misfits
	}
	return d.Misfits()
}

func (d *decoder) prepare(ctx context.Context) error {
	if d.table != nil {
		if needed, err := d.table.Prepare(ctx); needed {
			return err
		}
	}
	return d.Prepare(ctx)
}

// tableSlices is how many times the size of a slice the buffers of derived tables may keep.
const tableSlices = 8

func (d *decoder) trim(slice int64) (held int64) {
	if d.table != nil {
		held = d.table.Trim(tableSlices * slice)
	}
	return held + d.Trim(slice)
}

// Deriver computes the rows of a typed sink exactly as its lane does. It is not safe for concurrent use.
type Deriver struct {
	decoder   *decoder
	pool      *decoderPool // begins with decoder
	maxRecord int64
}

// NewDeriver returns a deriver that uses the plans as they are recorded now. tap is nil for a stream
// without derived tables, and values for a sink that takes bytes. A maxRecord of 0 means no limit.
func NewDeriver(values *schema.Values, tap *tables.Tap, maxRecord int64) *Deriver {
	if values == nil {
		return &Deriver{nil, new(decoderPool), maxRecord}
	}
	first := newDecoder(values.Decoder(false), tap, tracing.Scope{}, false)
	return &Deriver{first, new(newDecoderPool(first)), maxRecord}
}

// Derive calls f with consecutive slices of a batch, which are valid during the call. It fetches schemas
// and plans as needed.
func (d *Deriver) Derive(ctx context.Context, all *sinks.Batch, f func(tables.Slice) error) error {
	return siftAll(ctx, d.decoder, all, d.maxRecord, maxSlice, func(s sifted) error { return f(s.slice(d.decoder)) })
}

// slice converts the slice that a decoder has returned last.
func (s sifted) slice(d *decoder) tables.Slice {
	return tables.Slice{Rows: s.rows, Rejects: s.rejects, Rest: s.rest, Misfits: d.misfits(s), Misreads: s.misreads, Tally: s.tally, Passed: s.passed}
}

// Derived is what becomes of one record. It was filtered out if it has neither rows nor a Reject.
type Derived struct {
	Record   *record.Record
	ID       record.ID
	Rows     *sinks.Batch // has the record's rows at From up to To, among others
	From, To int
	Reject   *sinks.Reject
	Misread  *tables.Misread // nil unless a query has read a misfit of the record
}

// Each calls f with each record of a batch in order, and returns the counts of the tables.
func (d *Deriver) Each(ctx context.Context, all *sinks.Batch, f func(Derived) error) (tally tables.Tally, err error) {
	next := 0
	err = d.Derive(ctx, all, func(s tables.Slice) error {
		tally = tally.Add(s.Tally)
		rejects := make(map[int64]*sinks.Reject, len(s.Rejects))
		for i := range s.Rejects {
			rejects[s.Rejects[i].Offset] = &s.Rejects[i]
		}
		for row := 0; next < len(all.Records) && all.Records[next].Offset < s.Rows.Span.To; next++ {
			r, first := &all.Records[next], row
			for row < len(s.Rows.Records) && s.Rows.Records[row].Offset == r.Offset {
				row++
			}
			var misread *tables.Misread
			if len(s.Misreads) > 0 && s.Misreads[0].Offset == r.Offset {
				misread, s.Misreads = &s.Misreads[0], s.Misreads[1:]
			}
			if err := f(Derived{r, all.IDs[next], s.Rows, first, row, rejects[r.Offset], misread}); err != nil {
				return err
			}
		}
		return nil
	})
	return tally, err
}
