package completeness

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
)

// SinkOptions describe one sink.
type SinkOptions struct {
	Name  string
	Store complete.Store
	// Ranges has the coverage of a file sink, and is nil for others.
	Ranges sinks.FileRanges
	// TableOf returns the name of a topic's table. A complete.Carrier replaces it.
	TableOf func(topic string) string
	// Keeps returns a function that reports whether this process looks after a topic's table. It returns nil if it looks
	// after none. Two keepers of a table are harmless.
	Keeps func(tableOf func(topic string) string) func(topic string) bool

	Heartbeat time.Duration // 0 if idle tables store no time
	RollAge   time.Duration

	// Unavailable says why the sink must be neither read nor written now, or returns "". It does no I/O.
	Unavailable func() string
	// Outage returns the fault of a topic's table while no request should be made for it. It does no I/O, and may be nil.
	Outage func(topic string) error
	// Findings returns the open findings of the sink, the worst first. It does no I/O.
	Findings func() []change.Report
	// Enter admits a write. It is nil for a sink that is only read.
	Enter func(context.Context) (leave func(wrote bool), _ error)
	// Paused reports whether not even a time may be withdrawn. It is needed only with Enter.
	Paused func() bool
	// Suspect is told of a table whose stored time has gone back. It must not block, and may be nil.
	Suspect func(table string)
}

// Sink has the tables of one sink. It implements complete.Watcher, and is safe for concurrent use.
type Sink struct {
	opt     SinkOptions
	carried bool
	created time.Time

	mu     sync.Mutex
	tables map[string]*table
	hold   string // why no table advances
}

// NewSink connects a sink that has not been opened yet. carrier may be nil.
func NewSink(opt SinkOptions, carrier complete.Carrier) *Sink {
	k := &Sink{opt: opt, carried: carrier != nil, created: time.Now(), tables: map[string]*table{}}
	if carrier != nil {
		k.opt.TableOf = carrier.CarryCompleteness(k)
	}
	return k
}

// table returns the state of a table, and creates it if necessary. The caller holds mu.
func (k *Sink) table(name string) *table {
	if k.tables[name] == nil {
		k.tables[name] = &table{name: name, committedAt: k.created} // its first commit may be about to begin
	}
	return k.tables[name]
}

// Saw implements complete.Watcher.
func (k *Sink) Saw(name string, v complete.Version) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.see(k.table(name), v)
}

// see gives a table a version. The caller holds mu.
func (k *Sink) see(t *table, v complete.Version) {
	if v.Stored.Before(t.seen.Stored) && !v.Withdrawn && k.opt.Suspect != nil {
		k.opt.Suspect(t.name)
	}
	t.see(v, time.Now())
}

// Committing implements complete.Watcher.
func (k *Sink) Committing(name string) complete.Cut {
	held := k.opt.Unavailable() != "" || k.holds().of(name) != nil
	k.mu.Lock()
	defer k.mu.Unlock()
	t := k.table(name)
	t.committedAt = time.Now()
	if held {
		return complete.Cut{}
	}
	return t.confirmed
}

// assign gives each table that this process keeps its partitions, and returns these tables. The others lose their cuts.
func (k *Sink) assign(partitions []record.Partition, keeps func(topic string) bool) (kept []*table) {
	byTable := map[string][]record.Partition{}
	for _, p := range partitions {
		if keeps(p.Topic) {
			name := k.opt.TableOf(p.Topic)
			byTable[name] = append(byTable[name], p)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, t := range k.tables {
		if byTable[name] == nil {
			*t = table{name: name, seen: t.seen, seenAt: t.seenAt, committedAt: t.committedAt}
		}
	}
	for name, partitions := range byTable {
		t := k.table(name)
		t.partitions = partitions
		kept = append(kept, t)
	}
	slices.SortFunc(kept, func(a, b *table) int { return cmp.Or(a.polledAt.Compare(b.polledAt), cmp.Compare(a.name, b.name)) })
	return kept
}

// setHold records why no table advances, or with "" that they do.
func (k *Sink) setHold(reason string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hold = reason
}

// forgetConfirmed makes all tables prove their times again.
func (k *Sink) forgetConfirmed() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range k.tables {
		t.confirmed, t.seenAt = complete.Cut{}, time.Time{}
	}
}

// pace returns the intervals for a number of tables, which bound the polls of the whole sink.
func (k *Sink) pace(tables int) pace {
	n := time.Duration(tables)
	p := pace{heartbeat: k.opt.Heartbeat, carried: k.carried, busyFor: 2 * k.opt.RollAge,
		pollLagging: n * 100 * time.Millisecond, pollIdle: max(Interval, n*2*time.Second) - time.Second}
	if k.carried { // its commits and its lane's polls show the table, so these are only a fallback
		p.pollLagging = max(p.pollLagging, p.busyFor, time.Minute)
		p.pollIdle = max(p.pollIdle, 75*time.Second)
	}
	return p
}

// outage returns why no request should be made for the table with some partitions, or nil.
func (k *Sink) outage(partitions []record.Partition) error {
	if k.opt.Outage == nil || len(partitions) == 0 {
		return nil
	}
	return k.opt.Outage(partitions[0].Topic)
}

// read returns the current version of a table. A file sink's stored time is read only if known is nil.
func (k *Sink) read(ctx context.Context, partitions []record.Partition, known *complete.Version) (v complete.Version, err error) {
	if err := k.outage(partitions); err != nil {
		return v, err
	}
	if k.opt.Ranges == nil || known == nil {
		v, err = k.opt.Store.ReadCompleteness(ctx, partitions)
	} else {
		v = *known
	}
	if k.opt.Ranges == nil || err != nil {
		return v, err
	}
	coverage := complete.Coverage{}
	for _, p := range partitions {
		state, err := k.opt.Ranges.State(ctx, p)
		if err != nil && !errors.Is(err, sinks.ErrNoChain) {
			return v, err
		}
		coverage[p] = state.Covered
	}
	v.Coverage = complete.NewCompact(coverage)
	return v, nil
}

// Report describes a table that this process keeps.
type Report struct {
	Table   string
	Topics  []string
	Through time.Time // zero if unknown
	HeldBy  string    // why Through does not advance; may be empty
	// NotStored says why the table does not have the time itself; may be empty.
	NotStored string
	// NotWithdrawn says why a damaged table may still show a time; may be empty.
	NotWithdrawn string
}

// Reports returns those of the tables that this process keeps, ordered by name. k may be nil.
func (k *Sink) Reports() (all []Report) {
	if k == nil {
		return nil
	}
	h := k.holds()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(k.tables)) {
		t := k.tables[name]
		if len(t.partitions) == 0 {
			continue
		}
		r := Report{Table: name, Topics: record.TopicNames(t.partitions), Through: t.through(), HeldBy: cmp.Or(k.hold, t.heldBy()), NotStored: t.storeFault}
		if f := h.of(name); f != nil {
			r.HeldBy = f.String()
		}
		if h.damaged(name) {
			r.Through, r.NotWithdrawn = time.Time{}, t.withdrawFault
		}
		all = append(all, r)
	}
	return all
}

// Hold says why no table advances, even if the tables are not known yet. It returns "" if nothing holds them all.
func (k *Sink) Hold() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hold
}
