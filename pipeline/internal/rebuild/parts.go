package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
)

// partWriter writes the parts of a table. It fills one transaction while the previous one is committed, and while later
// parts are read. Only the goroutine that commits changes the state of the run, in the order of the parts.
type partWriter struct {
	*transactions
	ctx     context.Context
	reading context.Context    // for raw
	stop    context.CancelFunc // ends reading

	open       *transaction // nil between transactions
	added      []part       // that are done once the open transaction is committed
	commits    guard.Behind
	committing sinks.Size // of the transaction that was last given to commits

	// calling is held during a commit and during a search for rows, which a sink need not allow at the same time.
	calling guard.LongLock

	problemsBefore int // of the run when the last part was done; only for the goroutine that commits
}

// writeParts writes and commits some parts.
func (t *transactions) writeParts(ctx context.Context, parts []part) error {
	reading, stop := context.WithCancel(asof.Now(ctx)) // not for the sink, which may read later records
	defer stop()
	w := &partWriter{transactions: t, ctx: ctx, reading: reading, stop: stop, problemsBefore: t.problems}
	defer w.commits.Wait() // also after a panic
	defer func() { w.open.discard() }()
	var sections []lane.Section
	before := t.done
	for i, spans := range parts {
		var next part
		if i+1 < len(parts) {
			next = parts[i+1]
		}
		sections = append(sections, w.sectionsOf(spans, next, before)...)
		before += spans.offsets()
	}
	err := t.deriver.DeriveAll(reading, sections)
	return cmp.Or(w.commits.Wait(), err)
}

func (p part) partitions() []record.Partition {
	return slices.SortedFunc(maps.Keys(p), record.Partition.Compare)
}

func (p part) offsets() (n int64) {
	for _, spans := range p {
		n += record.NewSpanSet(spans...).Len()
	}
	return n
}

// failure names the part in an error.
func (p part) failure(err error) error {
	first := p.partitions()[0]
	if len(p) == 1 {
		return fmt.Errorf("%v: offsets %v: %w", first, record.NewSpanSet(p[first]...), err)
	}
	return fmt.Errorf("%v and %s: %w", first, plural.Count(len(p)-1, "other partition"), err)
}

// sectionsOf returns a section for each span of a part, of which the last ends the part. before is the number of offsets
// that precede the part in the run. next is nil after the last part.
func (w *partWriter) sectionsOf(spans, next part, before int64) (sections []lane.Section) {
	skipped := guard.LongOnce(func() (Offsets, error) { return w.skipped(spans) })
	after := before + spans.offsets()
	for _, p := range spans.partitions() {
		run := w.partitions[p]
		for _, s := range spans[p] {
			last := before+s.Len() == after
			sections = append(sections, run.section(w.ctx, reading{span: s, before: before,
				skip: func() (record.SpanSet, error) {
					offsets, err := skipped()
					return offsets[p], err
				},
				use: func(s slice) error { return w.write(spans, run, s) },
				end: func(err error) error {
					if err != nil {
						return fmt.Errorf("%v: offsets %v: %w", p, s, err)
					}
					if last {
						return w.endPart(spans, next, after)
					}
					return nil
				}}))
			before += s.Len()
		}
	}
	return sections
}

// skipped returns the duplicates in a part that have no rows.
func (w *partWriter) skipped(spans part) (Offsets, error) {
	partitions := spans.partitions()
	duplicates := make([][]sinks.Erased, len(partitions))
	for i, p := range partitions {
		for _, s := range spans[p] {
			_, more, err := w.duplicates(w.reading, p, s)
			if err != nil {
				return nil, err
			}
			duplicates[i] = append(duplicates[i], more...)
		}
	}
	if !slices.ContainsFunc(duplicates, func(records []sinks.Erased) bool { return len(records) > 0 }) {
		return nil, nil
	}
	w.calling.Lock()
	defer w.calling.Unlock()
	stored, err := w.withRows(w.ctx, partitions, duplicates)
	if err != nil {
		return nil, err
	}
	skipped := Offsets{}
	for i, p := range partitions {
		skipped[p] = offsetsOf(duplicates[i]).Difference(stored[i])
	}
	return skipped, nil
}

// write adds a slice of a part to the open transaction, or to a new one if that cannot take it.
func (w *partWriter) write(spans part, run *partitionRun, s slice) error {
	if w.open != nil && !w.open.takes(run, s) {
		if err := w.commitOpen(spans, func() error { return nil }); err != nil {
			return err
		}
	}
	if w.open == nil {
		writer, err := w.begin()
		if err != nil {
			return err
		}
		w.open = &transaction{transactions: w.transactions, open: writer}
	}
	if err := w.open.write(run, s); err != nil {
		return err
	}
	return w.limitMemory()
}

// limitMemory waits for the commit in progress if its transaction and the open one together exceed the limits of one.
func (w *partWriter) limitMemory() error {
	open := w.open.open.Size()
	if open.Held+w.committing.Held < bulkBytes && open.Rows+w.committing.Rows <= wholeRows {
		return nil
	}
	w.committing = sinks.Size{}
	return w.commits.Wait()
}

// endPart commits the rest of a part, and then notes that so many offsets of the run are done. If the previous commit is
// still in progress, it leaves that to the next part instead of waiting, as far as they may share a commit.
func (w *partWriter) endPart(spans, next part, done int64) error {
	w.added = append(w.added, spans)
	if w.commits.Busy() && w.mayShare(spans, next) {
		return nil
	}
	added := w.added
	w.added = nil
	return w.commitOpen(spans, func() error {
		w.done = done
		for _, spans := range added {
			w.noteDone(spans, w.problems == w.problemsBefore)
		}
		w.problemsBefore = w.problems
		return w.checkpointIfDue(w.ctx)
	})
}

// sharedBytes is the output beyond which a transaction takes no further part. That part then rarely reaches the limits of
// the transaction, which would make the sink copy a file.
const sharedBytes = 32 << 20

// mayShare reports whether the next part may join the open transaction. That pays only in a lake table, whose commits
// take many requests. The rows of a replica depend on what is committed.
func (w *partWriter) mayShare(spans, next part) bool {
	if w.open == nil || next == nil || ability.Of(w.Sink).BulkRewriter == nil || sinks.KeepsLatest(w.Sink) {
		return false
	}
	size := w.open.open.Size()
	return spans.partitions()[0].Topic == next.partitions()[0].Topic && size.Out < sharedBytes && size.Rows+w.open.noRows+next.offsets() <= bulkRows
}

// commitOpen waits for the previous commit, and starts that of the open transaction, if there is one. then follows it
// in the background.
func (w *partWriter) commitOpen(spans part, then func() error) error {
	t := w.open
	w.open = nil
	if t != nil {
		w.committing = t.open.Size()
	}
	err := w.commits.Start(w.ctx, func() error {
		w.calling.Lock()
		defer w.calling.Unlock()
		err := t.commitAndDiscard(w.ctx)
		if err != nil {
			err = spans.failure(err)
		} else {
			err = then()
		}
		if err != nil {
			w.stop()
		}
		return err
	})
	if err != nil {
		t.discard()
	}
	return err
}

// commitAndDiscard accepts a nil transaction.
func (t *transaction) commitAndDiscard(ctx context.Context) error {
	if t == nil {
		return nil
	}
	defer t.discard()
	return t.flush(ctx)
}

// discard accepts a nil transaction.
func (t *transaction) discard() {
	if t != nil {
		t.open.Discard()
	}
}
