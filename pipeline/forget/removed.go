package forget

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Removal is a number of rows that a request has removed from a sink, somewhere within some offsets.
type Removal struct {
	Offsets record.SpanSet
	Rows    int64
	Older   int64 // the offsets below it had already expired from raw
	Manual  bool  // the request has only reported the rows, so the sink may still have them
}

// RemovedFrom returns what a request has removed from a partition in a sink: the rows whose offsets are known, and
// the others, which the sink has found by their key or time. bulk says that the sink is a sinks.BulkEraser.
func (r *Request) RemovedFrom(ctx context.Context, bucket objstore.Bucket, stream, sink string, bulk bool, p record.Partition) (located []Removal, older Removal, _ error) {
	progress, err := readProgress(ctx, r.reader(ctx, bucket, stream, p), stream, r.ID, p.Path())
	rows := progress.Rows[sink]
	if bulk && r.countsInOnePartition(&progress) {
		rows = r.Totals.Rows[sink]
	}
	manual := progress.Manual[sink]
	if manual.Rows > 0 {
		located = []Removal{{Offsets: record.NewSpanSet(manual.Offsets...), Rows: manual.Rows, Older: progress.Older, Manual: true}}
	}
	if rows == 0 || err != nil {
		return located, older, err
	}
	erased, err := ErasedIn(ctx, bucket, stream, []Request{*r}, p)
	expired := erased.Offsets.Within(record.Span{To: progress.Older})
	searched := progress.Searched[sink]
	located = append(located, []Removal{
		{Offsets: erased.Offsets.Difference(expired), Rows: progress.Located[sink] - progress.LocatedOlder[sink], Older: progress.Older},
		{Offsets: expired, Rows: progress.LocatedOlder[sink], Older: progress.Older},
		{Offsets: record.NewSpanSet(searched.Offsets...), Rows: searched.Rows, Older: progress.Older},
	}...)
	older = Removal{Offsets: record.NewSpanSet(record.Span{To: progress.Older}), Rows: rows - progress.Located[sink] - searched.Rows, Older: progress.Older}
	if progress.Located == nil { // releases up to 0.4.0 did not count the two kinds separately
		older.Offsets.Union(erased.Offsets)
		older.Offsets.Add(record.Span{To: erased.Below})
	}
	return located, older, err
}

// countsInOnePartition reports whether a request may be from a release up to 0.4.0. Those releases counted the rows that
// a sinks.BulkEraser had removed from all partitions in the progress of one.
func (r *Request) countsInOnePartition(is *Progress) bool {
	return !r.Ended.IsZero() && len(r.Traced) == 0 && is.Located == nil
}

// addErased adds the result of removing the rows of a batch.
func (is *Progress) addErased(sink string, p record.Partition, got sinks.EraseResult, expired bool) {
	is.AddSink(sink, p, got)
	if is.Located == nil {
		is.Located = map[string]int64{}
	}
	is.Located[sink] += got.Rows
	if !expired {
		return
	}
	is.addManual(sink, got.Left)
	if is.LocatedOlder == nil {
		is.LocatedOlder = map[string]int64{}
	}
	is.LocatedOlder[sink] += got.Rows
}

// searchedRows are rows that a sink has found by their key or time, or in other programs' files.
type searchedRows struct {
	Rows    int64         `json:"rows"`    // can exceed the number of offsets, if a query yields several rows for a record
	Offsets []record.Span `json:"offsets"` // at most mostSearchedSpans
}

// mostSearchedSpans limits the size of a Progress. Beyond it, only the number of rows is kept.
const mostSearchedSpans = 10_000

// addSearched adds the result of a sink's search.
func (is *Progress) addSearched(sink string, p record.Partition, got sinks.EraseResult) {
	is.AddSink(sink, p, got)
	if got.Rows == 0 || len(got.Offsets) == 0 {
		return
	}
	before := is.Searched[sink]
	offsets := spanList(slices.Concat(before.Offsets, got.Offsets)).set().Spans()
	if len(offsets) > mostSearchedSpans {
		return
	}
	if is.Searched == nil {
		is.Searched = map[string]searchedRows{}
	}
	is.Searched[sink] = searchedRows{Rows: before.Rows + got.Rows, Offsets: offsets}
}

// addManual adds sinks.EraseResult.Left. A repeated step reports the same rows again.
func (is *Progress) addManual(sink string, left []record.Span) {
	manual := is.Manual[sink]
	known := record.NewSpanSet(manual.Offsets...)
	for _, span := range left {
		manual.Rows += span.Len() - known.Within(span).Len()
	}
	manual.Offsets = spanList(slices.Concat(manual.Offsets, left)).set().Spans()
	if manual.Rows == 0 || len(manual.Offsets) > mostSearchedSpans {
		return
	}
	if is.Manual == nil {
		is.Manual = map[string]searchedRows{}
	}
	is.Manual[sink] = manual
}
