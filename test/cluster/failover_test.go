//go:build linux && e2e

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
)

// With a session of half an hour, only the cluster's verdict can move partitions in time. The first
// two verdicts are wrong, and the nodes must return without losing or doubling a record.
func TestPartitionsFollowTheVerdict_Long(t *testing.T) {
	t.Parallel()
	const bound = 2 * time.Minute
	stream := fleet.NewStream(t, suite, 6)
	stream.Config.Source.Kafka.Session = "30m"
	o := fleet.Options{Program: suite.Program, Nodes: 3}
	stream.Attach(&o)
	f := fleet.New(t, o)
	f.Form()
	stream.Assigned(f, bound)
	stream.Produce(50)
	stream.CatchUp(bound)
	removals := func(of *fleet.Node) (n int) {
		for _, node := range f.Nodes {
			for line := range strings.Lines(node.Log()) {
				if strings.Contains(line, "removed node "+of.Name+" from the consumer group") {
					n++
				}
			}
		}
		return n
	}
	awaitRemoval := func(of *fleet.Node, before int) {
		t.Helper()
		harness.Await(t, "the removal of "+of.Name, bound, func() (string, bool) { return "", removals(of) > before })
	}

	suspended, muted := follower(f, f.Leader(bound))
	before := removals(suspended)
	whileAllCommit(t, stream, suspended.Pause)
	awaitRemoval(suspended, before)
	harness.Await(t, "the end of its transaction", bound, func() (string, bool) {
		return "", strings.Contains(muted.Log()+f.Node(others(f, suspended, muted)[0]).Log(), "ended the open transactions of a failed node")
	})
	stream.CatchUp(bound)
	suspended.Continue()
	f.Rest(bound, 1, 2, 3)
	stream.Assigned(f, bound)
	stream.CatchUp(bound)

	// This node hears its peers and reaches all servers, but its peers do not hear it.
	before = removals(muted)
	for _, peer := range others(f, muted) {
		f.Lab.Cut(muted.Number, peer)
	}
	awaitRemoval(muted, before)
	for range 5 {
		stream.CatchUp(bound)
		stream.Assigned(f, bound)
	}
	if n := removals(muted) - before; n > 2 {
		t.Errorf("%s was removed %d times, want at most once by each peer", muted.Name, n)
	}
	f.Lab.Heal()

	leader := f.Rest(bound, 1, 2, 3)
	before = removals(leader)
	leader.Kill()
	awaitRemoval(leader, before)
	stream.Assigned(f, bound)
	stream.CatchUp(bound)
	stream.Verify(f)
}

// whileAllCommit calls do while each of three nodes has a transaction open.
func whileAllCommit(t *testing.T, stream *fleet.Stream, do func()) {
	t.Helper()
	db, err := pgx.Connect(t.Context(), stream.DSN)
	harness.Must(t, err)
	defer db.Close(t.Context())
	_, err = db.Exec(t.Context(), "BEGIN; LOCK TABLE "+fleet.Table+" IN SHARE MODE")
	harness.Must(t, err)
	harness.Await(t, "three commits to wait for the table", time.Minute, func() (string, bool) {
		var n int
		harness.Must(t, db.QueryRow(t.Context(), `SELECT count(DISTINCT objid) FROM pg_locks WHERE locktype = 'advisory'
			AND pg_backend_pid() = ANY(pg_blocking_pids(pid))`).Scan(&n))
		return fmt.Sprint(n), n == 3
	})
	do()
}

// The table and its coverage go back, as in a failover of the database, while no node has traffic.
func TestIdleNodesRewriteLostRows_Long(t *testing.T) {
	t.Parallel()
	const bound = 3 * time.Minute
	stream := fleet.NewStream(t, suite, 6)
	o := fleet.Options{Program: suite.Program, Nodes: 3}
	stream.Attach(&o)
	f := fleet.New(t, o)
	f.Form()
	stream.Assigned(f, bound)
	stream.Produce(50)
	harness.Await(t, "300 records", bound, func() (string, bool) { return "", stream.Producer.Count() >= 300 })
	stream.Producer.End()
	stream.CatchUp(bound)
	db, err := pgx.Connect(t.Context(), stream.DSN)
	harness.Must(t, err)
	defer db.Close(t.Context())
	covered := func() (string, bool) {
		var n int64
		harness.Must(t, db.QueryRow(t.Context(), "SELECT coalesce(sum(upper(s) - lower(s)), 0)::bigint FROM _twg_coverage, unnest(spans) s").Scan(&n))
		return fmt.Sprint(n), n == stream.Producer.Count()
	}
	harness.Await(t, "the table to cover all records", bound, covered)
	_, err = db.Exec(t.Context(), "DELETE FROM "+fleet.Table+"; UPDATE _twg_coverage SET spans = '{}'")
	harness.Must(t, err)
	lost := time.Now()
	harness.Await(t, "the rows to be rewritten", bound, covered)
	t.Logf("the rows were back after %v", time.Since(lost).Round(time.Second))
	stream.Verify(f)
}
