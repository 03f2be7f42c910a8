package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// resending returns a resender for the offsets from 0.
func resending(s *sink, all ...string) sinks.Writer {
	return resender{load(s, 0, values(all...)...).(*writer)}
}

func TestRejectsAreResentOnceBesideTheOwner(t *testing.T) {
	transactional(t, func(w *world) {
		owner := w.sink()
		rejected := must(owner.Begin())
		must(0, rejected.Add(&sinks.Batch{Partition: orders(0), Span: record.Span{To: 3}}))
		w.commit(rejected)

		suspended := resending(w.sink(), "a")
		resume := w.stall(suspended)
		w.commit(resending(w.sink(), "a", "b"))
		if err := resume(); sinks.KindOf(err) != sinks.Fenced {
			w.Errorf("the suspended resender got %v", err)
		}
		w.commit(suspended)
		w.commit(resending(w.sink(), "a", "b", "c"))
		w.covers(w.sink(), 0, 3)
		w.commit(load(owner, 0, values("a", "b", "c", "d")...))
		w.holds("copy", 0, "a", "b", "c", "d")
	})
}

func TestLostResponsesResendNothingTwice(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.EndTxn} {
		transactional(t, func(w *world) {
			link := &link{key: key}
			s := link.sink(w)
			link.lose(func() {})
			if w.try(resending(s, "a", "b")) == nil {
				w.Fatal("committed without a response")
			}
			link.restore()
			w.commit(resending(w.sink(), "a", "b"))
			w.holds("copy", 0, "a", "b")
		})
	}
}

func FuzzResentOffsets(f *testing.F) {
	f.Add("5+1 10+2")
	f.Add("9223372036854775807+1")
	f.Fuzz(func(t *testing.T, text string) {
		set, _ := decodeResent(text)
		if again, err := decodeResent(encodeResent(set)); err != nil || again.String() != set.String() {
			t.Errorf("%v became %v, %v", set, again, err)
		}
	})
}

func TestRejectsAreNotResentToACompactedTopic(t *testing.T) {
	transactional(t, func(w *world) {
		w.config.Topic = "latest"
		must(0, w.cluster.CreateTopic("latest", 1, map[string]string{cleanupPolicy: "compact"}))
		s := w.sink()
		late := must(s.Resend()).(resender)
		loaded := load(s, 0, record.Record{Key: []byte("k"), Value: []byte("old")}).(*writer)
		late.runs, late.spans = loaded.runs, loaded.spans
		if err := w.try(late); !errors.Is(err, errors.ErrUnsupported) {
			w.Errorf("got %v", err)
		}
		w.holds("latest", 0)
	})
}

func TestRejectsAreNotResentIfThePolicyIsUnknown(t *testing.T) {
	transactional(t, func(w *world) {
		w.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			return req.ResponseKind(), nil, true
		})
		late := resending(w.sink(), "a").(resender)
		late.late = true
		if err := w.try(late); !errors.Is(err, errors.ErrUnsupported) {
			w.Errorf("got %v", err)
		}
		w.holds("copy", 0)
	})
}

func TestARejectThatTheOwnerDeliveredIsNotResent(t *testing.T) {
	transactional(t, func(w *world) {
		owner := w.sink()
		owner.WatchRejects(func(context.Context) (map[record.Partition]record.SpanSet, error) {
			return map[record.Partition]record.SpanSet{orders(0): sinks.Prefix(2)}, nil // of a transaction that failed
		})
		w.commit(load(owner, 0, values("a")...))
		rejected := must(owner.Begin())
		must(0, rejected.Add(&sinks.Batch{Partition: orders(0), Span: record.Span{From: 1, To: 2}}))
		w.commit(rejected)
		w.commit(load(w.sink(), 0, values("a", "b", "c")...))
		w.commit(resending(w.sink(), "a", "b"))
		w.holds("copy", 0, "a", "c", "b")
	})
}
