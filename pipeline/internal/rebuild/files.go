package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
)

// errNewColumns restarts a file, because all of its rows must have the same columns.
var errNewColumns = errors.New("the topic has new columns")

// rewriteFile replaces the file with the span s, or records why it cannot. The last file of a group ends its turn.
func (g *fileGroup) rewriteFile(ctx context.Context, sink sinks.FileRewriter, s record.Span, last bool) error {
	endTurn := func() error { return nil }
	if last {
		endTurn = sync.OnceValue(func() error { return g.endTurn(ctx) })
	}
	err := errNewColumns
	for errors.Is(err, errNewColumns) {
		err = g.tryFile(ctx, sink, s, endTurn)
	}
	if s.From < g.first && (errors.Is(err, errUnconvertible) || errors.Is(err, objstore.ErrArchived)) {
		if g.Partial {
			return endTurn()
		}
		err = kept(err.Error() + "; restore the file, or add --partial to leave it as it is")
	}
	if why, ok := errors.AsType[kept](err); ok {
		g.outcomes = append(g.outcomes, fileOutcome{text: fmt.Sprintf("%v: file for offsets %v: %s", g.p, s, why)})
		return endTurn()
	}
	return err
}

// tryFile calls decoded before it commits.
func (g *fileGroup) tryFile(ctx context.Context, sink sinks.FileRewriter, s record.Span, decoded func() error) error {
	duplicates, _, err := g.duplicates(ctx, g.p, s)
	if err != nil {
		return err
	}
	writer, had, err := sink.RewriteFile(ctx, g.p, s)
	if err != nil {
		return err
	}
	l := newLoad(writer)
	defer l.Discard()
	f := &fileLoad{fileGroup: g, span: s}
	if err := f.checkOld(writer); err != nil {
		return err
	}
	// Releases up to 0.3.0 wrote overlapping files after raw was restored. The first file with a row keeps it.
	elsewhere := g.rewritten.Within(s)
	if err := f.checkRepeats(ctx, writer, elsewhere.Intersection(had)); err != nil {
		return err
	}
	had = had.Difference(elsewhere).Difference(g.erased.Difference(g.orphaned))
	skip := duplicates.Difference(had)
	skip.Union(elsewhere)
	err = f.fill(ctx, l, skip)
	if err == nil {
		err = decoded()
	}
	if err == nil {
		err = f.commitFile(ctx, l, had)
	}
	if err != nil {
		return err
	}
	g.rewritten.Remove(record.Span{To: s.From})
	g.rewritten.Union(l.settled())
	switch {
	case l.rows.Difference(l.rejected).Len() == 0:
		return g.Table.MarkEmpty(ctx, g.p, s)
	case g.empty.Overlaps(s):
		return g.Table.UnmarkEmpty(ctx, g.p, s)
	}
	return nil
}

// fill adds the file's records to a load, and claims the memory that its writer holds.
func (f *fileLoad) fill(ctx context.Context, l *load, skip record.SpanSet) error {
	var checked *sinks.Batch
	var claimed int64
	add := func(part slice) error {
		if !l.takes(part.Rows) {
			return errNewColumns
		}
		if part.of != checked {
			if err := f.checkIDs(l.Writer, part.of); err != nil {
				return err
			}
			checked = part.of
		}
		if err := f.add(l, part); err != nil {
			return err
		}
		more := max(l.Size().Held-claimed, 0)
		claimed += more
		return guard.Claim(ctx, more)
	}
	if f.span.From >= f.first {
		return f.decode(ctx, f.span, skip, add)
	}
	err := f.addOldRows(ctx, l, f.span.Intersect(record.Span{To: f.first}), add)
	if err != nil || f.span.To <= f.first {
		return err
	}
	return f.decode(ctx, record.Span{From: f.first, To: f.span.To}, skip, func(part slice) (err error) {
		part.Rows, err = f.conform(part.Rows)
		if err != nil {
			return err
		}
		return add(part)
	})
}

// decode passes the slices of a span to use, during the turn of the group. It reads them without waiting for that.
func (g *fileGroup) decode(ctx context.Context, s record.Span, skip record.SpanSet, use func(slice) error) error {
	section := g.section(ctx, reading{span: s, before: g.before, use: use,
		skip: func() (record.SpanSet, error) { return skip, nil },
		end:  func(err error) error { return err }})
	section.Turn = g.turn
	return g.deriver.DeriveAll(ctx, []lane.Section{section})
}

// fileLoad decides whether one file may be replaced.
type fileLoad struct {
	*fileGroup
	span record.Span
	loss string // the first one that was allowed
}

// replacer is implemented by a Writer that knows the rows of the file that it replaces.
type replacer interface {
	ReplacedID(offset int64) (record.ID, bool)
	// Replaced reports whether some rows could not be read, and whether some lack an id or an offset.
	Replaced() (unreadable, foreign bool)
	// IsMasked reports whether the file with a key already has the goal's mask.
	IsMasked(key string) bool
	// ReplacedRows yields the rows at some offsets, in their order.
	ReplacedRows(context.Context, record.SpanSet) iter.Seq2[sinks.StoredRow, error]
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
		return f.lose("it is unreadable or has no record ids, and may have rows that raw lost when it was restored")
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
	if err := cmp.Or(admit(ctx, nil), ctx.Err()); err != nil {
		return err
	}
	receipt, err := f.commitToEnd(l.Writer, admit)
	if err != nil {
		return err
	}
	o := fileOutcome{load: l, receipt: receipt, removed: l.rejected.Intersection(had).Len()}
	if f.loss != "" {
		o.text = fmt.Sprintf("%v: file for offsets %v: %s", f.p, f.span, f.loss)
	}
	f.outcomes = append(f.outcomes, o)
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
	removed := l.rejected.Intersection(had)
	if removed.Overlaps(record.Span{To: f.first}) {
		return fmt.Errorf("%w: the sink refuses one of them", errUnconvertible)
	}
	if !f.mayRemove(l, removed.Len()) && removed.Len() > 0 {
		return kept(l.nowRejected(removed, f.RejectsRemedy))
	}
	return nil
}
