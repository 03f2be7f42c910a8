package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

const coverageTopic = "_twgd_coverage"

func (w *world) deliver(delivery string) {
	w.config.Delivery, w.config.CoverageTopic, w.config.TransactionalPrefix, w.config.Create = delivery, coverageTopic, "twgd-", true
	w.deps.Stream, w.deps.Name = "s", "copy"
}

// transactional is bubble with delivery: exactly_once.
func transactional(t *testing.T, f func(*world), opts ...kfake.Opt) {
	bubble(t, 1, func(w *world) {
		w.deliver("exactly_once")
		f(w)
	}, opts...)
}

func orders(number int32) record.Partition { return record.Partition{Topic: "orders", Number: number} }

func (w *world) covers(s *sink, number int32, next int64) {
	w.Helper()
	if got, err := s.Coverage(w.Context(), orders(number)); err != nil || got.String() != sinks.Prefix(next).String() {
		w.Errorf("the coverage of partition %d is %v, %v, want it to end at %d", number, got, err, next)
	}
}

// stall commits l in the background, and returns when its transaction lacks only EndTxn. resume lets it continue,
// and returns its error.
func (w *world) stall(l sinks.Writer) (resume func() error) {
	reached, released, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	var stalled atomic.Bool
	w.cluster.ControlKey(int16(kmsg.EndTxn), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !stalled.Swap(true) {
			close(reached)
			w.cluster.SleepControl(func() { <-released })
		}
		return nil, nil, false
	})
	go func() { done <- w.try(l) }()
	<-reached
	return func() error {
		close(released)
		return <-done
	}
}

func TestSuspendedWriterIsFenced(t *testing.T) {
	transactional(t, func(w *world) {
		suspended, successor := w.sink(), w.sink()
		late := load(suspended, 0, values("a", "b")...)
		resume := w.stall(late)
		w.covers(successor, 0, 0)
		w.commit(load(successor, 0, values("a", "b", "c")...))
		if err := resume(); sinks.KindOf(err) != sinks.Fenced {
			w.Errorf("the suspended writer got %v", err)
		}
		w.commit(late)
		w.holds("copy", 0, "a", "b", "c")
		w.covers(suspended, 0, 3)
	})
}

func TestOpenTransactionDoesNotHideOtherCoverage(t *testing.T) {
	transactional(t, func(w *world) {
		resume := w.stall(load(w.sink(), 0, values("a")...))
		w.commit(load(w.sink(), 1, values("b", "c")...))
		began, restarted := time.Now(), w.sink()
		w.covers(restarted, 1, 2)
		w.commit(load(restarted, 1, values("b", "c", "d")...))
		if waited := time.Since(began); waited >= markerDelay {
			w.Errorf("waited %v for another partition's transaction", waited)
		}
		must(0, resume())
		w.holds("copy", 0, "a", "b", "c", "d")
		w.covers(restarted, 0, 1)
	})
}

func TestLostResponsesRepeatNothing(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.EndTxn} {
		t.Run(key.Name(), func(t *testing.T) {
			transactional(t, func(w *world) {
				link := &link{key: key}
				s := link.sink(w)
				link.lose(func() {})
				l := load(s, 0, values("a", "b")...)
				if err := w.try(l); err == nil || sinks.KindOf(err) == sinks.Blocked {
					w.Fatalf("without a response: %v", err)
				}
				link.restore()
				w.commit(l)
				w.commit(load(s, 0, values("a", "b", "c")...))
				w.holds("copy", 0, "a", "b", "c")
			})
		})
	}
}

func TestOversizedRecordIsRejectedOnceAcrossAttempts(t *testing.T) {
	transactional(t, func(w *world) {
		l := load(w.sink(), 0, values("a", string(noise(2<<20)), "b")...)
		if _, err := l.Commit(w.Context(), func(context.Context, []sinks.Reject) error { return errors.New("unreachable") }); err == nil {
			w.Fatal("committed without reporting the reject")
		}
		w.holds("copy", 0)
		w.commit(l)
		w.holds("copy", 0, "a", "b")
		if !slices.Equal(w.rejects, []string{"1 MESSAGE_TOO_LARGE"}) {
			w.Errorf("rejected %q", w.rejects)
		}
	})
}

// notes implements sinks.Notes.
type notes []string

func (n *notes) Load(context.Context) ([]string, bool, error) { return *n, false, nil }

func (n *notes) Add(_ context.Context, name string) error {
	*n = append(*n, name)
	return nil
}

func TestSwitchingDeliveryAndLosingTheCoverageTopic(t *testing.T) {
	transactional(t, func(w *world) {
		noted := int64(2) // by a run without transactions
		w.deps.Notes = &notes{}
		w.deps.Noted = func(context.Context, record.Partition) (record.SpanSet, error) { return sinks.Prefix(noted), nil }
		s := w.sink()
		must(0, s.Open(w.Context()))
		w.covers(s, 0, 2)
		w.commit(load(s, 0, values("a", "b", "c")...))
		w.holds("copy", 0, "c")

		noted = 3
		must(0, w.cluster.DeleteTopic(coverageTopic))
		w.blocked(w.sink().Open(w.Context()), "although the sink has used one")
		w.deps.Notes, w.deps.ReadOnly = nil, true
		_, err := w.sink().Coverage(w.Context(), orders(0))
		w.blocked(err, "it was deleted")

		w.deps.ReadOnly = false
		must(0, w.cluster.CreateTopic(coverageTopic, 1, map[string]string{cleanupPolicy: "compact"}))
		w.commit(load(w.sink(), 0, values("a", "b", "c", "d")...))
		w.holds("copy", 0, "c", "d")
	})
}

func TestStreamsWithOneNameDoNotShareCoverage(t *testing.T) {
	transactional(t, func(w *world) {
		for id := range byte(2) {
			w.deps.StreamID = func(context.Context) (record.ID, error) { return record.ID{1, id}, nil }
			w.commit(load(w.sink(), 0, values(fmt.Sprint(id))...))
		}
		w.holds("copy", 0, "0", "1")
	})
}

func TestUnusableTransactionsNameTheOption(t *testing.T) {
	const option = "set delivery: at_least_once"
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.EndTxn), -1)
	transactional(t, func(w *world) {
		w.blocked(w.sink().Open(w.Context()), "do not support transactions, which delivery: exactly_once needs; "+option)
	}, kfake.MaxVersions(old))

	transactional(t, func(w *world) {
		w.cluster.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
			resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: "twgd-s.copy.", ErrorCode: kerr.CoordinatorNotAvailable.Code}}
			return resp, nil, true
		})
		if err := w.sink().Open(w.Context()); err == nil || !strings.Contains(err.Error(), "replication.factor") || !strings.Contains(err.Error(), option) {
			w.Errorf("without a coordinator: %v", err)
		}
	})

	transactional(t, func(w *world) {
		must(0, w.cluster.CreateTopic(coverageTopic, 1, map[string]string{cleanupPolicy: "delete"}))
		w.blocked(w.sink().Open(w.Context()), "set it to compact")
	})

	allow := func(kind kmsg.ACLResourceType, prefix string) kfake.ACL {
		return kfake.ACL{Resource: kind, Name: prefix, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationAll, Allow: true}
	}
	target, coverage, ids := allow(kmsg.ACLResourceTypeTopic, "copy"), allow(kmsg.ACLResourceTypeTopic, coverageTopic), allow(kmsg.ACLResourceTypeTransactionalId, "twgd-")
	for missing, granted := range map[string][]kfake.ACL{
		"transactional_prefix, or " + option: {target, coverage},
		"READ and WRITE on it, or " + option: {target, ids},
		"":                                   {target, coverage, ids},
	} {
		transactional(t, func(w *world) {
			w.config.SASL = SASLConfig{Mechanism: "PLAIN", Username: "user", Password: "pw"}
			s := w.sink()
			for _, err := range []error{s.CheckAccess(w.Context()), s.Open(w.Context()), w.try(load(s, 0, values("a")...))} {
				if missing != "" {
					w.blocked(err, missing)
				} else if err != nil {
					w.Errorf("with all privileges: %v", err)
				}
			}
		}, kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "user", "pw", granted...))
	}
}

func FuzzCoverageValue(f *testing.F) {
	f.Add(position{1, 7, "copy", "0a", 2, ""}.encode())
	f.Add([]byte(`{"version":2,"next":7}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		at, err := decodePosition(value)
		if again, failed := decodePosition(at.encode()); at.Next < 0 || err != nil && at != (position{}) || at.Version == 1 && failed != nil || again != at {
			t.Errorf("%q gives %v, %v, and then %v, %v", value, at, err, again, failed)
		}
	})
}
