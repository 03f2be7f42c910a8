package lane

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

const tableLatency = 100 * time.Millisecond

// topicTables is a sink with a table per topic. Like Iceberg and Delta, it reads a table only if it has not done so
// in the last second. Each partition covers as many offsets as its number.
type topicTables struct {
	sinks.Sink
	fails func(topic string) bool

	mu            sync.Mutex
	readAt        map[string]time.Time
	reads         int
	reading, most int
}

func (s *topicTables) Open(context.Context) error    { return nil }
func (s *topicTables) Traits() sinks.Traits          { return sinks.Traits{} }
func (s *topicTables) TableName(topic string) string { return topic }

func (s *topicTables) Coverage(_ context.Context, p record.Partition) (record.SpanSet, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.readAt[p.Topic]) > time.Second {
		s.reads++
		s.reading++
		s.most = max(s.most, s.reading)
		s.mu.Unlock()
		time.Sleep(tableLatency)
		s.mu.Lock()
		s.reading--
		if s.fails != nil && s.fails(p.Topic) {
			return record.SpanSet{}, &sinks.Error{Kind: sinks.Retry, Reason: "unreachable"}
		}
		s.readAt[p.Topic] = time.Now()
	}
	return sinks.Prefix(int64(p.Number)), nil
}

func (s *topicTables) counts() (reads, most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reads, s.most
}

type parallelTables struct{ *topicTables }

func (parallelTables) OpensTablesInParallel() {}

const manyTables, partitionsPerTable = 320, 4

// runTables runs a lane that fills the partitions of many tables, and has nothing to write.
func runTables(t *testing.T, sink sinks.Sink, f func(*Lane)) {
	synctest.Test(t, func(t *testing.T) {
		l := New(Options{Sink: sink, Queue: 1 << 20, Deadline: time.Minute})
		for table := range manyTables {
			for number := range int32(partitionsPerTable) {
				l.Fill(record.Partition{Topic: fmt.Sprint(table), Number: 1 + number}, record.Span{To: 1})
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { l.Run(ctx) })
		f(l)
	})
}

// unopened counts the partitions of each topic whose coverage the lane does not know, and checks that of the others.
func unopened(t *testing.T, l *Lane) map[string]int {
	topics := map[string]int{}
	for _, p := range l.Partitions() {
		if set, known := l.Coverage(p); !known {
			topics[p.Topic]++
		} else if set.String() != sinks.Prefix(int64(p.Number)).String() {
			t.Errorf("%v has the coverage %v", p, set)
		}
	}
	return topics
}

func TestEachTableIsReadOnceAndTheSinkIsLiveAfterwards(t *testing.T) {
	for _, atOnce := range []int{1, 32} {
		tables := &topicTables{readAt: map[string]time.Time{}}
		var sink sinks.Sink = tables
		if atOnce > 1 {
			sink = parallelTables{tables}
		}
		runTables(t, sink, func(l *Lane) {
			time.Sleep(manyTables*tableLatency/time.Duration(atOnce) - time.Millisecond)
			if st := l.Status(); st.State != behind || st.Reason != "" {
				t.Errorf("before the last table is open, the state is %q with the reason %q", st.State, st.Reason)
			}
			time.Sleep(2 * time.Millisecond)
			if left, st := unopened(t, l), l.Status(); len(left) > 0 || st.State != live {
				t.Errorf("%d tables are not open, and the state is %q", len(left), st.State)
			}
			if reads, most := tables.counts(); reads != manyTables || most != atOnce {
				t.Errorf("%d reads, %d at once; want %d and %d", reads, most, manyTables, atOnce)
			}
		})
	}
}

func TestIdleTablesAreReadInTurnWithinABudget(t *testing.T) {
	tables := &topicTables{readAt: map[string]time.Time{}}
	runTables(t, parallelTables{tables}, func(*Lane) {
		time.Sleep(askAgain + maxScanInterval/2)
		before, _ := tables.counts()
		start := time.Now()
		for minute := range manyTables/idlePollsPerMinute + 1 {
			time.Sleep(time.Minute)
			reads, _ := tables.counts()
			if reads-before != idlePollsPerMinute {
				t.Errorf("%d reads in minute %d", reads-before, minute)
			}
			before = reads
		}
		tables.mu.Lock()
		defer tables.mu.Unlock()
		for topic, at := range tables.readAt {
			if at.Before(start) {
				t.Errorf("table %s has not had its turn", topic)
			}
		}
	})
}

func TestAFailingTableDoesNotDelayTheOpeningOfOthers(t *testing.T) {
	tables := &topicTables{readAt: map[string]time.Time{}, fails: func(topic string) bool { return topic == "7" }}
	runTables(t, parallelTables{tables}, func(l *Lane) {
		time.Sleep(12 * tableLatency)
		if left, st := unopened(t, l), l.Status(); !maps.Equal(left, map[string]int{"7": partitionsPerTable}) || st.State != waiting {
			t.Errorf("the partitions %v are not open, and the state is %q", left, st.State)
		}
	})
}

func TestAnOutageOfAllTablesCausesFewRequestsAndEndsSoon(t *testing.T) {
	var down atomic.Bool
	down.Store(true)
	tables := &topicTables{readAt: map[string]time.Time{}, fails: func(string) bool { return down.Load() }}
	runTables(t, parallelTables{tables}, func(l *Lane) {
		time.Sleep(time.Minute)
		before, _ := tables.counts()
		time.Sleep(time.Minute)
		reads, _ := tables.counts()
		if st := l.Status(); reads-before > 8 || st.State != waiting || st.Reason != "unreachable" {
			t.Errorf("%d reads in a minute, and the state is %q: %s", reads-before, st.State, st.Reason)
		}
		down.Store(false)
		time.Sleep(maxRetryDelay + manyTables*tableLatency/retriesAtOnce + 2*minScanInterval)
		if left, st := unopened(t, l), l.Status(); len(left) > 0 || st.State != live {
			t.Errorf("%d tables are not open after the outage, and the state is %q", len(left), st.State)
		}
	})
}
