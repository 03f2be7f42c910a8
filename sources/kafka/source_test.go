package kafka

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestReads(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 50)
		r := w.open()
		p := r.Only()
		if p.Cluster != "fake" || p.Topic != "orders" || p.TopicID == [16]byte{} {
			t.Fatalf("identity is %+v", p)
		}
		r.Until("all records", func() bool { return len(r.Values[p]) == 50 })
		w.produce("orders", 0, 50, 50)
		r.Until("the later records", func() bool { return len(r.Values[p]) == 100 && r.Ends[p] == 100 })
		if !slices.Equal(r.Values[p], numbers(0, 100)) {
			t.Fatalf("read %v", r.Values[p])
		}
	}, kfake.SeedTopics(1, "orders"))
}

func TestPinned(t *testing.T) {
	bubble(t, func(w *world) {
		for n := range int32(3) {
			w.produce("orders", n, 0, 5)
		}
		r := w.open(func(o *Options) {
			o.Topics, o.Group, o.Partitions = nil, "", map[string][]int32{"orders": {0, 2}}
		})
		r.Until("two partitions", func() bool { return r.Total() == 10 })
		for p := range r.Assigned {
			if p.Number == 1 {
				t.Fatal("partition 1 was read")
			}
			w.check(r.Source.Commit(w.ctx, []sources.Position{{Partition: p, Next: 5}}))
		}
	}, kfake.SeedTopics(3, "orders"))
}

func TestPauseIsBounded(t *testing.T) {
	bubble(t, func(w *world) {
		r := w.open(func(o *Options) { o.Fetch.MaxBytes = 4 << 10 })
		r.Only()
		r.Source.Pause()
		for i := range 40 {
			w.produce("orders", 0, i*10, 10)
		}
		r.For(10 * time.Second)
		if r.Total() != 0 {
			t.Fatalf("%d records came while paused", r.Total())
		}
		if n := r.Source.(*Source).Buffered(); n == 0 || n > r.Source.(*Source).o.Ahead() {
			t.Fatalf("%d bytes are buffered", n)
		}
		r.Source.Resume()
		r.Until("the rest", func() bool { return r.Total() == 400 })
	}, kfake.SeedTopics(1, "orders"))
}

func TestSeek(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 20)
		r := w.open()
		p := r.Only()
		r.Until("all", func() bool { return r.Total() == 20 })
		before := r.Assigned[p].Epoch
		r.Values[p] = nil
		w.gate.Store(p, sources.Start{Next: 10, LeaderEpoch: -1, Stored: true})
		r.Source.Seek(p, 15)
		r.Until("the end again", func() bool { return len(r.Values[p]) == 5 })
		if after := r.Assigned[p]; after.Epoch <= before || after.Next != 15 {
			t.Fatalf("assigned as %+v after epoch %d", after, before)
		}
	}, kfake.SeedTopics(1, "orders"))
}

func TestRejoin(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 20)
		r := w.open()
		r.Until("all", func() bool { return r.Total() == 20 })
		r.Source.Rejoin()
		r.Until("the revocation", func() bool { return slices.Contains(r.Log, "-orders/0 lost=true") })
		w.produce("orders", 0, 20, 20)
		r.Until("the rest", func() bool { return r.Total() == 40 })
		if want := []string{"+orders/0@0", "-orders/0 lost=true", "+orders/0@20"}; !slices.Equal(r.Log, want) {
			t.Fatalf("%v, want %v", r.Log, want)
		}
	}, kfake.SeedTopics(1, "orders"))
}

// A revocation waits for Done, but not longer than its timeout.
func TestRevokedWaits(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		w.produce("orders", 1, 0, 10)
		a := w.open()
		a.Until("all", func() bool { return a.Total() == 20 })
		var revoked sources.Revoked
		a.Revoked = func(e sources.Revoked) { revoked = e }
		b := w.open(func(o *Options) { o.Client = "node~2" })
		a.Until("a revocation", func() bool { return len(revoked.Partitions) == 1 })
		at := time.Now()
		moved := revoked.Partitions[0]
		// Until Done the partition is still ours.
		w.check(a.Source.Commit(w.ctx, []sources.Position{{Partition: moved, Next: 10}}))
		b.Until("the move", func() bool { _, ok := b.Assigned[moved]; return ok })
		if waited := time.Since(at); waited < 4*time.Second || waited > 20*time.Second {
			t.Fatalf("the next owner waited %v", waited)
		}
		if err := a.Source.Commit(w.ctx, []sources.Position{{Partition: moved, Next: 10}}); err == nil {
			t.Fatal("a commit of what is not ours was taken")
		}
		revoked.Done() // late: changes nothing
		w.produce("orders", moved.Number, 10, 5)
		b.Until("the new owner's", func() bool { return len(b.Values[moved]) == 5 })
		a.For(2 * time.Second)
		if len(a.Values[moved]) != 10 {
			t.Fatalf("the old owner has %d records", len(a.Values[moved]))
		}
	}, kfake.SeedTopics(2, "orders"))
}

func TestRebalanceDeliversEachRecordOnce(t *testing.T) {
	bubble(t, func(w *world) {
		const each = 150
		for n := range int32(7) {
			w.produce("orders", n, 0, each)
		}
		a := w.open()
		a.Until("a part", func() bool { return a.Total() > 3*each })
		b := w.open(func(o *Options) { o.Client = "node~2" })
		for a.Total()+b.Total() < 7*each || len(b.Assigned) == 0 {
			a.Step(time.Second / 10)
			b.Step(time.Second / 10)
		}
		for n := range int32(7) {
			w.produce("orders", n, each, 10)
		}
		for a.Total()+b.Total() < 7*(each+10) {
			a.Step(time.Second / 10)
			b.Step(time.Second / 10)
		}
		seen := map[record.Partition][]int64{}
		for _, r := range []*sourcetest.Reader{a, b} {
			for p := range r.Records {
				seen[p] = append(seen[p], r.Offsets(p)...)
			}
		}
		for p, o := range seen {
			slices.Sort(o)
			if len(o) != each+10 || len(slices.Compact(o)) != each+10 {
				t.Fatalf("%s has %d offsets", p, len(o))
			}
		}
	}, kfake.SeedTopics(7, "orders"))
}

// TestUnreachableBrokerIsReported checks that the reason is told and that the partitions stay visible.
func TestUnreachableBrokerIsReported(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		r := w.open()
		r.Until("all", func() bool { return r.Total() == 10 })
		w.cluster.ControlKey(-1, away(15*time.Minute, w.cluster))
		r.For(14 * time.Minute)
		if !strings.Contains(r.Away(), "Kafka unreachable") || len(r.Assigned) != 1 {
			t.Fatalf("held %v, assigned %v", r.Held, r.Assigned)
		}
		r.Until("the return", func() bool { return r.Away() == "" })
		w.produce("orders", 0, 10, 10)
		r.Until("the rest", func() bool { return r.Total() == 20 })
	}, kfake.SeedTopics(1, "orders"))
}

// TestBrokerRestartHoldsNoPartition checks that an orderly restart of the only broker holds no
// partition. The broker says that there is no leader before it goes and after it has come back.
func TestBrokerRestartHoldsNoPartition(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		r := w.open(func(o *Options) { o.SessionTimeout = config.Duration(5 * time.Minute) })
		r.Until("all", func() bool { return r.Total() == 10 })
		p, began := r.Only(), time.Now()
		var lasting atomic.Bool
		w.cluster.ControlKey(-1, func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			at := time.Since(began)
			asked, metadata := req.(*kmsg.MetadataRequest)
			switch {
			case !lasting.Load() && at > 9*time.Second && at < 14*time.Second:
				return nil, errors.New("cut"), true
			case !lasting.Load() && at > 24*time.Second, !metadata:
				return nil, nil, false
			}
			return leaderless(asked, p), nil, true
		})
		for time.Since(began) < 40*time.Second {
			r.Step(time.Second)
			if r.Held[p] != "" {
				t.Fatalf("held after %s: %s", time.Since(began), r.Held[p])
			}
		}
		w.produce("orders", 0, 10, 10)
		r.Until("the rest", func() bool { return r.Total() == 20 && len(r.Held) == 0 })
		lasting.Store(true)
		r.Until("a hold", func() bool { return strings.Contains(r.Held[p], "no leader") })
		lasting.Store(false)
		r.Until("a leader", func() bool { return r.Held[p] == "" })
	}, kfake.SeedTopics(1, "orders"))
}

// leaderless is what a broker answers while p has no leader.
func leaderless(req *kmsg.MetadataRequest, p record.Partition) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	b, t, part := kmsg.NewMetadataResponseBroker(), kmsg.NewMetadataResponseTopic(), kmsg.NewMetadataResponseTopicPartition()
	b.Host, b.Port = "localhost", 9092
	part.Leader, part.ErrorCode = -1, kerr.LeaderNotAvailable.Code
	t.Topic, t.TopicID, t.Partitions = kmsg.StringPtr(p.Topic), p.TopicID, []kmsg.MetadataResponseTopicPartition{part}
	resp.Brokers, resp.Topics, resp.ClusterID = []kmsg.MetadataResponseBroker{b}, []kmsg.MetadataResponseTopic{t}, kmsg.StringPtr("fake")
	return resp
}

// The source does not log events that Next returns.
func TestTellsOnce(t *testing.T) {
	bubble(t, func(w *world) {
		var log bytes.Buffer
		r := w.open(func(o *Options) { o.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		p := r.Only()
		w.check(w.cluster.DeleteTopic("orders"))
		r.Until("a hold", func() bool { return r.Held[p] != "" })
		w.check(w.cluster.CreateTopic("orders", 1, nil))
		r.Until("a notice", func() bool { return r.Noticed("topic_recreated") })
		w.cluster.ControlKey(-1, away(time.Minute, w.cluster))
		r.Until("the outage", func() bool { return r.Away() != "" })
		r.Until("the return", func() bool { return r.Away() == "" })
		synctest.Wait()
		if log.Len() > 0 {
			t.Fatalf("logged: %s", &log)
		}
	}, kfake.SeedTopics(1, "orders"))
}

// Close returns in time even if a broker does not answer.
func TestCloseWhileAway(t *testing.T) {
	bubble(t, func(w *world) {
		r := w.open()
		r.Only()
		w.cluster.ControlKey(-1, func(kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			return nil, nil, true // never answered
		})
		ctx, cancel := context.WithTimeout(w.ctx, 5*time.Second)
		defer cancel()
		at := time.Now()
		if err := r.Source.Close(ctx); err == nil {
			t.Error("leaving succeeded")
		}
		if took := time.Since(at); took > 6*time.Second {
			t.Errorf("it took %v", took)
		}
	}, kfake.SeedTopics(1, "orders"))
}
