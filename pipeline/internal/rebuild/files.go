package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// errNewColumns restarts a file, because all of its rows must have the same columns.
var errNewColumns = errors.New("the topic has new columns")

// rewriteFiles replaces the planned files, and writes the missing ones.
func (r *run) rewriteFiles(ctx context.Context, sink sinks.FileRewriter, plans []plan) error {
	r.hasCopies = sync.OnceValues(func() (bool, error) {
		all := Offsets{}
		for _, p := range plans {
			all[p.partition] = record.NewSpanSet(Everything)
		}
		copies, err := r.copies(ctx, all)
		return len(copies) > 0, err
	})
	for _, plan := range plans {
		w, files := r.partitions[plan.partition], plan.spans
		for _, together := range overlapping(files) {
			n := slices.IndexFunc(files, func(f record.Span) bool { return !together.Overlaps(f) })
			if n < 0 {
				n = len(files)
			}
			if err := w.rewriteTogether(ctx, sink, together, files[:n]); err != nil {
				return fmt.Errorf("%v: offsets %v: %w", w.p, together, err)
			}
			files = files[n:]
		}
	}
	return nil
}

// rewriteTogether replaces the files of a span, unless that is done. There is one, except if they overlap.
func (w *partitionRun) rewriteTogether(ctx context.Context, sink sinks.FileRewriter, s record.Span, files []record.Span) error {
	if w.state.done(w.p).Covers(s) {
		w.done += s.Len()
		return nil
	}
	problems := w.problems
	for _, f := range files {
		if err := w.rewriteFile(ctx, sink, f); err != nil {
			return err
		}
	}
	w.done += s.Len()
	return w.advance(ctx, part{w.p: {s}}, w.problems == problems)
}

// rewriteFile replaces the file with the span s, or records why it cannot.
func (w *partitionRun) rewriteFile(ctx context.Context, sink sinks.FileRewriter, s record.Span) error {
	err := errNewColumns
	for errors.Is(err, errNewColumns) {
		err = w.tryFile(ctx, sink, s)
	}
	var why kept
	if errors.As(err, &why) {
		w.problem(fmt.Sprintf("%v: file for offsets %v: %s", w.p, s, why))
		return nil
	}
	return err
}

func (w *partitionRun) tryFile(ctx context.Context, sink sinks.FileRewriter, s record.Span) error {
	duplicates, _, err := w.duplicates(ctx, w.p, s)
	if err != nil {
		return err
	}
	writer, had, err := sink.RewriteFile(ctx, w.p, s)
	if err != nil {
		return err
	}
	l := newLoad(writer)
	defer l.Discard()
	f := &fileLoad{partitionRun: w, span: s}
	if err := f.checkOld(writer); err != nil {
		return err
	}
	// Releases up to 0.3.0 wrote overlapping files after raw was restored. The first file with a row keeps it.
	elsewhere := w.rewritten.Within(s)
	if err := f.checkRepeats(ctx, writer, elsewhere.Intersection(had)); err != nil {
		return err
	}
	had = had.Difference(elsewhere).Difference(w.erased.Difference(w.orphaned))
	skip := duplicates.Difference(had)
	skip.Union(elsewhere)
	var checked *sinks.Batch
	err = w.read(ctx, s, skip, func(part slice) error {
		if !l.takes(part.Rows) {
			return errNewColumns
		}
		if part.of != checked {
			if err := f.checkIDs(writer, part.of); err != nil {
				return err
			}
			checked = part.of
		}
		return w.add(l, part)
	})
	if err == nil {
		err = f.commitFile(ctx, l, had)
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

// fileLoad decides whether one file may be replaced.
type fileLoad struct {
	*partitionRun
	span record.Span
	loss string // the first one that was allowed
}

// replacer is implemented by a Writer that knows the rows of the file that it replaces.
type replacer interface {
	ReplacedID(offset int64) (record.ID, bool)
	// Replaced reports whether some rows could not be read, and whether some lack an id or an offset.
	Replaced() (unreadable, foreign bool)
}

// lose keeps the file, unless losses are allowed.
func (f *fileLoad) lose(what string) error {
	if !f.Goal.AllowLoss {
		return kept(what + ", so the file is kept; --allow-loss replaces it")
	}
	f.loss = cmp.Or(f.loss, what)
	return nil
}

// loseRow is lose for a readable row. One that is known to have survived a restore of raw is no damage, and always stays.
func (f *fileLoad) loseRow(what string) error {
	if f.orphaned.Overlaps(f.span) {
		return kept(what + ", so the file is kept")
	}
	return f.lose(what)
}

func (f *fileLoad) checkOld(w sinks.Writer) error {
	file, knows := w.(replacer)
	if !knows {
		return nil
	}
	switch unreadable, foreign := file.Replaced(); {
	case foreign:
		return f.lose("it has rows that twgd did not write")
	case unreadable && f.orphaned.Overlaps(f.span):
		return f.lose("it is unreadable, and may have rows that raw lost when it was restored")
	}
	return nil
}

// checkIDs looks for the row of another record at one of these offsets.
func (f *fileLoad) checkIDs(w sinks.Writer, b *sinks.Batch) error {
	file, knows := w.(replacer)
	for i := 0; knows && i < len(b.Records); i++ {
		if id, found := file.ReplacedID(b.Records[i].Offset); found && !sameRecord(id, b.IDs[i]) {
			return f.loseRow(fmt.Sprintf("the row at offset %d is of a record that is not in raw, as after raw was restored", b.Records[i].Offset))
		}
	}
	return nil
}

// sameRecord compares the hashes in two ids, and takes one differing byte for corruption. The rest of an id is the
// timestamp, which differs if a source has delivered the record again.
func sameRecord(a, b record.ID) bool {
	differing := 0
	for i, c := range a.Tail() {
		if c != b.Tail()[i] {
			differing++
		}
	}
	return differing <= 1
}

// checkRepeats is checkIDs for rows that are about to be removed because another file has their offsets.
func (f *fileLoad) checkRepeats(ctx context.Context, writer sinks.Writer, offsets record.SpanSet) error {
	spans, ids := offsets.Spans(), record.NewHasher(f.p)
	if len(spans) == 0 {
		return nil
	}
	return f.Raw.Read(ctx, f.p, spans[0].Hull(spans[len(spans)-1]), func(b *record.Batch) error {
		return f.checkIDs(writer, sinks.FromRecords(b, ids.IDs(nil, b.Records)))
	})
}

// commitFile replaces a file that had these rows. New rejects are logged before their rows disappear.
func (f *fileLoad) commitFile(ctx context.Context, l *load, had record.SpanSet) error {
	if err := f.checkCopies(ctx, l.rows.Difference(had).Difference(f.logged.Difference(f.repaired)).Difference(f.empty)); err != nil {
		return err
	}
	logged := 0
	admit := func(ctx context.Context, refused []sinks.Reject) error {
		f.reject(l, refused)
		fresh := l.entries[logged:]
		logged = len(l.entries)
		if err := f.checkRows(l, had); err != nil { // the file stays, and a restored raw may have forgotten its rejects
			return cmp.Or(f.logRejects(ctx, fresh, had), err)
		}
		return f.logRejects(ctx, fresh, record.SpanSet{})
	}
	if err := admit(ctx, nil); err != nil {
		return err
	}
	if err := f.commit(ctx, l.Writer, admit, share{f.partitionRun, l}); err != nil {
		return err
	}
	f.result.Rejected += l.rejected.Len()
	f.result.Removed += l.rejected.Intersection(had).Len()
	if f.loss != "" && len(f.result.Discarded) < maxProblems {
		f.result.Discarded = append(f.result.Discarded, fmt.Sprintf("%v: file for offsets %v: %s", f.p, f.span, f.loss))
	}
	return nil
}

// checkCopies refuses to add rows that another program has merged into a file of its own.
func (f *fileLoad) checkCopies(ctx context.Context, added record.SpanSet) error {
	if added.Len() == 0 {
		return nil
	}
	if ability.Of(f.Sink).CopyFinder == nil {
		if found, err := ability.Of(f.Sink).Spot.Holds(ctx, f.p, f.span); found || err != nil {
			return err
		}
		return kept("it was merged, moved or deleted; if its rows exist nowhere else, `twgd recover` writes it again")
	}
	if found, err := f.hasCopies(); !found {
		return err
	}
	copies, err := f.copies(ctx, Offsets{f.p: added})
	if len(copies) > 0 {
		return kept(fmt.Sprintf("it may have been merged into %q; to write its rows again, move that file out of the folder", copies[0].Key))
	}
	return err
}

// checkRows looks for rows that committing the load would remove.
func (f *fileLoad) checkRows(l *load, had record.SpanSet) error {
	if lost := had.Difference(l.settled()).Difference(l.rejected); lost.Len() > 0 {
		if err := f.loseRow(fmt.Sprintf("%s not in raw, starting at offset %d", plural.Phrase(lost.Len(), "row is", "rows are"), lost.Spans()[0].From)); err != nil {
			return err
		}
	}
	if removed := l.rejected.Intersection(had); removed.Len() > 0 && !f.AllowRejects {
		return kept(l.nowRejected(removed))
	}
	return nil
}
