package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/pipeline/internal/stall"
	"github.com/stream-arrow/twgd/sinks"
)

// lacks counts the offsets of want that sink i does not cover.
func (s *Reader) lacks(ctx context.Context, i int, want map[record.Partition]record.Span) (n int64, err error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return 0, err
	}
	defer sink.Close()
	name, coverage := s.Config.Sinks[i].Name, sink.Coverage
	if ranges := s.Config.Ranges(s.Bucket, s.Raw, sink, name); ranges != nil {
		coverage = func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
			state, err := ranges.State(ctx, p)
			return state.Covered, err
		}
	} else if sink.Traits().WriteOnly {
		coverage = sinknotes.Noted(s.Raw, name)
	} else if err := sink.Open(ctx); errors.Is(err, sinks.ErrNotCreated) {
		coverage = func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }
	} else if err != nil {
		return 0, err
	}
	tables := ability.ByTable(sink, slices.SortedFunc(maps.Keys(want), record.Partition.Compare), func(p record.Partition) string { return p.Topic })
	err = guard.Metered(ctx, ability.TablesAtOnce(sink), tables, func(ctx context.Context, table []record.Partition) (lacking int64, _ error) {
		for _, p := range table {
			covered, err := coverage(ctx, p)
			if IgnoreNotCreated(err) != nil {
				return 0, err
			}
			lacking += want[p].Len() - covered.Within(want[p]).Len()
		}
		return lacking, nil
	}, func(_ []record.Partition, lacking int64) error {
		n += lacking
		return nil
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// backlog is lacks for the offsets that the plan saw, unless they have expired. It rereads raw's state.
func (a *executor) backlog(ctx context.Context, names []string) (total int64, err error) {
	r, err := a.Config.Open(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	want, err := r.Extents(ctx)
	for p, span := range want {
		want[p] = span.Intersect(a.facts.Raw[p])
	}
	for _, name := range names {
		n, failed := r.lacks(ctx, slices.Index(a.Config.sinkNames(), name), inspectedExtents(want, a.sink(name)))
		total, err = total+n, errors.Join(err, failed)
	}
	return total, err
}

// fill returns when some sinks have the records that the plan saw in raw.
func (a *executor) fill(ctx context.Context, names []string) error {
	if len(names) == 0 || a.facts.NoRaw {
		return nil
	}
	if n, err := a.backlog(ctx, names); n == 0 || err != nil {
		return err
	}
	leavesOut := slices.ContainsFunc(names, func(name string) bool { return len(a.sink(name).LeftOut) > 0 })
	lookAtTables := func(map[record.Partition]record.Span) (s stall.Sample, done bool) {
		var err error
		if s.Pending, err = a.backlog(ctx, names); err != nil {
			s.Waiting = ReasonOf(err)
		}
		if !leavesOut { // a table that is left out may be what blocks its sink
			s.Blocked = a.opt.Nodes.Blocked(ctx, names)
		}
		return s, s.Pending == 0 && err == nil
	}
	if !a.opt.Nodes.Running {
		return a.Config.RunLanes(ctx, names, a.opt, func(lookAtLanes Backlog) error {
			if leavesOut { // the lanes would never finish
				return a.awaitFill(ctx, names, lookAtTables)
			}
			return a.awaitFill(ctx, names, lookAtLanes)
		})
	}
	if err := a.opt.Nodes.Reopen(ctx); err != nil { // closes open files, and ends the backoff of blocked sinks
		return err
	}
	err := a.awaitFill(ctx, names, lookAtTables)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("the nodes have not written the latest records (see `twgd status`): %w", err)
	}
	return err
}

func (a *executor) awaitFill(ctx context.Context, names []string, look Backlog) error {
	var watch stall.Watch
	var eta estimate
	for pause := 20 * time.Millisecond; ; pause = min(pause*5/4, 2*time.Second) {
		sample, done := look(a.facts.Raw)
		if done {
			return nil
		}
		a.opt.Progress(fmt.Sprintf("filling %s: %s left%s", strings.Join(names, ", "), plural.Count(sample.Pending, "record"), eta.after(sample.Pending, time.Now())))
		if err := errors.Join(watch.Check(sample, time.Now()), retry.Sleep(ctx, pause)); err != nil {
			return err
		}
	}
}
