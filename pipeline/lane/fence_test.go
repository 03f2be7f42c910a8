package lane

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// ownedRaw takes the owners of partitions from a real store.
type ownedRaw struct {
	Raw
	ownership
}

// One load has rows of two partitions. This process takes the second one after the rows of the first have arrived.
func TestLoadIsReadAgainOnlyAfterAnotherProcessTookAPartition(t *testing.T) {
	const fromMemory, fromRaw = 1, 2
	first := record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{1}}
	second := first
	second.Number = 1
	for name, c := range map[string]struct {
		lost []record.Partition
		want int64
	}{
		"no takeover":   {nil, fromMemory},
		"of the first":  {[]record.Partition{first}, fromRaw},
		"of the second": {[]record.Partition{second}, fromRaw},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := storetest.NewFaultBucket()
				open := func() *raw.Store {
					store, err := raw.Open(t.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null"})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { store.Close() })
					return store
				}
				take := func(by *raw.Store, p record.Partition) {
					time.Sleep(time.Second)
					head, err := by.Begin(t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
					if err == nil {
						_, err = by.Append(t.Context(), p, []*record.Batch{{Partition: p, First: head.Next, Next: head.Next + 1}})
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				own, other := open(), open()
				memory := &sparse{value: func(int64) string { return sparseValue(fromMemory, 1) }}
				s := &sparse{value: func(int64) string { return sparseValue(fromRaw, 1) }}
				l := s.lane()
				l.opt.Raw = ownedRaw{s, own}
				l.opt.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
				l.Limit(Limits{Roll: sinks.Roll{Age: 10 * time.Minute}, Queue: 1 << 20, MaxRecord: 1 << 20, Deadline: time.Hour})
				go l.Run(t.Context())
				offer := func(p record.Partition, offset int64) {
					l.Offer(NewOffered(memory.batch(p, record.Span{From: offset, To: offset + 1}), time.Now(), NewIDs(p)))
				}
				for _, p := range []record.Partition{first, second} {
					l.Fill(p, record.Span{})
					take(own, p)
					offer(p, 0)
				}
				for _, p := range c.lost {
					take(other, p)
					time.Sleep(time.Minute)
					if err := own.CheckOwned(t.Context()); err != nil {
						t.Error(err)
					}
					own.End(p)
					take(own, p)
				}
				offer(first, 1) // later rows must not vouch for the earlier ones
				offer(second, 1)
				// The load is due after ten minutes. If it is discarded, the next one takes as long.
				time.Sleep(15*time.Minute + time.Duration(len(c.lost))*10*time.Minute)
				synctest.Wait()
				if want := slices.Repeat([]int64{c.want}, 4); !slices.Equal(s.numbers, want) {
					t.Errorf("committed %v, want %v", s.numbers, want)
				}
			})
		})
	}
}
