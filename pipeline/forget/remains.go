package forget

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Files tells which files a sink should have, and which it has.
type Files struct {
	// Written returns the offsets that raw records as written to the sink, and not expired.
	Written func(ctx context.Context, p record.Partition) (record.SpanSet, error)
	// Stored returns the offsets of the files that exist.
	Stored func(ctx context.Context, p record.Partition) (record.SpanSet, error)
	// Rowless returns offsets that the sink covers without a row: at least those within s.
	Rowless func(ctx context.Context, p record.Partition, s record.Span) (record.SpanSet, error)
}

// written returns what each file sink has written of p. It does not access the sinks.
func (w *Worker) written(ctx context.Context, p record.Partition) (map[string][]record.Span, error) {
	out := map[string][]record.Span{}
	for _, s := range w.opt.Sinks {
		if s.Files == nil {
			continue
		}
		set, err := s.Files.Written(ctx, p)
		if err != nil {
			return nil, err
		}
		out[s.Name] = set.Spans()
	}
	return out, nil
}

// findMissing reports the offsets that were written to a file which no longer exists.
func (w *Worker) findMissing(ctx context.Context, s Sink, p record.Partition, offsets record.SpanSet, written []record.Span, is *Progress) error {
	missing := intersect(offsets, written)
	if s.Files == nil || missing.Len() == 0 {
		return nil
	}
	var stored record.SpanSet
	if err := s.gathering.overlap(ctx, is.Records, func(ctx context.Context) (err error) {
		stored, err = s.Files.Stored(ctx, p)
		return err
	}); err != nil {
		return &sinkError{s.Name, err}
	}
	if missing = subtract(missing, stored); missing.Len() == 0 {
		return nil
	}
	kept, keptErr := s.Files.Written(ctx, p) // files may have expired in the meantime
	rowless, err := s.Files.Rowless(ctx, p, hull(missing))
	if isCorrupt(err) { // the report is then more cautious
		err = nil
	}
	if err = errors.Join(keptErr, err); err != nil {
		return &sinkError{s.Name, err}
	}
	missing, err = w.withoutErased(ctx, s.Name, p, subtract(intersect(missing, kept.Spans()), rowless))
	if err != nil {
		return err
	}
	if missing.Len() > 0 {
		is.skip(Unsearched{Sink: s.Name, Partition: p.String(), Offsets: hull(missing), Cause: MissingFiles, Count: missing.Len()})
	}
	return nil
}

// withoutErased leaves out the offsets that ended requests have erased. A file that another program has merged since
// covers only the offsets of its rows.
func (w *Worker) withoutErased(ctx context.Context, sink string, p record.Partition, offsets record.SpanSet) (record.SpanSet, error) {
	if offsets.Len() == 0 {
		return offsets, nil
	}
	requests, err := List(ctx, w.opt.Bucket, w.opt.Stream)
	var erased Erased
	if err == nil {
		ended := slices.DeleteFunc(requests, func(r Request) bool { return r.Ended.IsZero() })
		erased, err = ErasedIn(ctx, w.opt.Bucket, w.opt.Stream, ended, p)
	}
	if isCorrupt(err) { // the report is then more cautious
		return offsets, nil
	}
	return offsets.Difference(erased.Offsets).Difference(erased.Searched[sink]).Difference(erased.Manual[sink]), err
}

func intersect(set record.SpanSet, spans []record.Span) (out record.SpanSet) {
	for _, s := range spans {
		out.Union(set.Within(s))
	}
	return out
}

func subtract(set, other record.SpanSet) (out record.SpanSet) {
	for _, s := range set.Spans() {
		out.Union(record.NewSpanSet(other.Missing(s)...))
	}
	return out
}

// hull returns the bounds of a set that is not empty.
func hull(set record.SpanSet) record.Span {
	spans := set.Spans()
	return spans[0].Hull(spans[len(spans)-1])
}

// findUnerasable reports the sinks that cannot delete rows, and those that are no longer configured.
func (w *Worker) findUnerasable(ctx context.Context, s *Selection, p record.Partition, is *Progress) error {
	report := func(sink string, cause Cause) {
		is.skip(Unsearched{Sink: sink, Partition: p.String(), Offsets: record.Span{To: is.End}, Cause: cause})
	}
	known := slices.Clone(s.Dropped)
	for _, sink := range w.opt.Sinks {
		if known = append(known, sink.Name); sink.Eraser == nil {
			report(sink.Name, NoEraser)
		}
	}
	for _, name := range w.opt.Unerasable {
		report(name, NoEraser)
	}
	if w.opt.SinkNames == nil {
		return nil
	}
	names, err := w.opt.SinkNames(ctx, p)
	for _, name := range names {
		if !slices.Contains(known, name) {
			report(name, FormerSink)
		}
	}
	return err
}

// findFormerPlaces reports the earlier locations of the sinks. They can have rows that neither raw nor a sink has now,
// so a request without a match reports them too.
func (w *Worker) findFormerPlaces(ctx context.Context, s *Selection, t *Totals) error {
	if w.opt.FormerPlaces == nil {
		return nil
	}
	places, err := w.opt.FormerPlaces(ctx)
	for _, sink := range w.opt.Sinks {
		for _, place := range places[sink.Name] {
			if !slices.Contains(s.Dropped, place) {
				t.skip(Unsearched{Sink: sink.Name, Cause: FormerPlace, Object: place})
			}
		}
	}
	return err
}

// sought describes the selected rows of a partition whose search is complete.
func (m *matcher) sought(offsets record.SpanSet, is *Progress) sinks.Sought {
	if m.needsRecords() {
		return sinks.Sought{Offsets: offsets, Below: is.Older, Older: is.Older}
	}
	return sinks.Sought{Offsets: offsets, Below: is.End, Older: is.Older}
}
