package rebuild

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// groupsAtOnce bounds the groups that exist at a time. A sink may have millions of files.
const groupsAtOnce = 4096

// fileGroup is one file, or several that overlap and are replaced in order. Groups are replaced concurrently, so they
// leave the state of the run alone and collect their outcomes.
type fileGroup struct {
	*partitionRun
	span  record.Span
	files []record.Span
	next  *fileGroup

	// Groups are decoded in turn, so that new columns get the types and the order of a serial load.
	before  int64           // offsets that precede the group in the run
	turn    <-chan struct{} // closed when the previous group is decoded
	decoded chan struct{}

	rewritten record.SpanSet // rows of its files so far that later ones may have too
	outcomes  []fileOutcome
	shape     *column.Shape // of a file that begins before raw
}

func (g *fileGroup) awaitTurn(ctx context.Context) error {
	select {
	case <-g.turn:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endTurn lets the next group be decoded. It is not called after an error, which stops the later ones.
func (g *fileGroup) endTurn(ctx context.Context) error {
	err := g.awaitTurn(ctx)
	if err == nil {
		close(g.decoded)
	}
	return err
}

func (g *fileGroup) isDecoded() bool {
	select {
	case <-g.decoded:
		return true
	default:
		return false
	}
}

// fileOutcome describes a file that was replaced, or kept if load is nil.
type fileOutcome struct {
	load    *load
	receipt sinks.Receipt
	removed int64
	text    string // why it was kept, or the loss that was allowed
}

// rewriteFiles replaces the planned files, and writes the missing ones.
func (r *run) rewriteFiles(ctx context.Context, sink sinks.FileRewriter, plans []plan) error {
	ctx = asof.Now(ctx)
	r.hasCopies = guard.LongOnce(func() (bool, error) {
		all := Offsets{}
		for _, p := range plans {
			all[p.partition] = record.NewSpanSet(Everything)
		}
		copies, err := r.copies(ctx, all)
		return len(copies) > 0, err
	})
	r.commitToEnd = func(w sinks.Writer, report sinks.Report) (sinks.Receipt, error) {
		return r.commitLeased(ctx, w, report)
	}
	var groups []*fileGroup
	for g := range r.unfinishedGroups(plans) {
		if groups = append(groups, g); len(groups) == groupsAtOnce {
			if err := r.rewriteGroups(ctx, sink, groups); err != nil {
				return err
			}
			groups = nil
		}
	}
	return r.rewriteGroups(ctx, sink, groups)
}

// unfinishedGroups yields the groups that an earlier run has not done, in order.
func (r *run) unfinishedGroups(plans []plan) iter.Seq[*fileGroup] {
	return func(yield func(*fileGroup) bool) {
		before, turn := r.done, make(chan struct{})
		close(turn)
		for _, plan := range plans {
			files, done := plan.spans, r.state.done(plan.partition)
			for _, together := range overlapping(files) {
				n := slices.IndexFunc(files, func(f record.Span) bool { return !together.Overlaps(f) })
				if n < 0 {
					n = len(files)
				}
				if !done.Covers(together) {
					g := &fileGroup{partitionRun: r.partitions[plan.partition], span: together, files: files[:n], before: before, turn: turn, decoded: make(chan struct{})}
					if !yield(g) {
						return
					}
					turn = g.decoded
				}
				before += together.Len()
				files = files[n:]
			}
		}
	}
}

// rewriteGroups replaces several groups at once. It notes them as done in order, so that the stored progress and the
// stored result describe the same files.
func (r *run) rewriteGroups(ctx context.Context, sink sinks.FileRewriter, groups []*fileGroup) error {
	for i := 1; i < len(groups); i++ {
		groups[i-1].next = groups[i]
	}
	postponed := 0
	err := guard.Metered(ctx, ability.Parallel(sink), groups, func(ctx context.Context, g *fileGroup) (struct{}, error) {
		for i, f := range g.files {
			if err := g.rewriteFile(ctx, sink, f, i == len(g.files)-1); err != nil {
				return struct{}{}, fmt.Errorf("%v: offsets %v: %w", g.p, g.span, err)
			}
		}
		return struct{}{}, nil
	}, func(g *fileGroup, _ struct{}) error {
		problems := r.problems
		g.countOutcomes()
		r.done = g.before + g.span.Len()
		r.noteDone(part{g.p: {g.span}}, r.problems == problems)
		// No file starts during a checkpoint, so those that are committed at about the same time share one.
		if postponed++; g.next != nil && g.next.isDecoded() && postponed < guard.Requests {
			return nil
		}
		postponed = 0
		return r.checkpointIfDue(ctx)
	})
	for _, g := range groups { // after an error, later files may have been replaced too
		g.countOutcomes()
	}
	return err
}

// countOutcomes moves the outcomes into the result of the run.
func (g *fileGroup) countOutcomes() {
	for _, o := range g.outcomes {
		if o.load == nil {
			g.problem(o.text)
			continue
		}
		g.count(o.receipt, share{g.partitionRun, o.load})
		g.result.Rejected += o.load.rejected.Difference(g.dismissed).Len()
		g.result.Removed += o.removed
		if o.text != "" && len(g.result.Discarded) < change.MostListed {
			g.result.Discarded = append(g.result.Discarded, o.text)
		}
	}
	g.outcomes, g.rewritten = nil, record.SpanSet{}
}
