package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// follower serves one sink.
type follower struct {
	replicas *Replicas
	lane     *lane.Lane
	opt      lane.Options // of the lane

	rewritten atomic.Int64 // rows that replacements have written, without the lane

	mu       sync.Mutex
	followed map[string]*tabledef.Table // by topic, the definition that its table has
	attempts map[string]attempt         // by topic, the last attempt if it has failed
}

// attempt is the backoff for one definition.
type attempt struct {
	of          *tabledef.Table
	first, next time.Time
	err         error
	blocked     bool // as shown
}

func (f *follower) hasFollowed(t *tabledef.Table) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return t == nil || f.followed[t.Topic] == t
}

// round makes one attempt for each table that is due. A replacement continues in a goroutine of running.
func (f *follower) round(ctx context.Context, running *sync.WaitGroup) {
	r := f.replicas
	if paused, _ := f.lane.Paused(); paused || !f.lane.Reached() || r.opt.Catalog.Refresh(raw.Polling(ctx), time.Minute) != nil { // commits report that
		return
	}
	for _, t := range r.opt.Catalog.All() {
		if ctx.Err() != nil || !f.due(t) {
			continue
		}
		if !errors.Is(f.lastError(t), apply.ErrReplacing) {
			f.note(ctx, t, f.follow(ctx, t))
		}
		if !errors.Is(f.lastError(t), apply.ErrReplacing) || !r.replacing.CompareAndSwap(nil, f.tableOf(t)) {
			continue
		}
		guard.Go(ctx, running, func() {
			defer r.replacing.Store(nil)
			f.note(ctx, t, f.replace(ctx, t))
		})
	}
}

func (f *follower) tableOf(t *tabledef.Table) *replacedTable {
	return &replacedTable{f.opt.Name, ability.TableName(f.opt.Sink, t.Topic)}
}

// due reports whether a table lacks its definition, is not being replaced, and has waited out its backoff.
func (f *follower) due(t *tabledef.Table) bool {
	if busy := f.replicas.replacing.Load(); f.hasFollowed(t) || busy != nil && *busy == *f.tableOf(t) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.attempts[t.Topic].of != t || time.Now().After(f.attempts[t.Topic].next)
}

func (f *follower) lastError(t *tabledef.Table) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if a := f.attempts[t.Topic]; a.of == t {
		return a.err
	}
	return nil
}

// errNotOwner means that the table is left to another node, or that its partition has not started yet.
var errNotOwner = errors.New("this node does not own the table")

// note shows the outcome of an attempt, and sets the time of the next.
func (f *follower) note(ctx context.Context, t *tabledef.Table, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil || ctx.Err() != nil {
		delete(f.attempts, t.Topic)
		return
	}
	a := f.attempts[t.Topic]
	now := time.Now()
	if a.of != t {
		a = attempt{of: t, first: now}
	}
	blocked := sinks.KindOf(err) == sinks.Blocked || errors.As(err, new(*change.RequestError))
	a.err = err
	a.next = now.Add(min(now.Sub(a.first)/4, 10*time.Second))
	if errors.Is(err, apply.ErrReplacing) {
		a.next = now
	} else if blocked {
		a.next = now.Add(min(max(now.Sub(a.first), 2*time.Second), time.Minute))
	}
	f.attempts[t.Topic] = a
	reason := fmt.Sprintf("the table of topic %s must follow its source (%s): %s; other topics continue", t.Topic, cmp.Or(t.Cause, "it has new columns"), apply.ReasonOf(err))
	if errors.Is(err, errNotOwner) {
		reason = ""
	}
	if errors.Is(err, apply.ErrReplacing) && a.blocked { // the retry of a blocked replacement
		return
	}
	a.blocked = blocked
	f.attempts[t.Topic] = a
	if f.opt.Gate.Explain(t.Topic, reason, blocked) && blocked {
		f.replicas.opt.Log.Error("topic blocked in sink; action required", "sink", f.opt.Name, "reason", reason)
	}
}

// follow does all for a table that needs no replacement.
func (f *follower) follow(ctx context.Context, t *tabledef.Table) error {
	owned := f.lane.Partitions()
	i := slices.IndexFunc(owned, func(p record.Partition) bool { return p.Topic == t.Topic })
	if i < 0 && !f.opt.Gate.Holds(t.Topic) {
		return errNotOwner
	}
	states := f.replicas.opt.Config.MigrationStates(f.replicas.opt.Bucket, f.opt.Name)
	state, err := states.Read(ctx, t.Topic)
	switch {
	case err != nil:
		return err
	case state.Revision != t.Revision && i < 0:
		return errNotOwner
	case state.Revision != t.Revision && t.Expired && f.replicas.opt.Once:
		return fmt.Errorf("%w, which a run makes at its start", apply.ErrCopying)
	case state.Revision != t.Revision:
		return f.alter(ctx, t)
	case i < 0: // for twgd recover
		return f.admit(ctx, t, nil)
	}
	if state.Sequence != t.Sequence {
		state.Sequence = t.Sequence
		err = f.extend(ctx, owned[i], t)
		if err == nil {
			err = states.Write(ctx, t.Topic, state)
		}
	}
	if err == nil {
		err = f.admit(ctx, t, owned)
	}
	if err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.followed[t.Topic] = t
	}
	return err
}

// extend gives a table its columns and key before any row does. What prevents that is reported when a row arrives.
func (f *follower) extend(ctx context.Context, p record.Partition, t *tabledef.Table) error {
	if slices.ContainsFunc(f.replicas.opt.Catalog.All(), func(other *tabledef.Table) bool {
		return other.Topic != t.Topic && *f.tableOf(other) == *f.tableOf(t)
	}) {
		return nil // the topic may never be admitted to that table
	}
	if f.opt.AdmitTopic != nil {
		if err := f.opt.AdmitTopic(ctx, p); err != nil {
			return apply.IgnoreBlocked(err)
		}
	}
	shape, err := f.opt.Values.DefinedShape(ctx, p, t)
	if err != nil || f.opt.Table.Derives() { // whose records may have other queries
		return apply.IgnoreBlocked(err)
	}
	return f.extendTo(ctx, p, shape, t.Key())
}

func (f *follower) extendTo(ctx context.Context, p record.Partition, shape *column.Shape, key []string) error {
	return f.opt.Gate.Between(func() error {
		ctx, cancel := context.WithTimeout(ctx, max(f.lane.Deadline(), time.Minute))
		defer cancel()
		return apply.IgnoreBlocked(ability.Of(f.opt.Sink).Migrator.Extend(ctx, p, shape, key))
	})
}

// admit lets the lane write a table, once it has forgotten what it knew of the earlier one.
func (f *follower) admit(ctx context.Context, t *tabledef.Table, owned []record.Partition) error {
	if f.opt.Gate.Holds(t.Topic) {
		if err := f.extendTo(ctx, record.Partition{Topic: t.Topic}, nil, nil); err != nil {
			return err
		}
		for _, p := range owned {
			if ability.TableName(f.opt.Sink, p.Topic) != f.tableOf(t).table {
				continue
			}
			if f.opt.Table != nil {
				f.opt.Table.Forget(p)
			}
			if err := apply.IgnoreBlocked(f.lane.Ask(ctx, p)); err != nil {
				return err
			}
		}
	}
	f.opt.Gate.Admit(t)
	return nil
}

// alter returns apply.ErrReplacing if the table cannot be altered in place.
func (f *follower) alter(ctx context.Context, t *tabledef.Table) error {
	work := func(ctx context.Context) error {
		return f.migrate(ctx, t, apply.Alter)
	}
	f.replicas.altering.Lock()
	defer f.replicas.altering.Unlock()
	if f.replicas.leased {
		return work(ctx)
	}
	return permit.AsTask(ctx, f.replicas.opt.Leases, f.opt.Stream, work)
}

// replace writes a table again from raw. Other tables can be altered meanwhile, under the same lease.
func (f *follower) replace(ctx context.Context, t *tabledef.Table) error {
	r := f.replicas
	r.altering.Lock()
	defer r.altering.Unlock()
	return permit.AsTask(ctx, f.replicas.opt.Leases, f.opt.Stream, func(ctx context.Context) error {
		r.leased = true
		r.altering.Unlock()
		defer func() {
			r.altering.Lock()
			r.leased = false
		}()
		return f.migrate(ctx, t, apply.Replace)
	})
}

func (f *follower) migrate(ctx context.Context, t *tabledef.Table, how apply.Method) error {
	if last := f.lastError(t); last == nil || errors.Is(last, apply.ErrReplacing) {
		f.replicas.working.Add(1)
		defer f.replicas.working.Add(-1)
	}
	if err := f.opt.Gate.Between(func() error { return permit.Check(ctx, f.replicas.opt.Bucket, f.opt.Stream, permit.Task) }); err != nil {
		return fmt.Errorf("%w: %w", change.ErrBusy, err)
	}
	request := apply.Request{InNode: true, SpoolDir: f.replicas.opt.SpoolDir, Log: f.replicas.opt.Log}
	rows, err := f.replicas.opt.Config.Migrate(ctx, f.opt.Name, t.Topic, how, request)
	f.rewritten.Add(rows)
	return cmp.Or(f.replicas.opt.Catalog.Refresh(ctx, 0), err) // it may have asked for a copy
}
