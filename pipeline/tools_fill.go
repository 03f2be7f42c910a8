package pipeline

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/retry"
	"github.com/stream-arrow/twgd/internal/scratch"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/internal/stall"
	"github.com/stream-arrow/twgd/sinks"
)

// lacks counts the offsets of want that sink i does not cover.
func (s *RawReader) lacks(ctx context.Context, i int, want map[record.Partition]record.Span) (n int64, err error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return 0, err
	}
	defer sink.Close()
	name, coverage := s.Config.Sinks[i].Name, sink.Coverage
	if ranges := s.Config.ranges(s.Bucket, s.Raw, sink, name); ranges != nil {
		coverage = func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
			state, err := ranges.State(ctx, p)
			return state.Covered, err
		}
	} else if sink.Traits().WriteOnly {
		coverage = noted(s.Raw, name)
	} else if err := sink.Open(ctx); errors.Is(err, sinks.ErrNotCreated) {
		coverage = func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }
	} else if err != nil {
		return 0, err
	}
	for p, span := range want {
		covered, err := coverage(ctx, p)
		if ignoreNotCreated(err) != nil {
			return 0, err
		}
		n += span.Len() - covered.Within(span).Len()
	}
	return n, nil
}

// backlog is lacks for the offsets that the plan saw, unless they have expired. It rereads raw's state.
func (a *applier) backlog(ctx context.Context, names []string) (total int64, err error) {
	r, err := OpenRaw(ctx, a.Config)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	want, err := r.extents(ctx)
	for p, span := range want {
		want[p] = span.Intersect(a.facts.Raw[p])
	}
	for _, name := range names {
		n, failed := r.lacks(ctx, slices.Index(a.Config.SinkNames(), name), want)
		total, err = total+n, errors.Join(err, failed)
	}
	return total, err
}

// fill returns when some sinks have the records that the plan saw in raw.
func (a *applier) fill(ctx context.Context, names []string) error {
	if len(names) == 0 || a.facts.NoRaw {
		return nil
	}
	if n, err := a.backlog(ctx, names); n == 0 || err != nil {
		return err
	}
	if !a.opt.Nodes.Running {
		return a.fillAlone(ctx, names)
	}
	if err := a.opt.Nodes.Reopen(ctx); err != nil { // closes open files, and ends the backoff of blocked sinks
		return err
	}
	return a.awaitFill(ctx, names, func() (s stall.Sample, done bool) {
		var err error
		if s.Pending, err = a.backlog(ctx, names); err != nil {
			s.Waiting = reasonOf(err)
		}
		s.Blocked = a.opt.Nodes.Blocked(ctx, names)
		return s, s.Pending == 0 && err == nil
	})
}

func (a *applier) awaitFill(ctx context.Context, names []string, look func() (s stall.Sample, done bool)) error {
	var watch stall.Watch
	var eta estimate
	for pause := 20 * time.Millisecond; ; pause = min(pause*5/4, 2*time.Second) {
		sample, done := look()
		if done {
			return nil
		}
		a.opt.Progress(fmt.Sprintf("filling %s: %s left%s", strings.Join(names, ", "), plural.Count(sample.Pending, "record"), eta.after(sample.Pending, time.Now())))
		if err := errors.Join(watch.Check(sample, time.Now()), retry.Sleep(ctx, pause)); err != nil {
			return err
		}
	}
}

// fillAlone runs the lanes of some sinks in this process, without the source.
func (a *applier) fillAlone(ctx context.Context, names []string) (err error) {
	spool, remove, err := scratch.Dir()
	if err != nil {
		return err
	}
	defer remove()
	cfg, instance := *a.Config, strings.ToLower(rand.Text()[:12])
	cfg.Sinks = slices.DeleteFunc(slices.Clone(cfg.Sinks), func(c SinkConfig) bool { return !slices.Contains(names, c.Name) })
	cfg.Dedup.Mode = "none" // duplicates were logged when they were read
	s := New(&cfg, Options{Node: a.opt.Nodes.Local, Instance: instance, Ordinal: -1, SpoolDir: spool, Grace: time.Minute, Once: true,
		Leases: lease.NewLocal(lease.Options{Holder: instance, Log: a.opt.Log}), Metrics: NewMetrics(prometheus.NewRegistry()), Log: a.opt.Log})
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- s.Run(running) }()
	defer func() {
		stop()
		err = errors.Join(err, <-ended)
	}()
	if err := s.AwaitStart(ctx); err != nil {
		return err
	}
	o, _ := s.state()
	s.finishFiles(slices.Repeat([]time.Duration{finalRoll}, len(cfg.Sinks)))
	if err := o.adoptAll(ctx); err != nil {
		return fmt.Errorf("taking over the partitions in raw: %w", err)
	}
	return a.awaitFill(ctx, names, func() (stall.Sample, bool) { return o.fillProgress(a.facts.Raw) })
}

// fillsOnly reports whether the stream is that of fillAlone. It owns the partitions, and reads no source.
func (o *Options) fillsOnly() bool { return o.Once && !o.Ingest }

// adoptAll makes this process the owner of all partitions in a shared raw store, whose nodes have stopped.
func (o *openStream) adoptAll(ctx context.Context) error {
	adopter := o.raw.Adopter()
	if adopter == nil {
		return nil
	}
	if err := o.raw.CheckOwned(ctx); err != nil {
		return err
	}
	holders, _ := o.raw.Holders()
	err := adopter.Adopt(ctx, holders)
	o.intake.loop.FillUnread(ctx, nil, o.raw.Owned())
	return err
}

func (o *openStream) fillProgress(want map[record.Partition]record.Span) (stall.Sample, bool) {
	var p LoadProgress
	done := true
	for _, l := range o.lanes {
		st := l.Status()
		p.note(st.State, st.Reason)
		done = done && st.Reason == "" && l.Reached()
		for id, span := range want {
			missing, known := l.Lacks(id, span)
			p.sample.Pending += record.NewSpanSet(missing...).Len()
			done = done && (span.Empty() || known && len(missing) == 0 && len(l.Holding(id)) == 0)
		}
	}
	return p.sample, done
}
