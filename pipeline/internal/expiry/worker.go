package expiry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/retention"
	"github.com/stream-arrow/twgd/sinks"
)

const (
	partitionsAtOnce = 16
	tablesAtOnce     = 4

	// recheckEvery is how often a keeper looks at a table whose floors have not moved. It may have been restored.
	recheckEvery = 24 * time.Hour
)

// Pause returns the time between two rounds. A floor moves only once in a hundredth of the period, because each
// deletion copies files or scans a table. Rounds are more frequent, so that a keeper soon sees the floors of other nodes.
func Pause(period time.Duration) time.Duration { return min(retention.Every(period), time.Hour) }

// Period returns the period that is in effect for a sink, or 0 if no row may be deleted.
func (s Store) Period(ctx context.Context, configured time.Duration) (time.Duration, error) {
	if configured == 0 {
		return 0, nil
	}
	accepted, err := change.Store{Bucket: s.Bucket, Stream: s.Stream}.AcceptedRetention(ctx, s.Sink)
	return change.RetentionInEffect(configured, accepted), err
}

// Worker expires the rows of one sink. Its methods must not be called concurrently, except that one call of Lingering
// may run beside a round.
type Worker struct {
	Floors Store
	Raw    Raw
	Sink   sinks.Sink    // an open ability.RowExpirer
	Retain time.Duration // as configured
	// Coverage returns what the sink covers. It is called concurrently.
	Coverage func(context.Context, record.Partition) (record.SpanSet, error)

	searched map[record.Partition]lastSearch
	deleted  map[string]lastDeletion // by ability.TableName
	counted  map[string]lastCount    // by ability.TableName
}

// lastSearch is the latest successful search for the boundary of a partition.
type lastSearch struct {
	at     time.Time
	young  time.Time // as in boundary
	raised bool      // it has stored a floor
}

// due reports whether another search is worth its requests.
func (l lastSearch) due(period time.Duration) bool {
	age := time.Since(l.at)
	if l.raised && age < retention.Every(period) {
		return false
	}
	return time.Since(l.young) > period || age >= recheckEvery
}

// lastDeletion is the latest successful deletion in a table.
type lastDeletion struct {
	at     time.Time
	floors map[record.Partition]int64
}

// Result describes a round.
type Result struct {
	Rows int64 // that were deleted
	// Postponed means that rows are left to a later round, because a rebuild is running.
	Postponed bool
	// ArrivedExpired means that a floor has passed a record that was beyond the period when raw stored it.
	ArrivedExpired bool
}

// Round raises the floors of the owned partitions, of which raw has the given offsets. It then deletes the expired rows
// of the tables that this process keeps. It does nothing unless the period was accepted. A partition or table in which
// nothing is due costs no request. An error does not stop the other partitions and tables.
func (w *Worker) Round(ctx context.Context, owned map[record.Partition]record.Span) (Result, error) {
	period, err := w.Floors.Period(ctx, w.Retain)
	if period == 0 || err != nil {
		return Result{}, err
	}
	return w.RoundWith(ctx, period, owned)
}

// RoundWith is Round for a period that the user has just accepted, and that is not stored yet.
func (w *Worker) RoundWith(ctx context.Context, period time.Duration, owned map[record.Partition]record.Span) (Result, error) {
	if w.searched == nil {
		w.searched = map[record.Partition]lastSearch{}
		w.deleted = map[string]lastDeletion{}
	}
	floors, err := w.Floors.Load(ctx)
	if err != nil {
		return Result{}, err
	}
	r := &round{Worker: w, period: period, cutoff: cutoffOf(period), floors: floors, owned: owned}
	err = errors.Join(r.raise(ctx), r.deleteRows(ctx))
	return r.result, err
}

func cutoffOf(period time.Duration) time.Time {
	return time.UnixMilli(time.Now().Add(-period).UnixMilli())
}

// round is the state of Round or Preview.
type round struct {
	*Worker
	period time.Duration
	cutoff time.Time
	floors Floors // with those that the round has added
	owned  map[record.Partition]record.Span
	result Result
}

// step is the work of a round on one partition.
type step struct {
	p     record.Partition
	floor int64 // before the round
	boundary
}

func (s *step) raises() bool { return s.offset > s.floor }

// steps returns one for each owned partition that has records after its floor, and that is due.
func (r *round) steps() (all []*step) {
	for _, p := range slices.SortedFunc(maps.Keys(r.owned), record.Partition.Compare) {
		floor := r.floors.Highest(p)
		if floor < r.owned[p].To && r.searched[p].due(r.period) {
			all = append(all, &step{p: p, floor: floor})
		}
	}
	return all
}

// findBoundary makes no request to raw if the sink has nothing after the floor.
func (r *round) findBoundary(ctx context.Context, s *step) error {
	covered, err := r.Coverage(ctx, s.p)
	if err != nil || !covered.Overlaps(record.Span{From: s.floor, To: math.MaxInt64}) {
		return err
	}
	s.boundary, err = (&search{round: r, p: s.p}).find(ctx, s.floor, covered)
	return err
}

// raise stores the floors that have risen. It returns the first error.
func (r *round) raise(ctx context.Context) (first error) {
	steps := r.steps()
	errs := guard.Each(ctx, partitionsAtOnce, steps, func(s *step) error {
		err := r.findBoundary(ctx, s)
		if err != nil || !s.raises() {
			return err
		}
		return r.Floors.Add(ctx, s.p, Floor{s.offset, r.cutoff}, r.floors[s.p.Path()])
	})
	for i, s := range steps {
		if errs[i] != nil {
			first = cmp.Or(first, fmt.Errorf("partition %v: %w", s.p, errs[i]))
			continue
		}
		r.searched[s.p] = lastSearch{at: time.Now(), young: s.young, raised: s.raises()}
		r.adopt(s)
	}
	return first
}

// adopt adds the floor of a step to those of the round.
func (r *round) adopt(s *step) {
	if s.raises() {
		r.floors[s.p.Path()] = append(r.floors[s.p.Path()], Floor{s.offset, r.cutoff})
		r.result.ArrivedExpired = r.result.ArrivedExpired || s.arrivedExpired
	}
}

// table is the work of a round on one table.
type table struct {
	name   string
	first  record.Partition // its owner is the table's keeper
	floors map[record.Partition]int64
	rows   int64 // that were deleted
}

// tablesOf groups the floors of a sink by its tables.
func tablesOf(sink sinks.Sink, floors map[record.Partition]int64) (all []*table) {
	partitions := slices.SortedFunc(maps.Keys(floors), record.Partition.Compare)
	for _, group := range ability.ByTable(sink, partitions, func(p record.Partition) string { return p.Topic }) {
		t := &table{name: ability.TableName(sink, group[0].Topic), first: group[0], floors: map[record.Partition]int64{}}
		for _, p := range group {
			t.floors[p] = floors[p]
		}
		all = append(all, t)
	}
	return all
}

// dueTables returns the tables that this process keeps, and whose floors have moved. It adds the others once a day, and
// in each round the one that has waited longest, so that the rows of a restored backup expire again.
func (r *round) dueTables(partitions []record.Partition) (due []*table) {
	floors := map[record.Partition]int64{}
	for _, p := range partitions {
		if floor := r.floors.OlderThan(p, r.cutoff); floor > 0 {
			floors[p] = floor
		}
	}
	var oldest *table
	longest := retention.Every(r.period)
	for _, t := range tablesOf(r.Sink, floors) {
		_, keeps := r.owned[t.first]
		last := r.deleted[t.name]
		switch age := time.Since(last.at); {
		case !keeps:
		case !maps.Equal(last.floors, t.floors) || age >= recheckEvery:
			due = append(due, t)
		case age >= longest:
			oldest = t
			longest = age
		}
	}
	if oldest != nil {
		due = append(due, oldest)
	}
	return due
}

// deleteRows deletes the expired rows of the tables that are due. It returns the first error.
func (r *round) deleteRows(ctx context.Context) (first error) {
	if len(r.floors) == 0 {
		return nil
	}
	partitions, err := r.Raw.Chains(ctx)
	if err != nil {
		return err
	}
	due := r.dueTables(partitions)
	if len(due) == 0 {
		return nil
	}
	r.result.Postponed, err = permit.Running(ctx, r.Floors.Bucket, r.Floors.Stream)
	if r.result.Postponed || err != nil {
		return err
	}
	errs := guard.Each(ctx, tablesAtOnce, due, func(t *table) error {
		deleted, err := ability.RowExpirerOf(r.Sink).ExpireRows(ctx, t.floors, false)
		t.rows = deleted.Rows
		return err
	})
	for i, t := range due {
		r.result.Rows += t.rows
		first = cmp.Or(first, errs[i])
		if errs[i] == nil {
			r.deleted[t.name] = lastDeletion{at: time.Now(), floors: t.floors}
		} else {
			delete(r.deleted, t.name)
		}
	}
	return first
}

// Preview describes what a period would delete now.
type Preview struct {
	ability.Expired
	Floors map[record.Partition]int64 // below which the rows are; it has all partitions
}

// Preview counts the rows that the configured period would delete now, given the offsets in raw. It changes nothing.
// The worker must not have run a round.
func (w *Worker) Preview(ctx context.Context, all map[record.Partition]record.Span) (Preview, error) {
	floors, err := w.Floors.Load(ctx)
	if err != nil {
		return Preview{}, err
	}
	r := &round{Worker: w, period: w.Retain, cutoff: cutoffOf(w.Retain), floors: floors, owned: all}
	steps := r.steps()
	if err := cmp.Or(guard.Each(ctx, partitionsAtOnce, steps, func(s *step) error { return r.findBoundary(ctx, s) })...); err != nil {
		return Preview{}, err
	}
	for _, s := range steps {
		r.adopt(s)
	}
	below := r.floors.Deletable(slices.Collect(maps.Keys(all)), w.Retain)
	expired, err := Count(ctx, w.Sink, below)
	return Preview{Expired: expired, Floors: below}, err
}

// Count returns the number of rows that a keeper would delete below some floors, with the sink's notes.
func Count(ctx context.Context, sink sinks.Sink, floors map[record.Partition]int64) (sum ability.Expired, _ error) {
	for _, t := range tablesOf(sink, floors) {
		found, err := ability.RowExpirerOf(sink).ExpireRows(ctx, t.floors, true)
		if err != nil {
			return sum, err
		}
		sum.Rows += found.Rows
		sum.Notes = slices.Compact(append(sum.Notes, found.Notes...))
	}
	return sum, nil
}
