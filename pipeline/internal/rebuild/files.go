package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// errNewColumns restarts a file, because all of its rows must have the same columns.
var errNewColumns = errors.New("the topic has new columns")

// unsafeFile is the reason why a file is left unchanged.
type unsafeFile string

func (e unsafeFile) Error() string { return string(e) }

// rewriteFiles replaces the files of one partition.
func (r *run) rewriteFiles(ctx context.Context, sink sinks.FileRewriter, plan plan, rejected rejects.ByReason) error {
	w, err := r.begin(ctx, plan, rejected)
	if err != nil {
		return err
	}
	for _, s := range plan.spans {
		if err := w.rewriteFile(ctx, sink, s); err != nil {
			return fmt.Errorf("offsets %v: %w", s, err)
		}
		r.done += s.Len()
	}
	return w.end(ctx, rejected)
}

// rewriteFile replaces the file with the span s, or records why it cannot.
func (w *partitionRun) rewriteFile(ctx context.Context, sink sinks.FileRewriter, s record.Span) error {
	err := errNewColumns
	for errors.Is(err, errNewColumns) {
		err = w.tryFile(ctx, sink, s)
	}
	var why unsafeFile
	if errors.As(err, &why) {
		w.problem(fmt.Sprintf("%v: file for offsets %v: %s", w.p, s, why))
		return nil
	}
	return err
}

func (w *partitionRun) tryFile(ctx context.Context, sink sinks.FileRewriter, s record.Span) error {
	duplicates, _, err := w.duplicates(ctx, s)
	if err != nil {
		return err
	}
	writer, had, err := sink.RewriteFile(ctx, w.p, s)
	if err != nil {
		return err
	}
	l := newLoad(writer)
	defer l.Discard()
	// Releases up to 0.3.0 wrote overlapping files after raw was restored. The first file with a row keeps it.
	elsewhere := w.rewritten.Within(s)
	if err := w.checkRepeats(ctx, writer, elsewhere.Intersection(had)); err != nil {
		return err
	}
	had = had.Difference(elsewhere)
	skip := duplicates.Difference(had)
	skip.Union(elsewhere)
	skip.Union(w.hidden)
	var checked *sinks.Batch
	err = w.read(ctx, s, skip, func(part slice) error {
		if !l.takes(part.Rows) {
			return errNewColumns
		}
		if part.of != checked {
			if err := checkIDs(writer, part.of); err != nil {
				return err
			}
			checked = part.of
		}
		return w.add(l, part)
	})
	if err == nil {
		err = w.commitFile(ctx, l, had)
	}
	if err != nil {
		return err
	}
	w.rewritten.Remove(record.Span{To: s.From})
	w.rewritten.Union(l.settled())
	switch {
	case l.rows.Difference(l.rejected).Len() == 0:
		return w.Table.MarkEmpty(ctx, w.p, s)
	case w.empty.Overlaps(s):
		return w.Table.UnmarkEmpty(ctx, w.p, s)
	}
	return nil
}

// replacer is implemented by a Writer that knows the rows of the file that it replaces.
type replacer interface {
	ReplacedID(offset int64) (record.ID, bool)
}

// checkIDs returns an unsafeFile if the file has the row of another record at one of these offsets.
func checkIDs(w sinks.Writer, b *sinks.Batch) error {
	file, knows := w.(replacer)
	for i := 0; knows && i < len(b.Records); i++ {
		// The rest of the id is the timestamp, which differs if a source has delivered the record again.
		if id, found := file.ReplacedID(b.Records[i].Offset); found && id.Tail() != b.IDs[i].Tail() {
			return unsafeFile(fmt.Sprintf("the row at offset %d is of a record that is not in raw, as after raw was restored, so the file is kept", b.Records[i].Offset))
		}
	}
	return nil
}

// checkRepeats is checkIDs for rows that are about to be removed because another file has their offsets.
func (w *partitionRun) checkRepeats(ctx context.Context, writer sinks.Writer, offsets record.SpanSet) error {
	spans, ids := offsets.Spans(), record.NewHasher(w.p)
	if len(spans) == 0 {
		return nil
	}
	return w.Raw.Read(ctx, w.p, spans[0].Hull(spans[len(spans)-1]), func(b *record.Batch) error {
		return checkIDs(writer, sinks.FromRecords(b, ids.IDs(nil, b.Records)))
	})
}

// commitFile replaces a file that had these rows. New rejects are logged before their rows disappear.
func (w *partitionRun) commitFile(ctx context.Context, l *load, had record.SpanSet) error {
	logged := 0
	admit := func(ctx context.Context, refused []sinks.Reject) error {
		w.reject(l, refused)
		fresh := l.entries[logged:]
		logged = len(l.entries)
		if err := w.checkFile(l, had); err != nil && had.Len() > 0 { // the file stays, and a restored raw may have forgotten its rejects
			return cmp.Or(w.logRejects(ctx, fresh, had), err)
		} else if err != nil {
			return err
		}
		return w.logRejects(ctx, fresh, record.SpanSet{})
	}
	if err := admit(ctx, nil); err != nil {
		return err
	}
	if err := w.commit(ctx, l.Writer, admit, share{w, l}); err != nil {
		return err
	}
	w.result.Rejected += l.rejected.Len()
	w.result.Removed += l.rejected.Intersection(had).Len()
	return nil
}

// checkFile returns an unsafeFile if committing the load would lose or duplicate rows.
func (w *partitionRun) checkFile(l *load, had record.SpanSet) error {
	records := l.settled()
	records.Union(l.rejected)
	if stored := records.Difference(w.empty); had.Len() == 0 && (stored.Difference(w.logged).Len() > 0 || stored.Intersection(w.repaired).Len() > 0) {
		return unsafeFile("it was merged, moved or deleted; if its rows exist nowhere else, `twgd recover` writes it again")
	}
	if lost := had.Difference(records); lost.Len() > 0 {
		return unsafeFile(fmt.Sprintf("%s not in raw, starting at offset %d", plural.Phrase(lost.Len(), "row is", "rows are"), lost.Spans()[0].From))
	}
	if removed := l.rejected.Intersection(had); removed.Len() > 0 && !w.AllowRejects {
		return unsafeFile(l.nowRejected(removed))
	}
	return nil
}
