// Package follow makes the replicas of a running stream follow the definitions of its source's tables.
//
// The lane of a replica holds the records of a topic at its migration.Gate until the topic's table has the current
// definition. This package polls the definitions, extends, alters or replaces the table, and then opens the gate. The
// owner of a table's partition does that, and is then the only node that writes the table.
package follow

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// Options has the dependencies that the replicas of a stream share.
type Options struct {
	Catalog  *tabledef.Catalog // nil if the source stores no definitions; no lane has a gate then
	Config   *apply.Config     // runs the migrations
	Bucket   objstore.Bucket   // raw's
	Leases   *lease.Client     // for the lease of tasks, which a migration must hold
	SpoolDir string
	Once     bool // the stream is a single load
	Log      *slog.Logger
}

// Replicas has a follower for each replica of a stream. After the last call of Add, it is safe for concurrent use.
type Replicas struct {
	opt       Options
	followers []*follower
	replacing atomic.Pointer[replacedTable] // one at a time
	working   atomic.Int64                  // migrations that are running

	altering guard.LongLock
	leased   bool // the replacement has the lease of tasks, which alterations then share; guarded by altering
}

type replacedTable struct{ sink, table string }

// New returns a Replicas without sinks. It does no I/O.
func New(opt Options) *Replicas { return &Replicas{opt: opt} }

// Add makes the sink of a lane follow the definitions. opt must be the lane's options. A lane without a gate is ignored.
func (r *Replicas) Add(l *lane.Lane, opt lane.Options) {
	if opt.Gate != nil {
		r.followers = append(r.followers, &follower{replicas: r, lane: l, opt: opt,
			followed: map[string]*tabledef.Table{}, attempts: map[string]attempt{}})
	}
}

// Has reports whether the sink of a lane follows the definitions.
func (r *Replicas) Has(l *lane.Lane) bool {
	return slices.ContainsFunc(r.followers, func(f *follower) bool { return f.lane == l })
}

// Rewritten returns the number of rows that replacements have written to a lane's sink.
func (r *Replicas) Rewritten(l *lane.Lane) int64 {
	for _, f := range r.followers {
		if f.lane == l {
			return f.rewritten.Load()
		}
	}
	return 0
}

// pollInterval is the pause between two rounds of a follower.
const pollInterval = 200 * time.Millisecond

// Run follows the definitions until ctx ends.
func (r *Replicas) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, f := range r.followers {
		guard.Go(ctx, &running, func() {
			for retry.Sleep(ctx, pollInterval) == nil {
				f.round(ctx, &running)
			}
		})
	}
}

// Current reports whether the tables of all partitions that the lanes own have their latest known definitions.
func (r *Replicas) Current() bool {
	for _, f := range r.followers {
		for _, owned := range f.lane.Partitions() {
			if !f.hasFollowed(r.opt.Catalog.Of(owned.Topic)) {
				return false
			}
		}
	}
	return true
}

// Migrating reports whether a migration is running. The retry of a failed migration does not count.
func (r *Replicas) Migrating() bool { return r.working.Load() > 0 }
