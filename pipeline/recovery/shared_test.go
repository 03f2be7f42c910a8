package recovery_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// writeWhileAway lets one process store [0, next) of each partition while its sink is down, and
// stops it.
func (s *site) writeWhileAway(next int64, partitions ...record.Partition) {
	s.Helper()
	s.table.Fault(on("commit", away))
	p := s.start(options{node: "writer", watch: true})
	for _, q := range partitions {
		e := s.assign(q)
		for o := int64(0); o < next; o += 20 {
			s.src.Poll(q, e, o, min(o+20, next))
			time.Sleep(200 * time.Millisecond)
		}
	}
	s.end(p)
	s.table.Fault(nil)
	s.src = pipetest.NewScript()
}

// loadPerWindow makes one window, which has 42 or 43 rows, fill a load.
var loadPerWindow = lane.Options{Roll: sinks.Roll{Rows: 42, Age: 2 * time.Second}}

// Any node recovers any partition, including those that are no longer read. Three nodes share the
// work, each window is read once, and nodes without a source do as well as one with a source.
func TestSharedAgentsShareTheWork(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			s.writeWhileAway(600, orders, bills)
			s.table.Fault(func(ctx context.Context, op string) error {
				if op == "commit" {
					return pause(ctx, 6*time.Second) // so that work is left when the last agent begins to search
				}
				return nil
			})
			loads := s.table.Calls("begin")
			var fleet []*process
			for _, node := range []string{"a", "b", "c"} {
				fleet = append(fleet, s.start(options{node: node, reader: true, lane: loadPerWindow}))
			}
			time.Sleep(3 * time.Minute)
			s.complete(orders, 600)
			s.complete(bills, 600)
			windows := 24
			if files {
				windows = len(s.table.Names(orders)) + len(s.table.Names(bills))
			}
			if n := s.table.Calls("begin") - loads; n != windows {
				t.Errorf("files %v: %d windows were carried in %d loads", files, windows, n)
			}
			for _, p := range fleet {
				m := p.metrics()
				if m["done"] < 3 || m["failed"]+m["stale"]+m["lost"] > 0 {
					t.Errorf("files %v: %s did %v", files, p.claims.node, m)
				}
				s.end(p)
			}
			if n := s.leases.live(); n > 0 {
				t.Errorf("%d leases are left", n)
			}
		})
	}
}

// Invariant 27 across nodes: spans that a lane of another process may still write are left alone,
// also by nodes without a source.
func TestSharedAgentLeavesYoungAlone(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			writer := s.start(options{node: "writer", watch: true, lane: lane.Options{Roll: sinks.Roll{Age: 8 * time.Second}}})
			other := s.start(options{node: "other", reader: true})
			e := s.assign(orders)
			time.Sleep(time.Minute)
			for o := int64(0); o < 3000; o += 10 { // five minutes, as fast as the lane writes
				s.src.Poll(orders, e, o, o+10)
				time.Sleep(time.Second)
			}
			time.Sleep(10 * time.Second)
			s.complete(orders, 3000)
			if m := other.metrics(); m["done"]+m["covered"]+m["failed"] > 0 {
				t.Errorf("files %v: nothing was missing, and the other did %v", files, m)
			}
			s.table.Fault(on("commit", away))
			s.src.Poll(orders, e, 3000, 3010)
			time.Sleep(time.Second)
			stored := time.Now()
			s.end(writer)
			s.table.Fault(nil)
			for len(s.table.Rows(orders)) < rowsIn(3010) && time.Since(stored) < 5*time.Minute {
				time.Sleep(time.Second)
			}
			if took := time.Since(stored); took < 28*time.Second || took > 2*time.Minute {
				t.Errorf("files %v: the other filled the gap after %v; deadline and margin are 30 s", files, took)
			}
			s.complete(orders, 3010)
			s.end(other)
		})
	}
}

func rowsIn(next int64) (n int) {
	for o := range next {
		if pipetest.Present(o) {
			n++
		}
	}
	return n
}

// A leases a window and is paused, in the middle of its commit, for twice the
// time of the lease. B takes the window and completes it. A continues. Its completion is refused
// and counted, and every row exists once.
func TestPausedAgentIsHarmless(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			s.writeWhileAway(50, orders)
			let, stopped := make(chan struct{}), make(chan struct{})
			var met atomic.Bool
			s.table.Fault(func(_ context.Context, op string) error {
				if op == "commit" && !met.Swap(true) {
					close(stopped)
					<-let
				}
				return nil
			})
			a := s.start(options{node: "a", reader: true})
			<-stopped
			a.claims.pause(true)
			b := s.start(options{node: "b", reader: true})
			time.Sleep(2 * ttl)
			for range 30 {
				time.Sleep(time.Second)
			}
			if m := b.metrics(); m["done"] != 1 {
				t.Errorf("files %v: b did %v", files, m)
			}
			s.complete(orders, 50)
			close(let)
			a.claims.pause(false)
			synctest.Wait()
			if m := a.metrics(); m["stale"] != 1 || m["done"]+m["failed"] > 0 {
				t.Errorf("files %v: a did %v", files, m)
			}
			time.Sleep(time.Minute)
			s.complete(orders, 50)
			if names := s.table.Names(orders); files && len(names) != 1 {
				t.Errorf("files %v", names)
			}
			s.end(a)
			s.end(b)
		})
	}
}

// An agent that loses its lease stops in the middle and leaves the window, without an error.
// Another fills it.
func TestLostClaimIsLeft(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(50, orders)
		var fast atomic.Bool
		s.table.Fault(func(ctx context.Context, op string) error {
			if op == "commit" && !fast.Load() {
				return pause(ctx, time.Hour)
			}
			return nil
		})
		a := s.start(options{node: "a", reader: true})
		for s.leases.live() == 0 {
			time.Sleep(time.Second)
		}
		s.leases.lose()
		time.Sleep(ttl)
		if m := a.metrics(); m["lost"] != 1 || m["failed"] > 0 || a.lane.Status().State != "live" || a.agent.Backlog().LastError != "" {
			t.Errorf("%v, %+v, %+v", m, a.lane.Status(), a.agent.Backlog())
		}
		fast.Store(true)
		s.leases.lose()
		time.Sleep(2 * time.Minute)
		s.complete(orders, 50)
		s.end(a)
	})
}

// An agent dies while it holds a lease. Another waits until the lease expires, and fills the
// window.
func TestDeadAgentIsReplaced(t *testing.T) {
	onSite(t, true, func(s *site) {
		s.writeWhileAway(200, orders)
		s.table.Fault(func(ctx context.Context, op string) error {
			if op == "commit" {
				return pause(ctx, time.Hour)
			}
			return nil
		})
		a := s.start(options{node: "a", reader: true})
		for s.leases.live() == 0 {
			time.Sleep(time.Second)
		}
		a.claims.kill()
		s.end(a)
		s.table.Fault(nil)
		b := s.start(options{node: "b", reader: true})
		time.Sleep(2 * time.Minute)
		s.complete(orders, 200)
		s.end(b)
	})
}

// If no lease can be acquired, recovery retries at growing intervals and reports the reason. The
// backlog is still known.
func TestWithoutClaimsRecoveryWaits(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(200, orders)
		s.leases.away(true)
		a := s.start(options{node: "a", reader: true})
		time.Sleep(time.Hour)
		if n := s.leases.asked(); n < 100 || n > 260 {
			t.Errorf("%d claims were tried in an hour", n)
		}
		if b := a.agent.Backlog(); b.Windows != 4 || b.Records != 200 || !strings.Contains(b.LastError, "no leader") {
			t.Errorf("%+v", b)
		}
		s.leases.away(false)
		time.Sleep(time.Minute)
		s.complete(orders, 200)
		s.end(a)
	})
}

// One node reports the backlog of all partitions. When another is elected, the series of the first
// one disappear.
func TestOneSpeaksForAll(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(200, orders, bills)
		s.table.Fault(on("commit", away))
		a := s.start(options{node: "a", reader: true, watch: true})
		b := s.start(options{node: "b", reader: true, watch: true})
		resign := s.speak(a)
		time.Sleep(2 * time.Minute)
		shown := a.metrics()
		size := 0
		for _, k := range s.bucket.Keys() {
			if h, err := avrofile.ParseHeader(s.bucket.Get(k)); err == nil {
				size += len(s.bucket.Get(k)) - int(h.Size)
			}
		}
		if shown["windows"] != 8 || shown["records"] != 400 || shown["oldest_seconds"] < 120 {
			t.Errorf("a shows %v", shown)
		}
		if got := int(shown["bytes"]); got < size*8/10 || got > size*12/10 {
			t.Errorf("%d bytes of %d", got, size)
		}
		if m := b.metrics(); len(m) > 0 {
			t.Errorf("b shows %v", m)
		}
		resign()
		if m := a.metrics(); len(m) > 0 {
			t.Errorf("a still shows %v", m)
		}
		resign = s.speak(b)
		if m := b.metrics(); m["windows"] != 8 || m["records"] != 400 {
			t.Errorf("b shows %v", m)
		}
		s.table.Fault(nil)
		c := s.start(options{node: "c", reader: true})
		time.Sleep(2 * time.Minute)
		if m := b.metrics(); m["windows"] != 0 || m["records"] != 0 || m["bytes"] != 0 || m["oldest_seconds"] != 0 || len(m) != 4 {
			t.Errorf("nothing is behind, and b shows %v", m)
		}
		resign()
		for _, p := range []*process{a, b, c} {
			s.end(p)
		}
	})
}

// If a sink never answers, the backlog is still known from what is noted of its coverage.
func TestBacklogOfASinkThatIsAway(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{node: "writer"})
		resign := s.speak(p)
		e := s.assign(orders)
		for o := int64(0); o < 200; o += 20 {
			s.src.Poll(orders, e, o, o+20)
			time.Sleep(time.Second)
		}
		time.Sleep(2 * time.Minute)
		s.table.Fault(func(context.Context, string) error { return away })
		for o := int64(200); o < 300; o += 20 {
			s.src.Poll(orders, e, o, o+20)
			time.Sleep(time.Second)
		}
		resign()
		s.end(p)
		s.src = pipetest.NewScript()
		q := s.start(options{node: "q", reader: true})
		resign = s.speak(q)
		time.Sleep(time.Minute)
		if m := q.metrics(); m["windows"] != 2 || m["records"] != 100 {
			t.Errorf("shown is %v", m)
		}
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		s.complete(orders, 300)
		resign()
		s.end(q)
	})
}

// What is noted of coverage never hides a gap from a sink that has answered: a table that was emptied is
// filled again after a restart.
func TestNotesHideNothing(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{node: "writer"})
		resign := s.speak(p)
		e := s.assign(orders)
		for o := int64(0); o < 200; o += 20 {
			s.src.Poll(orders, e, o, o+20)
			time.Sleep(time.Second)
		}
		time.Sleep(2 * time.Minute)
		resign()
		s.end(p)
		if set, err := p.store.NotedCoverage(s.Context(), orders, "t"); err != nil || set.String() != "[0, 200)" {
			t.Fatalf("%v, %v", set, err)
		}
		s.table, s.src = pipetest.NewTable(false), pipetest.NewScript()
		q := s.start(options{node: "q", reader: true})
		time.Sleep(2 * time.Minute)
		s.complete(orders, 200)
		s.end(q)
	})
}

// If nothing is missing, there are few requests, to a table one a minute for each node and partition,
// to a file sink none, and to raw only those that find new segments.
func TestSharedSteadyStateAsksLittle(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			p := s.start(options{node: "writer"})
			q := s.start(options{node: "q", reader: true})
			resign := s.speak(p)
			e := s.assign(orders)
			s.src.Poll(orders, e, 0, 100)
			time.Sleep(20 * time.Minute)
			f := func(what string, most map[string]int, during func()) {
				t.Helper()
				before := map[string]int{}
				for op := range most {
					before[op] = s.bucket.Calls(op)
				}
				asked := s.table.Calls("coverage")
				during()
				for op, n := range most {
					if got := s.bucket.Calls(op) - before[op]; got > n {
						t.Errorf("files %v, %s: %d calls of %s in an hour, want at most %d", files, what, got, op, n)
					}
				}
				if n := s.table.Calls("coverage") - asked; n > 2*60 || files && n > 0 {
					t.Errorf("files %v, %s: the sink was asked %d times", files, what, n)
				}
			}
			f("idle", map[string]int{"create": 0, "read": 130, "list": 330, "dirs": 0}, func() { time.Sleep(time.Hour) })
			f("busy", map[string]int{"list": 3000, "read": 3000}, func() {
				for o := int64(100); o < 3700; o += 10 {
					s.src.Poll(orders, e, o, o+10)
					time.Sleep(10 * time.Second)
				}
			})
			s.complete(orders, 3700)
			resign()
			s.end(q)
			s.end(p)
		})
	}
}

// A new chain, one that grows, and one that is assigned.
func TestSurveyFollows(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{node: "writer", watch: true})
		q := s.start(options{node: "q", reader: true, watch: true})
		f := func(of *process, want string) {
			t.Helper()
			var got []string
			for id, e := range of.survey.Extents(s.Context()) {
				got = append(got, fmt.Sprintf("%s %v", id.Topic, e))
			}
			slices.Sort(got)
			if strings.Join(got, " ") != want {
				t.Errorf("%v, want %s", got, want)
			}
		}
		f(q, "")
		e := s.assign(orders)
		s.src.Poll(orders, e, 0, 30)
		time.Sleep(40 * time.Second)
		f(p, "orders [0, 30)")
		f(q, "orders [0, 30)")
		s.src.Poll(orders, e, 30, 70)
		time.Sleep(40 * time.Second)
		f(q, "orders [0, 70)")
		<-s.src.Revoke(false, orders)
		time.Sleep(40 * time.Second)
		f(p, "orders [0, 70)")
		s.end(q)
		s.end(p)
	})
}

// A forced replay writes rows that coverage includes, and waits if another process has leased the
// window.
func TestForceOverClaims(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{node: "writer"})
		e := s.assign(orders)
		s.src.Poll(orders, e, 0, 50)
		time.Sleep(time.Minute)
		held, ok, err := s.leases.client("other").Try(s.Context(), "window/recovery/s/t/"+orders.Path()+"/"+objstore.NumberName(0), time.Hour)
		if err != nil || !ok {
			t.Fatal(ok, err)
		}
		begun, done := s.table.Calls("begin"), make(chan error, 1)
		go func() { done <- p.agent.Force(s.Context(), orders, sp(0, 50), func(int, int) {}) }()
		time.Sleep(30 * time.Second)
		if n := s.table.Calls("begin") - begun; n > 0 {
			t.Errorf("%d loads while another has the window", n)
		}
		held.Release(s.Context())
		if err := <-done; err != nil || s.table.Calls("begin")-begun != 1 {
			t.Errorf("%v, %d loads", err, s.table.Calls("begin")-begun)
		}
		s.complete(orders, 50)
		s.end(p)
	})
}

// A lane that is behind by more than its deadline goes on at the end of raw. All nodes fill what it
// has left, each window once.
func TestNodesHelpALaneFarBehind(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			p := s.start(options{node: "writer", lane: loadPerWindow})
			q := s.start(options{node: "q", reader: true, lane: loadPerWindow})
			e := s.assign(orders)
			time.Sleep(time.Minute)
			s.table.Fault(closed)
			for o := int64(0); o < 1200; o += 10 {
				s.src.Poll(orders, e, o, o+10)
				time.Sleep(time.Second)
			}
			s.table.Fault(func(ctx context.Context, op string) error {
				if op == "commit" {
					return pause(ctx, 4*time.Second)
				}
				return nil
			})
			time.Sleep(16 * time.Second) // until the lane tries again
			s.src.Poll(orders, e, 1200, 1210)
			time.Sleep(8 * time.Second)
			// The files that the lane has kept are committed first, after a delay that is random.
			for late := 0; files && late < 8 && s.table.Rows(orders)[1201] == 0; late++ {
				time.Sleep(time.Second)
			}
			// While files cannot be written, it lets go of those that are due, and keeps the youngest.
			if from, ok := p.lane.Filled(orders); !ok || from != 1200 && (!files || from < 900) {
				t.Errorf("files %v: the lane fills from %d, %v", files, from, ok)
			}
			if have := s.table.Rows(orders); have[1201] != 1 || len(have) > 900 {
				t.Errorf("files %v: new rows wait for old ones: %d rows, offset 1201 %d times", files, len(have), have[1201])
			}
			if st := p.lane.Status(); st.State != "behind" || st.Behind.Records == 0 {
				t.Errorf("files %v: %+v", files, st)
			}
			time.Sleep(2 * time.Minute)
			s.complete(orders, 1210)
			a, b := p.metrics(), q.metrics()
			// There are 24 windows; what the lane has let go adds one at each end at most. While files cannot be
			// written, the lane lets go of them every 20 s, and not at the end of a cell.
			most := 26.0
			if files {
				most += 6
			}
			if a["done"] < 4 || b["done"] < 4 || a["done"]+b["done"] > most {
				t.Errorf("files %v: the writer filled %v windows, the other %v", files, a["done"], b["done"])
			}
			if st := p.lane.Status(); st.State != "live" || st.Behind.Records != 0 {
				t.Errorf("files %v: %+v", files, st)
			}
			s.end(q)
			s.end(p)
		})
	}
}

// Without leases a lane fills everything by itself, also what it has left to recovery before.
func TestLaneTakesBackWithoutLeases(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{node: "writer"})
		e := s.assign(orders)
		time.Sleep(time.Minute)
		s.table.Fault(closed)
		for o := int64(0); o < 600; o += 10 {
			s.src.Poll(orders, e, o, o+10)
			time.Sleep(time.Second)
		}
		s.table.Fault(func(ctx context.Context, op string) error {
			if op == "commit" {
				return pause(ctx, 2*time.Second)
			}
			return nil
		})
		time.Sleep(16 * time.Second)
		if from, _ := p.lane.Filled(orders); from != 600 {
			t.Errorf("the lane fills from %d, though others would help", from)
		}
		s.leases.away(true)
		s.leases.lose()
		time.Sleep(time.Minute)
		s.complete(orders, 600)
		s.end(p)
	})
}

// Retention has gone on while the sink was not configured. The reserved file that raw now begins in
// gets what is left, and those in front of it are given up.
func TestReservedFileThatRawBeginsIn(t *testing.T) {
	for _, node := range []string{"", "a"} {
		onSite(t, true, func(s *site) {
			must := func(_ any, err error) {
				s.Helper()
				if err != nil {
					s.Fatal(err)
				}
			}
			store, err := raw.Open(s.Context(), raw.Options{Bucket: s.bucket, Stream: "s", Codec: "null", Fold: time.Minute})
			must(store, err)
			must(store.Begin(s.Context(), orders, func(context.Context) (int64, error) { return 0, nil }))
			for o := int64(0); o < 120; o += 60 {
				must(store.Append(s.Context(), orders, []*record.Batch{new(pipetest.Heap).Batch(orders, 0, o, o+60, 10)}))
				time.Sleep(2 * time.Minute)
			}
			must(nil, store.Fold(s.Context()))
			must(store.SetSinkState(s.Context(), orders, "t", 0, func(string) (string, bool) { return "0-100 0-100/50", true }))
			must(store.Drop(s.Context(), orders, 60))
			must(nil, store.Close())

			s.table.Fault(on("commit", away)) // the first attempt is let go
			p := s.start(options{node: node})
			defer s.end(p)
			s.assign(orders)
			time.Sleep(time.Minute)
			s.table.Fault(nil)
			time.Sleep(3 * time.Minute)
			s.rows(orders, rowsIn(120)-rowsIn(60))
			state, err := p.lane.Ranges().State(s.Context(), orders)
			if names := s.table.Names(orders); err != nil || len(state.Missing) > 0 || len(names) != 2 || names[0] != sp(50, 100) {
				s.Errorf("node %q: the files are %v, and %v are missing, %v", node, names, state.Missing, err)
			}
		})
	}
}
