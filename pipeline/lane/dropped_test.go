package lane

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// losses keeps the noted coverage of one partition, and receives the calls of Options.Dropped.
type losses struct {
	mu       sync.Mutex
	failures int // so many calls fail first
	stored   []string
	noted    record.SpanSet
}

func (l *losses) connect(opt Options) Options {
	opt.Dropped = l.store
	opt.Covered = func(_ record.Partition, set record.SpanSet) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.noted = set
	}
	opt.Noted = func(context.Context, record.Partition) (record.SpanSet, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.noted.Clone(), nil
	}
	return opt
}

func (l *losses) store(_ context.Context, _ record.Partition, known record.SpanSet) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failures > 0 {
		l.failures--
		return errors.New("raw does not answer")
	}
	l.stored = append(l.stored, known.String())
	return nil
}

func (l *losses) expect(t *testing.T, want ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.stored, want) {
		t.Errorf("the stored losses are %q, want %q", l.stored, want)
	}
}

// dropBeforeACommit loads ten records that raw then deletes, and drops their table so that a commit precedes the next poll.
func (s *lake) dropBeforeACommit(topic string) {
	s.produce(10, topic)
	time.Sleep(2 * lakeRollAge)
	s.lane.Trim(record.Partition{Topic: topic}, 10)
	s.mu.Lock()
	s.rows[topic] = nil
	s.mu.Unlock()
	s.produce(5, topic)
}

func TestDroppedTableIsReportedEvenIfACommitCreatesItAgain(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		var lost losses
		runLake(t, lost.connect(opt), []string{"a"}, func(s *lake) {
			s.dropBeforeACommit("a")
			time.Sleep(2 * lakeRollAge)
			lost.expect(s.T, "[0, 10)")
			time.Sleep(5 * time.Minute)
			lost.expect(s.T, "[0, 10)")
		})
	})
}

func TestReportOfADroppedTableIsRepeatedUntilItIsStored(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		lost := losses{failures: 2}
		runLake(t, lost.connect(opt), []string{"a"}, func(s *lake) {
			s.dropBeforeACommit("a")
			time.Sleep(5 * time.Minute)
			lost.expect(s.T, "[0, 10)")
		})
	})
}

func TestTableThatHasLostOnlyItsLatestRowsIsNotReportedAsDropped(t *testing.T) {
	inBothOrders(t, func(t *testing.T, opt Options) {
		var lost losses
		runLake(t, lost.connect(opt), []string{"a"}, func(s *lake) {
			s.produce(10, "a")
			time.Sleep(2 * lakeRollAge)
			s.mu.Lock()
			s.rows["a"] = s.rows["a"][:4]
			s.mu.Unlock()
			s.produce(5, "a")
			time.Sleep(5 * time.Minute)
			lost.expect(s.T)
			s.checkComplete()
		})
	})
}
