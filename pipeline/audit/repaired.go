package audit

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// spansPerCount limits the spans in one request to a sink.
const spansPerCount = 1000

// findRepaired counts rejected records that have a row as written. The reject log is append-only,
// so only the sink knows that a later attempt succeeded. If it cannot be read back, its acknowledgements count.
func (a *auditor) findRepaired(ctx context.Context, f *PartitionFacts, i int) {
	h := &f.Sinks[i]
	if h.excused().Rejected().Len() > 0 && !a.facts.inNode { // it reads all requests, which is too much for a background audit
		h.noteErased(a.erasures.In(ctx, f.Partition))
	}
	if a.sinkFacts(i).expiry != nil { // the sink may have had their rows, and would have deleted them
		h.excused().CloseRejects(record.NewSpanSet(record.Span{To: a.sinkFacts(i).expiry.Floor(f.Partition)}))
	}
	defer a.findDismissed(ctx, f, i) // last, because a rewrite may have given them rows
	rejected := h.excused().Rejected()
	if a.sinkFacts(i).hidesRows() && rejected.Len() > 0 {
		h.noteRepaired(rejects.Repairs{Bucket: a.Bucket, Stream: a.Stream}.Offsets(ctx, a.Sinks[i].Name, f.Partition))
	}
	if !a.sinkFacts(i).readable() || h.unusable != "" {
		return
	}
	rejected = intersect(rejected, h.Coverage.Within(record.Span{From: f.Chain.Genesis, To: f.Chain.Next}))
	repaired, err := withRows(ctx, a.rowsOf(i), f.Partition, rejected, a.Sinks[i].Table == nil)
	if err == nil { // a rebuild with an edited query may have filtered them out
		var more record.SpanSet
		more, err = a.derivedWhere(ctx, f.Partition, i, subtract(rejected, repaired), filtered)
		repaired.Union(more)
	}
	h.noteRepaired(repaired, err)
	if sinks.KeepsLatest(a.Sinks[i].Sink) && rejected.Len() > repaired.Len() {
		// A replica has no row for a delete, a sweep or a superseded record. Its comparison of values requires their effect.
		rewritten, err := rejects.Repairs{Bucket: a.Bucket, Stream: a.Stream}.Offsets(ctx, a.Sinks[i].Name, f.Partition)
		h.noteRepaired(intersect(rejected, rewritten), err)
	}
}

// findDismissed stops counting the rejects that an operator has dismissed.
func (a *auditor) findDismissed(ctx context.Context, f *PartitionFacts, i int) {
	h := &f.Sinks[i]
	if h.excused().Rejected().Len() == 0 {
		return
	}
	_, offsets, err := rejects.Repairs{Bucket: a.Bucket, Stream: a.Stream}.Closed(ctx, a.Sinks[i].Name, f.Partition)
	if err != nil {
		h.RepairsUnknown = reason(err)
		return
	}
	offsets = intersect(h.excused().Rejected(), offsets)
	h.excused().CloseRejects(offsets)
	h.excused().Add(rowstate.Dismissed, offsets)
}

// ignoredRecords returns those that must have no effect on a replica: the earlier records of erased keys, and dismissed rejects.
func (t *latestTable) ignoredRecords(ctx context.Context, p record.Partition, rejected record.SpanSet) (record.SpanSet, error) {
	s := &t.Sinks[t.sink]
	ignored, err := t.erasures.Replaced(ctx, p, t.Replaced[s.Name])
	if err != nil || rejected.Len() == 0 {
		return ignored, err
	}
	_, offsets, err := rejects.Repairs{Bucket: t.Bucket, Stream: t.Stream}.Closed(ctx, s.Name, p)
	if errors.Is(err, rejects.ErrCorrupt) { // findDismissed reports it
		return ignored, nil
	}
	ignored.Union(intersect(rejected, offsets))
	return ignored, err
}

// noteErased stops counting the rejects whose records were erased.
func (h *Holding) noteErased(erased forget.Erased, err error) {
	if err != nil {
		h.RepairsUnknown = reason(err)
		return
	}
	gone := intersect(h.excused().Rejected(), erased.Offsets)
	h.excused().CloseRejects(gone)
	h.excused().Add(rowstate.Erased, gone)
}

func (h *Holding) noteRepaired(repaired record.SpanSet, err error) {
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		h.RepairsUnknown = reason(err)
	}
	h.Repaired.Union(subtract(repaired, h.Trail[rowstate.Erased]))
	h.excused().CloseRejects(repaired)
}

// answers reports whether the sink can be asked for its coverage, and readable whether for its rows too.
func (f *SinkFacts) answers() bool  { return f.Away == "" && f.Refuse == "" && !f.WriteOnly }
func (f *SinkFacts) readable() bool { return f.answers() && !f.Unreadable }

// hidesRows reports whether the kind of sink can never show its rows.
func (f *SinkFacts) hidesRows() bool { return f.WriteOnly || f.Unreadable }

// withRows returns the offsets of set that have a row. It asks for single offsets only in spans
// that are partly written, or if a record may have several rows.
func withRows(ctx context.Context, count sinks.Rows, p record.Partition, set record.SpanSet, oneEach bool) (found record.SpanSet, err error) {
	var partly record.SpanSet
	for spans := range slices.Chunk(set.Spans(), spansPerCount) {
		counts, err := count(ctx, p, spans)
		if err != nil {
			return found, err
		}
		for i, span := range spans {
			if oneEach && counts[i] == span.Len() {
				found.Add(span)
			} else if counts[i] > 0 {
				partly.Add(span)
			}
		}
	}
	more, err := count.Present(ctx, p, partly)
	found.Union(more)
	return found, err
}

func subtract(a, b record.SpanSet) (out record.SpanSet) {
	for _, s := range a.Spans() {
		for _, rest := range b.Missing(s) {
			out.Add(rest)
		}
	}
	return out
}

func intersect(a, b record.SpanSet) record.SpanSet { return subtract(a, subtract(a, b)) }
