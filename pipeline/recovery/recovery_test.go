package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks"
)

// A sink is down for an hour. Intake continues, the sink gets few requests, and soon after the
// outage it is complete.
func TestSinkCatchesUpAfterAnHourOfOutage(t *testing.T) {
	for _, files := range []bool{false, true} {
		t.Run(fmt.Sprintf("files %v", files), func(t *testing.T) {
			onSite(t, files, func(s *site) {
				p := s.start(options{lane: lane.Options{Queue: 50_000}})
				e := s.assign(orders)
				s.src.Poll(orders, e, 0, 10)
				time.Sleep(5 * time.Second)
				s.table.Fault(func(_ context.Context, op string) error {
					if op == "begin" || op == "add" {
						return nil
					}
					return away
				})
				before := s.table.Calls("commit")
				next := int64(10)
				for range 360 {
					s.src.Poll(orders, e, next, next+20)
					next += 20
					time.Sleep(10 * time.Second)
				}
				if committed := s.src.Committed(orders); committed[len(committed)-1] != next {
					t.Errorf("intake stands at %d of %d", committed[len(committed)-1], next)
				}
				if n := s.table.Calls("commit") - before; n > 800 {
					t.Errorf("%d commits were tried in an hour", n)
				}
				if st := p.lane.Status(); st.State != "waiting" || p.trail.len() != 0 || st.QueueBytes != 0 || st.Behind.Records != next-10 || st.Behind.Age < 59*time.Minute {
					t.Errorf("%+v", st)
				}
				s.table.Fault(nil)
				time.Sleep(time.Minute)
				s.complete(orders, next)
				if st := p.lane.Status(); st.State != "live" || st.Behind.Records != 0 {
					t.Errorf("%+v", st)
				}
				s.end(p)
			})
		})
	}
}

// Without traffic the lane tries to open the sink at growing intervals, and reads nothing.
func TestNoHotLoopWhileASinkIsAway(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{})
		e := s.assign(orders)
		time.Sleep(time.Second)
		s.table.Fault(closed)
		s.src.Poll(orders, e, 0, 200)
		time.Sleep(time.Minute)
		before, reads := s.table.Calls("open"), s.bucket.Calls("read")
		time.Sleep(time.Hour)
		if n := s.table.Calls("open") - before; n < 200 || n > 500 {
			t.Errorf("%d tries in an hour", n)
		}
		if n := s.bucket.Calls("read") - reads; n > 2000 {
			t.Errorf("%d reads in an hour", n)
		}
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		s.complete(orders, 200)
		if st := p.lane.Status(); st.State != "live" {
			t.Error(st)
		}
		s.end(p)
	})
}

// With a share of a quarter, recovery takes about four times as long.
func TestShareLeavesTimeToOthers(t *testing.T) {
	took := func(share float64) (took time.Duration) {
		onSite(t, false, func(s *site) {
			s.writeWhileAway(4000, orders)
			time.Sleep(time.Minute)                                  // so that the first search finds all windows
			s.table.Fault(func(_ context.Context, op string) error { // the sink works again, and is slow
				if op == "commit" {
					time.Sleep(time.Second)
				}
				return nil
			})
			p := s.start(options{node: "a", reader: true, surveyed: true, lane: loadPerWindow,
				agent: recovery.Options{Share: func() float64 { return share }}})
			for p.agent.Backlog().Windows == 0 {
				time.Sleep(100 * time.Millisecond)
			}
			begun := time.Now()
			for p.agent.Backlog().Windows > 0 && time.Since(begun) < time.Hour {
				time.Sleep(100 * time.Millisecond)
			}
			took = time.Since(begun)
			s.end(p)
		})
		return took
	}
	all, quarter := took(1), took(0.25)
	if quarter < 2*all || quarter > 6*all {
		t.Errorf("it takes %v with all of the time, and %v with a quarter", all, quarter)
	}
}

// An agent fills the windows that it knows even before it has found all partitions, and thus before it has a backlog.
func TestBacklogIsNotNegativeBeforeTheFirstWholeSearch(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(200, orders)
		time.Sleep(time.Minute)
		p := s.start(options{node: "a", reader: true, agent: recovery.Options{Whole: func() bool { return false }}})
		time.Sleep(time.Minute)
		s.complete(orders, 200)
		if b := p.agent.Backlog(); b.Windows != 0 || b.Records != 0 || b.Bytes != 0 {
			t.Errorf("the backlog is %+v", b)
		}
		s.end(p)
	})
}

// A sink that is added later gets the whole history.
func TestHistoryIsFilled(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			later := s.table
			s.table = pipetest.NewTable(files)
			p := s.start(options{})
			e := s.assign(orders)
			for o := int64(0); o < 500; o += 20 {
				s.src.Poll(orders, e, o, o+20)
				time.Sleep(time.Second)
			}
			s.end(p)
			s.table, s.src, s.sink = later, pipetest.NewScript(), "later"
			p = s.start(options{})
			e = s.assign(orders)
			s.src.Poll(orders, e, 500, 520)
			time.Sleep(time.Minute)
			s.complete(orders, 520)
			s.end(p)
		})
	}
}

// What an earlier owner has stored and not written is written at once by the next one.
func TestNextOwnerFillsAtOnce(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			p := s.start(options{})
			time.Sleep(time.Second)
			s.table.Fault(on("commit", away))
			e := s.assign(orders)
			s.src.Poll(orders, e, 0, 30)
			time.Sleep(500 * time.Millisecond)
			s.end(p)
			s.table.Fault(nil)
			s.src = pipetest.NewScript()
			p = s.start(options{})
			e = s.assign(orders)
			s.src.Poll(orders, e, 30, 40)
			time.Sleep(5 * time.Second)
			s.complete(orders, 40)
			s.end(p)
		})
	}
}

// A lane's file is delayed beyond the deadline, recovery writes it, then the lane's write
// arrives.
func TestLateUploadAfterRecoveryIsHarmless(t *testing.T) {
	onSite(t, true, func(s *site) {
		p := s.start(options{})
		e := s.assign(orders)
		time.Sleep(time.Second)
		let, first := make(chan struct{}), true
		s.table.Fault(func(_ context.Context, op string) error {
			if op == "commit" && first {
				first = false
				<-let // ignores its deadline
			}
			return nil
		})
		s.src.Poll(orders, e, 0, 30)
		time.Sleep(time.Minute)
		s.src = pipetest.NewScript()
		q := s.start(options{}) // the next owner
		e = s.assign(orders)
		s.src.Poll(orders, e, 30, 40)
		time.Sleep(time.Minute)
		s.complete(orders, 40)
		close(let)
		time.Sleep(time.Minute)
		s.complete(orders, 40)
		if n := len(s.table.Names(orders)); n != 2 {
			t.Errorf("%d files", n)
		}
		s.end(q)
		s.end(p)
	})
}

// A load that the sink did not take is read again in order, and becomes one file.
func TestRefusedRowsBecomeOneFile(t *testing.T) {
	onSite(t, true, func(s *site) {
		p := s.start(options{lane: lane.Options{Roll: sinks.Roll{Age: 10 * time.Second}, Deadline: time.Minute}})
		e := s.assign(orders)
		time.Sleep(time.Second)
		s.table.Fault(on("add", away))
		s.src.Poll(orders, e, 0, 120)
		time.Sleep(time.Second)
		s.table.Fault(nil)
		time.Sleep(20 * time.Second)
		if got := fmt.Sprint(s.table.Names(orders)); got != "[[0, 120)]" {
			t.Errorf("files %s", got)
		}
		s.complete(orders, 120)
		s.end(p)
	})
}

// A hole may extend across the start of an assignment. Its cells are still written.
func TestHoleAcrossTheBeginOfAnAssignment(t *testing.T) {
	onSite(t, true, func(s *site) {
		p := s.start(options{})
		time.Sleep(time.Second)
		s.table.Fault(on("add", away))
		e := s.assign(orders)
		s.src.Poll(orders, e, 0, 30)
		time.Sleep(500 * time.Millisecond)
		s.end(p)
		s.src = pipetest.NewScript()
		p = s.start(options{})
		e = s.assign(orders)
		s.src.Poll(orders, e, 30, 70)
		time.Sleep(time.Minute)
		s.table.Fault(nil)
		time.Sleep(2 * time.Minute)
		s.complete(orders, 70)
		s.end(p)
	})
}

// A file that an earlier owner has reserved and not written is written as it was reserved, even if it is
// larger than the queue, and the next owner goes on behind it.
func TestReservedFileOfAnEarlierOwner(t *testing.T) {
	onSite(t, true, func(s *site) {
		p := s.start(options{})
		e := s.assign(orders)
		time.Sleep(time.Second)
		s.table.Fault(on("commit", away))
		s.src.Poll(orders, e, 0, 300)
		time.Sleep(5 * time.Second) // its range is reserved, but the file does not exist
		s.end(p)
		s.src = pipetest.NewScript()
		s.table.Fault(nil)
		p = s.start(options{lane: lane.Options{Queue: 3000}})
		e = s.assign(orders)
		s.src.Poll(orders, e, 300, 310)
		time.Sleep(10 * time.Second)
		if got := fmt.Sprint(s.table.Names(orders)); got != "[[0, 300) [300, 310)]" {
			t.Errorf("files %s", got)
		}
		s.complete(orders, 310)
		s.end(p)
	})
}

// A span without rows is covered, and recovery does not return to it.
func TestSpanWithoutRowsIsNotRecoveredAgain(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			p := s.start(options{lane: lane.Options{MaxRecord: 10, Accepts: func(context.Context, string) (bool, error) { return true, nil }}})
			e := s.assign(orders)
			time.Sleep(time.Second)
			s.table.Fault(on("add", away))
			s.src.Poll(orders, e, 0, 120)
			time.Sleep(time.Second)
			s.table.Fault(nil)
			time.Sleep(time.Minute)
			gaps, ok := p.lane.Gaps(orders, sp(0, 120))
			if !ok || len(gaps) > 0 || p.trail.len() != 103 {
				t.Errorf("gaps %v, %d rejected", gaps, p.trail.len())
			}
			before := s.table.Calls("begin")
			time.Sleep(time.Hour)
			if n := s.table.Calls("begin") - before; n > 0 {
				t.Errorf("%d loads were begun for nothing", n)
			}
			s.end(p)
		})
	}
}

// Damage in one partition does not delay the others.
func TestDamageStaysWhereItIs(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(100, bills)
		for _, k := range s.bucket.Keys() {
			if h, err := avrofile.ParseHeader(s.bucket.Get(k)); err == nil && strings.HasPrefix(k, "s/logs/") && h.Size < int64(len(s.bucket.Get(k))) {
				body := s.bucket.Get(k)
				body[len(body)-20] ^= 1 // in the last entry
				s.bucket.Put(k, body)
			}
		}
		s.writeWhileAway(100, orders)
		p := s.start(options{lane: lane.Options{Queue: 1}})
		s.assign(bills)
		s.assign(orders)
		time.Sleep(2 * time.Minute)
		s.rows(bills, 0)
		s.complete(orders, 100)
		if st := p.lane.Status(); !strings.Contains(st.Reason, "bills") || st.State != "behind" || st.Behind.Records != 100 {
			t.Errorf("%+v", st)
		}
		s.end(p)
	})
}

// What a lane reads from raw is bounded like what it takes from memory.
func TestMemoryOfAReaderIsBounded(t *testing.T) {
	onSite(t, false, func(s *site) {
		p := s.start(options{lane: lane.Options{Queue: 3 << 20, Roll: sinks.Roll{Rows: 1 << 30, Age: 5 * time.Second}}})
		e := s.assign(orders)
		time.Sleep(time.Second)
		s.table.Fault(on("add", away))
		for o := int64(0); o < 20_000; o += 1000 {
			s.src.Poll(orders, e, o, o+1000)
			time.Sleep(200 * time.Millisecond)
		}
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		s.complete(orders, 20_000)
		if _, _, peak := s.table.Wrong(); peak > 3<<20 {
			t.Errorf("a load held %d bytes", peak)
		}
		s.end(p)
	})
}

// Run returns even if the sink ignores its context.
func TestRunDoesNotHang(t *testing.T) {
	onSite(t, false, func(s *site) {
		s.writeWhileAway(10, orders)
		let := make(chan struct{})
		s.table.Fault(func(_ context.Context, op string) error {
			if op == "commit" {
				<-let
			}
			return nil
		})
		p := s.start(options{node: "a", reader: true})
		time.Sleep(time.Minute)
		p.stop()
		var err error
		for range p.parts {
			err = errors.Join(err, <-p.ended)
		}
		if !errors.Is(err, guard.ErrHanging) || !strings.Contains(err.Error(), "orders/0 [0, 10)") {
			t.Error(err)
		}
		close(let)
	})
}

// If nothing is missing, the sink gets no requests.
func TestSteadyStateAsksNothing(t *testing.T) {
	for _, files := range []bool{false, true} {
		onSite(t, files, func(s *site) {
			p := s.start(options{})
			e := s.assign(orders)
			s.src.Poll(orders, e, 0, 100)
			time.Sleep(15 * time.Minute) // past raw's first round of cleaning
			ops := []string{"create", "read", "list"}
			var before []int
			for _, op := range ops {
				before = append(before, s.bucket.Calls(op))
			}
			time.Sleep(time.Hour)
			for i, op := range ops {
				if n := s.bucket.Calls(op) - before[i]; n > 0 {
					t.Errorf("%d calls of %s in an idle hour", n, op)
				}
			}
			s.end(p)
		})
	}
}
