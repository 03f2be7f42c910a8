package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks"
)

// holdCommits makes each commit wait until release is called, or until it is canceled. held returns once one is waiting,
// and nothing else moves.
func (s *site) holdCommits() (held, release func()) {
	waiting, released := make(chan struct{}, 1), make(chan struct{})
	s.table.Fault(func(ctx context.Context, op string) error {
		if op != "commit" {
			return nil
		}
		select {
		case waiting <- struct{}{}:
		default:
		}
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return func() { <-waiting; synctest.Wait() }, func() { close(released) }
}

// While one window is committed, the next is in a load and up to three are read. All others are left to other nodes.
func TestLaterWindowsAreInFlightDuringACommit(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			s.writeWhileAway(600, orders)
			time.Sleep(time.Minute) // so that the first search finds all windows
			held, release := s.holdCommits()
			loads := s.table.Calls("begin")
			a := s.start(options{node: "a", reader: true, lane: loadPerWindow})
			held()
			if leases, loads := s.leases.live(), s.table.Calls("begin")-loads; leases < 4 || leases > 5 || loads != 2 {
				t.Errorf("files %v: %d windows are leased and %d loads are begun, want 4 or 5, and 2", files, leases, loads)
			}
			release()
			time.Sleep(time.Minute)
			s.complete(orders, 600)
			s.end(a)
		})
	}
}

func TestWindowsOfATopicShareACommit(t *testing.T) {
	onSite(t, false, func(s *site) {
		other := record.Partition{Cluster: "c", Topic: orders.Topic, Number: 1}
		s.writeWhileAway(300, orders, other)
		time.Sleep(time.Minute)
		commits := s.table.Calls("commit")
		a := s.start(options{node: "a", reader: true, surveyed: true})
		time.Sleep(time.Minute)
		s.complete(orders, 300)
		s.complete(other, 300)
		if done, commits := a.metrics()["done"], s.table.Calls("commit")-commits; done != 12 || commits != 1 {
			t.Errorf("%v windows were written in %d commits, want 12 in 1", done, commits)
		}
		s.end(a)
	})
}

// One of the windows in a shared commit loses its lease. The commit is canceled, and the others are written without it.
func TestLostLeaseCostsOnlyItsOwnWindow(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(200, orders)
		time.Sleep(time.Minute)
		held, release := s.holdCommits()
		a := s.start(options{node: "a", reader: true})
		held()
		other, name := s.leases.client("b"), fmt.Sprintf("window/recovery/s/t/%s/%020d", orders.Path(), 50)
		info, err := other.Observe(s.Context(), name)
		if err != nil || !info.Held || s.leases.live() != 4 {
			t.Fatalf("the lease is %+v among %d: %v", info, s.leases.live(), err)
		}
		if err := other.Revoke(s.Context(), name, info.Token); err != nil {
			t.Fatal(err)
		}
		taken, ok, err := other.Try(s.Context(), name, time.Minute)
		if !ok {
			t.Fatalf("the revoked lease is not free: %v", err)
		}
		held() // the commit that follows the next renewal
		release()
		time.Sleep(time.Second)
		s.rows(orders, rowsIn(200)-(rowsIn(100)-rowsIn(50)))
		if m := a.metrics(); m["lost"] != 1 || m["done"] != 3 || m["failed"] > 0 || a.agent.Backlog().LastError != "" {
			t.Errorf("%v, %+v", m, a.agent.Backlog())
		}
		if err := taken.Release(s.Context()); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		s.complete(orders, 200)
		s.end(a)
	})
}

// The owner keeps its first partition. The agent has all windows of the two others in one commit.
func TestOrderedSinkHasOneLeaseForEachPartitionInFlight(t *testing.T) {
	onSite(t, false, func(s *site) {
		var partitions []record.Partition
		for n := range int32(3) {
			partitions = append(partitions, record.Partition{Cluster: "c", Topic: "orders", Number: n})
		}
		s.writeWhileAway(200, partitions...)
		time.Sleep(time.Minute)
		held, release := s.holdCommits()
		asked := s.leases.asked()
		a := s.start(options{node: "a", reader: true, surveyed: true, lane: lane.Options{Roll: sinks.Roll{Age: time.Minute}},
			agent: recovery.Options{Owners: func() map[record.Partition]string { return nil }}})
		held()
		live, asked, working := s.leases.live(), s.leases.asked()-asked, a.agent.Backlog().Working
		if live != 2 || asked != 2 || !strings.HasSuffix(working, " and 7 more") {
			t.Errorf("%d leases are held after %d attempts, for %q; want 2 for 8 windows", live, asked, working)
		}
		release()
		s.rows(partitions[0], 0)
		s.complete(partitions[1], 200)
		s.complete(partitions[2], 200)
		if live := s.leases.live(); live > 0 {
			t.Errorf("%d leases are left", live)
		}
		s.end(a)
	})
}

func TestEveryAgentBeginsWithTheEarliestWindow(t *testing.T) {
	for _, node := range []string{"a", "b", "c"} {
		onSite(t, false, func(s *site) {
			s.writeWhileAway(600, orders)
			time.Sleep(time.Minute)
			var commits atomic.Int32
			s.table.Fault(func(ctx context.Context, op string) error {
				if op == "commit" && commits.Add(1) > 1 {
					return errors.New("only the first commit succeeds")
				}
				return nil
			})
			a := s.start(options{node: node, reader: true, lane: loadPerWindow})
			time.Sleep(time.Minute)
			if covered, _ := a.agent.Coverage(orders); covered.Len() != 50 || !covered.Covers(record.Span{To: 50}) {
				t.Errorf("node %s has first written the offsets %v", node, covered)
			}
			s.table.Fault(nil)
			s.end(a)
		})
	}
}
