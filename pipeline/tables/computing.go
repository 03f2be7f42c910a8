package tables

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// longRun is how long a table may compute one slice before the status reports it.
const longRun = 5 * time.Second

// Computing describes records that a table has been computing for long.
type Computing struct {
	Table     string  `json:"table"`
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Offset    int64   `json:"offset"`
	Last      int64   `json:"last_offset"` // after Offset while a function is called for several records
	For       float64 `json:"for_s"`
}

func (c *Computing) String() string {
	offsets := fmt.Sprint("offset ", c.Offset)
	if c.Last > c.Offset {
		offsets = fmt.Sprintf("offsets %d to %d", c.Offset, c.Last)
	}
	return fmt.Sprintf("table %s is still computing %s of %s/%d", c.Table, offsets, c.Topic, c.Partition)
}

// longer returns the one that began first. Either may be nil.
func longer(a, b *Computing) *Computing {
	if a == nil || b != nil && b.For > a.For {
		return b
	}
	return a
}

// running is one evaluation of a table.
type running struct {
	table     string
	tap       *Tap // nil if the result is shared, so that other sinks below the table wait for it too
	partition record.Partition
	records   []record.Record
	position  func() (first, last int) // in records
	since     time.Time
}

// runs lists the evaluations that are under way. It is safe for concurrent use.
type runs struct {
	mu  sync.Mutex
	all []*running
}

// begin lists an evaluation until end is called.
func (r *runs) begin(run *running) (end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, run)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.all = slices.DeleteFunc(r.all, func(other *running) bool { return other == run })
	}
}

// longest returns the oldest evaluation that matches, or nil unless it has lasted for longRun.
func (r *runs) longest(matches func(*running) bool) *Computing {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.all, matches)
	if i < 0 || time.Since(r.all[i].since) < longRun || len(r.all[i].records) == 0 {
		return nil
	}
	run := r.all[i]
	first, last := run.position()
	end := len(run.records) - 1 // until the run has begun, the position is that of the previous one
	return &Computing{Table: run.table, Topic: run.partition.Topic, Partition: run.partition.Number,
		Offset: run.records[min(first, end)].Offset, Last: run.records[min(last, end)].Offset, For: time.Since(run.since).Round(time.Millisecond).Seconds()}
}

// Computing returns the records that have been holding up the tap's sink for long, or nil. t may be nil.
func (t *Tap) Computing() *Computing {
	if !t.Derives() {
		return nil
	}
	return t.graph.runs.longest(func(r *running) bool {
		return r.tap == t || r.tap == nil && slices.ContainsFunc(t.plan.nodes, func(n node) bool { return n.Name == r.table })
	})
}
