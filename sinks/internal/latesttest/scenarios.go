package latesttest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

func (r *run) chance(percent int) bool { return r.random.IntN(100) < percent }

func (r *run) key() int64 { return 1 + r.random.Int64N(r.Keys) }

// update returns an event with new values. The percentages say how many are unchanged or null instead.
func (r *run) update(id int64, unchanged, nulls int) event {
	serial := len(r.events)
	e := event{id: id, values: map[string]string{"region": []string{"east", "west"}[serial%2]}}
	if !r.chance(nulls) {
		e.values["n"] = fmt.Sprint(serial)
	}
	for _, name := range large {
		if x := r.random.IntN(100); x < unchanged {
			e.unchanged = append(e.unchanged, name)
		} else if x >= unchanged+nulls {
			e.values[name] = fmt.Sprint(name, serial, ` "\`)
		}
	}
	return e
}

// reject makes an update fail in the table or, if the table takes any value, in the decoder.
func (r *run) reject(e event) event {
	e.op = rejected
	if len(r.Unfit) > 0 {
		e.values["n"] = r.Unfit[r.random.IntN(len(r.Unfit))]
	} else {
		e.values[column.Refusal] = sinks.ReasonQuality + ": too small"
	}
	return e
}

// LaggingPartitions has updates, deletes and truncates whose keys move between two partitions. After every Size.Load
// events, one of two nodes catches up with one partition, and the rows are checked. It ends with a replay.
func LaggingPartitions(t *testing.T, f Fixture, size Size) {
	r := start(t, f, size)
	nodes := []sinks.Sink{r.Sink(), r.Sink()}
	var covered [partitions]int64
	var written []event
	for load := range r.Steps / r.Load {
		for range r.Load {
			p, id, unchanged := r.random.Int32N(2), r.key(), 50
			if r.KeepsTruncatedValues && !r.hasSinceTruncate(p, id) {
				unchanged = 0
			}
			e := r.update(id, unchanged, 5)
			if len(r.events) == r.Steps/3 || r.random.IntN(72) == 0 {
				e = event{op: truncate}
			} else if r.chance(17) {
				e = event{op: remove, id: e.id}
			}
			e.partition, e.time = p, int64(len(r.events))
			r.add(e)
		}
		p := r.events[len(r.events)-1].partition
		r.write(nodes[load%2], r.where(func(e event) bool { return e.partition == p && e.offset >= covered[p] }))
		covered[p] = r.next[p]
		written = r.where(func(e event) bool { return e.offset < covered[e.partition] })
		r.expect(fmt.Sprint("after load ", load), written)
	}
	r.replay(nodes[0], written[:len(written)*3/4])
	r.expect("after a replay", written)
}

// AnyOrder has updates, deletes and Unfit values, which three nodes write at once, shuffled and partly repeated. An
// ordered sink gets each partition in order from one node. Even keys stay in one partition and have arbitrary timestamps;
// odd keys move between partitions.
func AnyOrder(t *testing.T, f Fixture, size Size) {
	r := start(t, f, size)
	for step := range int64(r.Steps) {
		e := r.update(r.key(), 60, 10)
		if r.chance(15) {
			e = event{op: remove, id: e.id}
		} else if len(r.Unfit) > 0 && r.random.IntN(85) == 0 {
			e = r.reject(r.update(e.id, 100, 0))
		}
		e.partition, e.time = r.random.Int32N(partitions), step
		if e.id%2 == 0 {
			e.partition, e.time = int32(e.id%partitions), r.random.Int64N(1000)
		}
		r.add(e)
	}
	shuffled := slices.Concat(r.events, r.events[:r.Steps/4])
	r.random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	var nodes [partitions][]sinks.Writer
	for n := range nodes {
		sink := r.rereading()
		loads := r.loads(shuffled[n*len(shuffled)/partitions:(n+1)*len(shuffled)/partitions], r.Load)
		if sink.Traits().Ordered {
			loads = r.loads(r.where(func(e event) bool { return int(e.partition) == n }), r.Load)
			loads = append(loads, loads[0])
		}
		for _, load := range loads {
			nodes[n] = append(nodes[n], r.writer(sink.Begin, load))
		}
	}
	var running sync.WaitGroup
	for _, writers := range nodes {
		running.Go(func() { r.compete(writers) })
	}
	running.Wait()
	r.expect("after all loads", r.events)
}

// compete commits writers while other nodes change the table.
func (r *run) compete(writers []sinks.Writer) {
	for _, w := range writers {
		_, err := w.Commit(r.t.Context(), r.report)
		for tries := 0; err != nil && sinks.KindOf(err) == sinks.Retry && tries < 100; tries++ {
			_, err = w.Commit(r.t.Context(), r.report)
		}
		if err != nil {
			r.t.Errorf("commit: %v", err)
		}
	}
}

// ChangedKeys carries unchanged values through chains of changed keys and rejected updates, across three partitions
// that are far apart. Each row ends with an update that needs all its values. The table is then rebuilt.
func ChangedKeys(t *testing.T, f Fixture, size Size) {
	r := start(t, f, size)
	steps, exists := int64(r.Steps), map[int64]bool{}
	emit := func(e event, time int64) {
		e.partition, e.time = int32(e.id%partitions), time
		exists[e.id] = e.op != remove
		r.add(e)
	}
	for step := range steps {
		id, to, unchanged := r.key(), r.key(), 0
		if exists[id] {
			unchanged = 75
		}
		e := r.update(id, unchanged, 0)
		if r.chance(20) {
			e = r.reject(e)
		}
		if r.chance(10) {
			e = event{op: remove, id: id}
		} else if exists[id] && !exists[to] && r.chance(45) {
			deleted := event{op: remove, id: id, other: to}
			emit(deleted, step)
			emit(deleted, step) // its tombstone
			e.id, e.other = to, id
		}
		emit(e, step)
	}
	for _, id := range slices.Sorted(maps.Keys(exists)) {
		if exists[id] {
			emit(r.update(id, 100, 0), steps)
		}
	}
	lags := [partitions]int64{r.random.Int64N(steps), 0, 2 * steps}
	arrivals := slices.SortedStableFunc(slices.Values(r.events), func(a, b event) int {
		return cmp.Compare(a.time+lags[a.partition], b.time+lags[b.partition])
	})
	sink := r.rereading()
	for _, load := range r.loads(arrivals, r.Load) {
		r.write(sink, load)
	}
	r.expect("after all loads", r.events)
	if r.BeforeRebuild != nil {
		r.BeforeRebuild()
	}
	for _, load := range r.loads(arrivals, 200) {
		r.rewrite(sink, load)
	}
	r.expect("after a rebuild", r.events)
}

// RecordsWithoutRows takes unchanged values from records that were rejected or, for a sinks.Rereader, filtered out.
// The table is then rebuilt without the filter. With an even seed, keys change and timestamps repeat. With an odd one,
// keys move between partitions.
func RecordsWithoutRows(t *testing.T, f Fixture, size Size) {
	r := start(t, f, size)
	sink := r.rereading()
	r.addRowless(r.Seed%2 == 0, ability.Of(sink).Rereader != nil)
	r.interleave(sink, r.write)
	r.expect("after all loads", r.events)
	for i := range r.events {
		if r.events[i].op == filtered {
			r.events[i].op = update
		}
	}
	if r.BeforeRebuild != nil {
		r.BeforeRebuild()
	}
	r.interleave(sink, r.rewrite)
	r.expect("after a rebuild", r.events)
}

// addRowless makes the history of RecordsWithoutRows.
func (r *run) addRowless(changesKeys, filters bool) {
	exists, now := map[int64]bool{}, int64(0)
	emit := func(e event) {
		if fate := r.random.IntN(4); e.op == update && fate == 0 {
			e = r.reject(e)
		} else if e.op == update && fate == 1 && filters {
			e.op = filtered
		}
		if !changesKeys || e.op == remove || r.chance(50) {
			now++
		}
		e.partition, e.time = r.random.Int32N(2), now
		if changesKeys {
			e.partition = int32(e.id % 2)
		}
		exists[e.id] = e.op != remove
		r.add(e)
	}
	for range r.Steps {
		switch id, to := r.key(), r.key(); {
		case !exists[id]:
			emit(r.update(id, 0, 0))
		case r.chance(12):
			emit(event{op: remove, id: id})
		case changesKeys && !exists[to] && r.chance(45):
			emit(event{op: remove, id: id, other: to})
			created := r.update(to, 100, 0)
			created.other = id
			emit(created)
		default:
			emit(r.update(id, []int{0, 50, 100, 100}[r.random.IntN(4)], 0))
		}
	}
}

// interleave delivers the history in loads of one partition each. The partitions take turns at random.
func (r *run) interleave(sink sinks.Sink, deliver func(sinks.Sink, []event)) {
	var left [2][][]event
	for p := range left {
		left[p] = r.loads(r.where(func(e event) bool { return int(e.partition) == p }), r.Load)
	}
	for len(left[0])+len(left[1]) > 0 {
		p := r.random.IntN(2)
		if len(left[p]) == 0 {
			continue
		}
		deliver(sink, left[p][0])
		left[p] = left[p][1:]
		if r.chance(25) && r.Compact != nil {
			r.Compact(sink)
		}
	}
}
