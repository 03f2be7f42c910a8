package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/sinks"
)

// This file applies the option retain of table sinks, and keeps rebuilds from writing expired rows again.

func (s *Reader) floorsOf(sink string) expiry.Store {
	return expiry.Store{Bucket: s.Bucket, Stream: s.Config.Name, Sink: sink}
}

// expiryOf makes no request for a sink whose rows cannot expire.
func (s *Reader) expiryOf(ctx context.Context, c *SinkConfig) (rowstate.Expiry, error) {
	if ability.OfOptions(c.Options).RowRetainer == nil || sinks.KeepsLatest(c.Options) {
		return rowstate.Expiry{}, nil
	}
	return rowstate.Sink{Bucket: s.Bucket, Stream: s.Config.Name, Name: c.Name}.Expiry(ctx, ability.RowRetention(c.Options))
}

// readExpiry updates the floors of all jobs of the sink.
func (r *rebuilder) readExpiry(ctx context.Context) (err error) {
	*r.job.Expiry, err = r.expiryOf(ctx, r.sink)
	return err
}

// refuseExpiredReplica refuses to turn a sink with expired rows into a replica, which would be loaded from all of raw.
func (r *rebuilder) refuseExpiredReplica(ctx context.Context, found *rebuild.Inspection) error {
	if !sinks.KeepsLatest(r.sink.Options) || len(found.Changes) == 0 || r.job.Goal.Migration != nil {
		return nil
	}
	floors, err := r.floorsOf(r.sink.Name).Load(ctx)
	if len(floors) > 0 {
		found.Refusal = cmp.Or(found.Refusal, "retain has expired rows of this sink, and keep: latest would bring them back; undo the edit, and add a sink with another name and table")
	}
	return err
}

// expiryWorker opens a sink, and returns a worker for all partitions.
func (s *Reader) expiryWorker(ctx context.Context, c *SinkConfig, sink sinks.Sink, raw map[record.Partition]record.Span) (*expiry.Worker, error) {
	if err := sink.Open(ctx); err != nil {
		return nil, err
	}
	job := rebuild.Job{Sink: sink, Partitions: slices.SortedFunc(maps.Keys(raw), record.Partition.Compare)}
	covered, err := job.Coverage(ctx)
	coverage := func(_ context.Context, p record.Partition) (record.SpanSet, error) { return covered[p], nil }
	return &expiry.Worker{Floors: s.floorsOf(c.Name), Raw: s.Raw, Sink: sink, Retain: ability.RowRetention(c.Options), Coverage: coverage}, err
}

// previewExpiry counts the rows of sink i that its configured period would delete. A table that cannot be read does not
// block the plan, because another step may repair it.
func (s *Reader) previewExpiry(ctx context.Context, i int, raw map[record.Partition]record.Span) *change.Expiring {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return &change.Expiring{Untried: ReasonOf(err)}
	}
	defer sink.Close()
	worker, err := s.expiryWorker(ctx, &s.Config.Sinks[i], sink, raw)
	if err != nil {
		return &change.Expiring{Untried: ReasonOf(err)}
	}
	found, err := worker.Preview(ctx, raw)
	if err != nil {
		return &change.Expiring{Untried: ReasonOf(err)}
	}
	result := &change.Expiring{Rows: found.Rows, Notes: found.Notes}
	lingering, err := expiry.CountLingering(ctx, sink, found.Floors, time.Now().Add(-worker.Retain))
	result.Notes = append(result.Notes, s.describeLingering(lingering, err)...)
	if lingering.Undated {
		result.Notes = append(result.Notes, expiry.UndatedNote)
	}
	if s.Config.RetainsFor == 0 || s.Config.RetainsFor > worker.Retain {
		result.Notes = append(result.Notes, "raw keeps these records longer; to delete them too, set raw.retain")
	}
	return result
}

// describeLingering returns the notes for the result of expiry.CountLingering.
func (s *Reader) describeLingering(found expiry.Lingering, err error) []string {
	switch {
	case err != nil:
		return []string{"rows that are older than retain and stay were not counted: " + ReasonOf(err)}
	case found.Rows > 0:
		return []string{found.Describe("twgd forget --stream " + s.Config.Label)}
	}
	return nil
}

// lingeringTime limits how long LingeringNotes delays a plan for each sink.
const lingeringTime = 3 * time.Second

// LingeringNotes counts the old rows that remain in the sinks whose retain is in effect. For a new or shorter period,
// the step has that count.
func (s *Reader) LingeringNotes(ctx context.Context) (notes []string) {
	for i, c := range s.Config.Sinks {
		if ability.RowRetention(c.Options) == 0 {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, lingeringTime)
		found, err := s.countLingering(limited, i)
		if err != nil && limited.Err() != nil {
			err = errors.New("that takes too long for a plan; `twgd audit --rows` counts them")
		}
		cancel()
		for _, note := range s.describeLingering(found, err) {
			notes = append(notes, "sink "+c.Name+": "+note)
		}
	}
	return notes
}

// countLingering finds no rows unless the configured period of sink i is in effect.
func (s *Reader) countLingering(ctx context.Context, i int) (none expiry.Lingering, _ error) {
	c := &s.Config.Sinks[i]
	store := s.floorsOf(c.Name)
	configured := ability.RowRetention(c.Options)
	period, err := store.Period(ctx, configured)
	if period != configured || err != nil {
		return none, err
	}
	floors, err := store.Load(ctx)
	if err != nil {
		return none, err
	}
	partitions, err := s.Raw.Chains(ctx)
	if len(partitions) == 0 || err != nil {
		return none, err
	}
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return none, err
	}
	defer sink.Close()
	err = sink.Open(ctx)
	if errors.Is(err, sinks.ErrNotCreated) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	return expiry.CountLingering(ctx, sink, floors.Deletable(partitions, period), expiry.LingeringBefore(period))
}

// expire deletes the rows of a sink that are older than its configured period, and then stores that period. If it is
// interrupted, the next plan therefore has the same step.
func (a *executor) expire(ctx context.Context, k *change.Sink) (outcome string, _ error) {
	if err := permit.Confirm(ctx, a.Config.Name); err != nil {
		return "", err
	}
	defer a.opt.Nodes.SyncCounts(ctx)
	outcome = "the period is in effect"
	if k.Expiring != nil {
		a.opt.Progress("deleting the expired rows of sink " + k.Name)
		result, err := a.expireNow(ctx, &a.Config.Sinks[slices.Index(a.Config.sinkNames(), k.Name)])
		outcome = plural.Count(result.Rows, "row") + " deleted"
		if err != nil {
			return outcome, err
		}
		if result.Postponed {
			outcome = "the period is in effect; a node deletes the expired rows after the running rebuild"
		}
	}
	if err := permit.Confirm(ctx, a.Config.Name); err != nil {
		return outcome, err
	}
	return outcome, a.Config.Changes(a.Bucket).AcceptRetention(ctx, k.Name, k.Keeps)
}

// expireNow runs one round for all partitions and tables of a sink.
func (a *executor) expireNow(ctx context.Context, c *SinkConfig) (_ expiry.Result, err error) {
	r, err := a.Config.Open(ctx) // an earlier step may have changed raw
	if err != nil {
		return expiry.Result{}, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	raw, err := r.Extents(ctx)
	if err != nil {
		return expiry.Result{}, err
	}
	sink, err := r.Config.NewSink(ctx, r.Bucket, c.Name, sinks.Deps{SpoolDir: a.opt.SpoolDir, Queue: c.Queue, Log: a.opt.Log, First: sinknotes.First(r.Raw)})
	if err != nil {
		return expiry.Result{}, err
	}
	defer sink.Close()
	worker, err := r.expiryWorker(ctx, c, sink, raw)
	if err != nil {
		return expiry.Result{}, err
	}
	return worker.RoundWith(ctx, worker.Retain, raw)
}
