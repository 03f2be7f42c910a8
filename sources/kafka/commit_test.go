package kafka

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// positions returns what a pipeline would commit if it had stored everything that the reader has
// seen.
func positions(r *sourcetest.Reader) (out []sources.Position) {
	for p, next := range r.Next {
		if _, ok := r.Assigned[p]; ok {
			out = append(out, sources.Position{Partition: p, Next: next, First: 0, LeaderEpoch: 0})
		}
	}
	return out
}

// group returns the group's committed offsets.
func (w *world) group() map[key]commit {
	w.Helper()
	got := map[key]commit{}
	v := kversion.Stable()
	v.SetMaxKeyVersion(int16(kmsg.OffsetFetch), 9) // the last version with topic names
	offsets := must(kadm.NewClient(w.client(kgo.MaxVersions(v))).FetchOffsets(w.ctx, "g"))
	offsets.Each(func(o kadm.OffsetResponse) { got[key{o.Topic, o.Partition}] = commit{o.At, o.Metadata} })
	return got
}

func (w *world) kept(want map[key]commit) {
	w.Helper()
	if got := w.group(); !maps.Equal(got, want) {
		w.Fatalf("the group has %v, want %v", got, want)
	}
}

// Commits work for a topic that was created again and for the topics beside it, with every version
// of the request.
func TestCommitsWorkAfterATopicIsRecreated(t *testing.T) {
	f := func(name string, commits int16, change func(*Options)) {
		t.Run(name, func(t *testing.T) {
			v := kversion.Stable()
			v.SetMaxKeyVersion(int16(kmsg.OffsetCommit), commits)
			bubble(t, func(w *world) {
				w.produce("orders", 0, 0, 50)
				w.produce("bills", 0, 0, 20)
				r := w.open(change)
				r.Until("the old ones", func() bool { return r.Total() == 70 })
				w.check(r.Source.Commit(w.ctx, positions(r)))
				w.kept(map[key]commit{{"orders", 0}: {50, ours + "0"}, {"bills", 0}: {20, ours + "0"}})
				w.check(w.cluster.DeleteTopic("orders"))
				w.check(w.cluster.CreateTopic("orders", 1, nil))
				w.produce("orders", 0, 0, 10)
				w.produce("bills", 0, 20, 5)
				r.Until("the new ones", func() bool { return r.Total() == 85 && len(r.Assigned) == 2 })
				w.check(r.Source.Commit(w.ctx, positions(r)))
				w.kept(map[key]commit{{"orders", 0}: {10, ours + "0"}, {"bills", 0}: {25, ours + "0"}})
			}, kfake.SeedTopics(1, "orders", "bills"), kfake.MaxVersions(v))
		})
	}
	named := func(o *Options) { o.Topics = []string{"orders", "bills"} }
	byPattern := func(o *Options) { o.Topics, o.TopicsRegex = nil, "^(orders|bills)$" }
	f("by id", 10, named)
	f("by id, by pattern", 10, byPattern)
	f("by name", 9, named)
}

// Positions that the coordinator refuses, and positions that are not ours, are reported per
// partition. The others are committed.
func TestCommitsOneByOne(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		w.produce("orders", 1, 0, 10)
		r := w.open()
		r.Until("all", func() bool { return r.Total() == 20 })
		all := positions(r)
		slices.SortFunc(all, func(a, b sources.Position) int { return int(a.Partition.Number - b.Partition.Number) })
		stranger := all[0]
		stranger.Partition.TopicID[0]++
		f := func(err error, want ...record.Partition) {
			t.Helper()
			var each *sources.CommitError
			if !errors.As(err, &each) || len(each.Failed) != len(want) {
				t.Fatalf("%v, want %v to fail", err, want)
			}
			for _, p := range want {
				if each.Failed[p] == nil {
					t.Fatalf("%v, want %v to fail", err, want)
				}
			}
		}
		f(r.Source.Commit(w.ctx, []sources.Position{stranger, all[1]}), stranger.Partition)
		w.kept(map[key]commit{{"orders", 1}: {10, ours + "0"}})

		large := kerr.OffsetMetadataTooLarge
		w.cluster.ControlKey(int16(kmsg.OffsetCommit), answer(w, map[int32]*kerr.Error{0: nil, 1: large}))
		err := r.Source.Commit(w.ctx, all)
		f(err, all[1].Partition)
		if !errors.Is(err, large) || !strings.Contains(err.Error(), "orders/1") {
			t.Fatalf("it says %v", err)
		}

		w.cluster.ControlKey(int16(kmsg.OffsetCommit), answer(w, map[int32]*kerr.Error{1: nil}))
		f(r.Source.Commit(w.ctx, all), all[0].Partition) // a missing answer counts as a failure
	}, kfake.SeedTopics(2, "orders"))
}

// A group that tells its offsets late, when they are from this assignment, has not been moved by
// others.
func TestLateOffsetsAreOurs(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 20)
		w.gate.Store(w.identity("orders", 0), sources.Start{Next: 10, LeaderEpoch: 0, Stored: true})
		var late atomic.Bool
		late.Store(true)
		w.cluster.ControlKey(int16(kmsg.OffsetFetch), func(q kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			resp := q.ResponseKind().(*kmsg.OffsetFetchResponse)
			for _, g := range q.(*kmsg.OffsetFetchRequest).Groups {
				resp.Groups = append(resp.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: kerr.CoordinatorLoadInProgress.Code})
			}
			return resp, nil, late.Load()
		})
		r := w.open()
		p := r.Only()
		r.Until("all", func() bool { return r.Next[p] == 20 })
		w.check(r.Source.Commit(w.ctx, positions(r)))
		late.Store(false)
		r.For(time.Minute)
		if len(r.Notices) > 0 {
			t.Errorf("notices: %v", r.Notices)
		}
	}, kfake.SeedTopics(1, "orders"))
}

// answer replies to the next commit in place of the broker.
func answer(w *world, codes map[int32]*kerr.Error) func(kmsg.Request) (kmsg.Response, error, bool) {
	return func(q kmsg.Request) (kmsg.Response, error, bool) {
		req := q.(*kmsg.OffsetCommitRequest)
		resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewOffsetCommitResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for n, e := range codes {
				p := kmsg.NewOffsetCommitResponseTopicPartition()
				p.Partition = n
				if e != nil {
					p.ErrorCode = e.Code
				}
				rt.Partitions = append(rt.Partitions, p)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	}
}

// A commit that meets a rebalance is retried, for a few seconds at most.
func TestCommitMeetsARebalance(t *testing.T) {
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		r := w.open()
		p := r.Only()
		r.Until("all", func() bool { return r.Total() == 10 })
		w.cluster.ControlKey(int16(kmsg.OffsetCommit), answer(w, map[int32]*kerr.Error{0: kerr.RebalanceInProgress}))
		w.check(r.Source.Commit(w.ctx, positions(r)))
		w.kept(map[key]commit{{"orders", 0}: {10, ours + "0"}})

		w.cluster.ControlKey(int16(kmsg.OffsetCommit), func(q kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			return answer(w, map[int32]*kerr.Error{0: kerr.IllegalGeneration})(q)
		})
		at := time.Now()
		err := r.Source.Commit(w.ctx, positions(r))
		if took := time.Since(at); !errors.Is(err, kerr.IllegalGeneration) || took > commitTries*commitPause+time.Second {
			t.Fatalf("%v after %v for %s", err, took, p)
		}
	}, kfake.SeedTopics(1, "orders"))
}

// If brokers return no topic ids, commits use names, whatever versions they offer.
func TestCommitsWithoutTopicIDs(t *testing.T) {
	v := kversion.Stable()
	v.SetMaxKeyVersion(int16(kmsg.Metadata), 9)
	v.SetMaxKeyVersion(int16(kmsg.Fetch), 12)
	bubble(t, func(w *world) {
		w.produce("orders", 0, 0, 10)
		r := w.open()
		if p := r.Only(); p.TopicID != [16]byte{} {
			t.Fatalf("the topic has an id: %v", p)
		}
		r.Until("all", func() bool { return r.Total() == 10 })
		w.check(r.Source.Commit(w.ctx, positions(r)))
		w.kept(map[key]commit{{"orders", 0}: {10, ours + "0"}})
	}, kfake.SeedTopics(1, "orders"), kfake.MaxVersions(v))
}
