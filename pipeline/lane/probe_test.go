package lane

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// feed produces a record of each topic every second.
func (s *lake) feed(d time.Duration, topics ...string) {
	for range d / time.Second {
		s.produce(1, topics...)
		time.Sleep(time.Second)
	}
}

// requestsInAMinute feeds some topics while all requests end in one way, and counts the requests.
func (s *lake) requestsInAMinute(answer func() error, topics []string) int64 {
	var requests atomic.Int64
	s.setFault(func(context.Context, string, string) error {
		requests.Add(1)
		return answer()
	})
	s.feed(time.Minute, topics...)
	return requests.Load()
}

func TestTablesThatFailAlikeBackOffTogetherAndCatchUpWithinAMinute(t *testing.T) {
	const mostProbes = 8 // in a minute, at half of the longest delay
	answers := map[string]func() error{
		"fails": func() error { return errDown },
		"hangs": func() error { time.Sleep(answerTime); return errDown },
	}
	for name, answer := range answers {
		for _, tables := range []int{10, 100} {
			t.Run(fmt.Sprint(name, tables), func(t *testing.T) {
				inBothOrders(t, func(t *testing.T, opt Options) {
					topics := topicNames("t", tables)
					active := topics[:tables/4]
					runLake(t, opt, topics, func(s *lake) {
						s.produce(1, topics...)
						s.feed(time.Minute, active...)
						usual := s.requestsInAMinute(func() error { return nil }, active)
						var during []int64
						for range 5 {
							during = append(during, s.requestsInAMinute(answer, active))
						}
						if max(during[0], during[1], during[2]) > usual || during[4] > mostProbes {
							t.Errorf("%v requests a minute in the outage, and %d before", during, usual)
						}
						s.setFault(nil)
						time.Sleep(time.Minute)
						s.checkComplete()
					})
				})
			})
		}
	}
}

func TestTheRateOfACatchUpLeavesOutTheOutage(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		topics := topicNames("t", 4)
		runLake(t, opt, topics, func(s *lake) {
			s.feed(time.Minute, topics...)
			for range 3 {
				s.requestsInAMinute(func() error { return errDown }, topics)
			}
			backlog := s.lane.Status().Behind.Records
			s.setFault(nil)
			for s.lane.Status().Behind.Records > 0 {
				time.Sleep(time.Second)
			}
			time.Sleep(time.Second)
			if rate := s.lane.Status().Behind.Rate; backlog < 700 || rate < 1.5*float64(backlog)/measured.Seconds() {
				t.Errorf("a backlog of %d records was written at a rate of %.1f", backlog, rate)
			}
		})
	})
}

func TestBrokenTablesDoNotProlongAnOutage(t *testing.T) {
	sound, broken := topicNames("sound", 10), topicNames("broken", 10)
	all := append(broken, sound...)
	runLake(t, Options{}, all, func(s *lake) {
		s.setFault(breaking(false, "read", "commit"))
		s.feed(time.Minute, all...)
		s.setFault(func(context.Context, string, string) error { return errDown })
		s.feed(3*time.Minute, all...)
		s.setFault(breaking(false, "read", "commit"))
		time.Sleep(time.Minute)
		for _, st := range s.lane.Tables() {
			if caughtUp := st.State == live && st.Records == 0; caughtUp != strings.HasPrefix(st.Name, "sound") {
				t.Errorf("a minute after the outage, a table is %+v", st)
			}
		}
	})
}

func TestATableThatHasNotFailedIsNeverHeldBack(t *testing.T) {
	broken := topicNames("broken", 5)
	runLake(t, Options{}, append(broken, "sound"), func(s *lake) {
		s.setFault(breaking(false, "read", "commit"))
		s.feed(time.Minute, broken...)
		if s.lane.Outage("broken0") == nil || s.lane.Outage("sound") != nil {
			t.Fatalf("the outage of a broken table is %v, and that of the sound one %v", s.lane.Outage("broken0"), s.lane.Outage("sound"))
		}
		s.produce(1, "sound")
		time.Sleep(lakeRollAge + time.Second)
		if n := s.commitCounts()["sound"]; n != 1 {
			t.Errorf("the sound table has %d commits", n)
		}
	})
}

func TestTheWarningAboutLostRowsNamesTheTable(t *testing.T) {
	var log bytes.Buffer
	runLake(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, []string{"dropped", "kept"}, func(s *lake) {
		s.produce(3, "dropped", "kept")
		time.Sleep(2 * lakeRollAge)
		s.mu.Lock()
		delete(s.rows, "dropped")
		s.mu.Unlock()
		time.Sleep(2 * time.Minute)
		s.checkComplete()
	})
	if text := log.String(); strings.Count(text, "has lost committed rows") != 1 || !strings.Contains(text, "table=dropped") {
		t.Errorf("the log is:\n%s", text)
	}
}
