package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// requesting handles the events of all readers for 15 s, during which asker requests the partition.
func requesting(w *world, asker *sourcetest.Reader, all ...*sourcetest.Reader) {
	ctx, cancel := context.WithTimeout(w.ctx, 15*time.Second)
	defer cancel()
	if asker != nil {
		asker.Source.(*Source).RequestOwnership(ctx)
	}
	for ctx.Err() == nil {
		for _, r := range all {
			r.For(100 * time.Millisecond)
		}
	}
}

func TestOnlyPartitionMovesToTheMemberThatAsks(t *testing.T) {
	bubble(t, func(w *world) {
		var nodes []*sourcetest.Reader
		for i := range 3 {
			nodes = append(nodes, w.open(func(o *Options) { o.Client = fmt.Sprint("node~", i) }))
		}
		requesting(w, nil, nodes...)
		for n, asker := range []int{1, 2, 0, 2} {
			requesting(w, nodes[asker], nodes...)
			w.produce("orders", 0, n, 1)
			nodes[(asker+1)%3].Source.Rejoin() // a later rebalance leaves it in place
			requesting(w, nil, nodes...)
			for i, r := range nodes {
				if owned, available := r.Source.(*Source).Ownership(); owned != (i == asker) || available == owned {
					w.Fatalf("after node %d has asked, node %d: owned %v, available %v", asker, i, owned, available)
				}
			}
		}
		p := nodes[2].Only()
		if got := slices.Concat(nodes[0].Values[p], nodes[1].Values[p], nodes[2].Values[p]); !slices.Equal(got, []string{"2", "0", "1", "3"}) {
			w.Errorf("values by node: %v", got)
		}
	}, kfake.SeedTopics(1, "orders"))
}

func TestPlainAssignorIgnoresARequest(t *testing.T) {
	bubble(t, func(w *world) {
		var assigned atomic.Int32
		w.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.Balancers(kgo.CooperativeStickyBalancer()),
			kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { assigned.Add(int32(len(p["orders"]))) }))
		time.Sleep(10 * time.Second)
		r := w.open()
		requesting(w, nil, r)
		requesting(w, r, r)
		if owned, available := r.Source.(*Source).Ownership(); owned || !available || assigned.Load() != 1 || r.Away() != "" {
			w.Errorf("owned %v, available %v, held %q; the leader got the partition %d times", owned, available, r.Away(), assigned.Load())
		}
	}, kfake.SeedTopics(1, "orders"))
}

func TestSeveralPartitionsHaveNoSingleOwner(t *testing.T) {
	bubble(t, func(w *world) {
		r := w.open()
		requesting(w, nil, r)
		requesting(w, r, r)
		if owned, available := r.Source.(*Source).Ownership(); owned || available || len(r.Assigned) != 2 {
			w.Errorf("owned %v, available %v, with %d partitions", owned, available, len(r.Assigned))
		}
	}, kfake.SeedTopics(2, "orders"))
}
