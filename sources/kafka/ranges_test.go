package kafka

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestRangesAsksEachBrokerOnceForStartsAndOnceForEnds(t *testing.T) {
	const partitions, brokers = 1200, 3
	sizes := map[key]int64{{"orders", 0}: 1, {"orders", 700}: 2, {"bills", 700}: 3, {"bills", partitions - 1}: 4}
	bubble(t, func(w *world) {
		var records []*kgo.Record
		for k, n := range sizes {
			for range n {
				records = append(records, &kgo.Record{Topic: k.topic, Partition: k.number})
			}
		}
		w.check(w.client().ProduceSync(w.ctx, records...).FirstErr())
		var requests atomic.Int64
		w.cluster.ControlKey(int16(kmsg.ListOffsets), func(kmsg.Request) (kmsg.Response, error, bool) {
			requests.Add(1)
			return nil, nil, false
		})
		o := w.options()
		o.Topics = []string{"orders", "bills"}
		ranges, err := Ranges(w.ctx, o)
		if err != nil || len(ranges) != 2*partitions || requests.Load() != 2*brokers {
			w.Fatalf("%d ranges with %d requests: %v", len(ranges), requests.Load(), err)
		}
		for p, got := range ranges {
			if want := (record.Span{To: sizes[key{p.Topic, p.Number}]}); got != want {
				w.Errorf("%v has the range %v, want %v", p, got, want)
			}
		}
	}, kfake.Ports(9092, 9093, 9094), kfake.SeedTopics(partitions, "orders", "bills"))
}

func TestRangesReturnsThePartitionsBesideFailedOnes(t *testing.T) {
	bubble(t, func(w *world) {
		w.cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
				{Partition: 2, Offset: 7}, {Partition: 0, ErrorCode: kerr.NotLeaderForPartition.Code},
			}}}
			return resp, nil, true
		})
		ranges, err := Ranges(w.ctx, w.options())
		if !errors.Is(err, kerr.NotLeaderForPartition) || !errors.Is(err, errNotListed) || len(ranges) != 1 {
			w.Fatalf("ranges %v, error %v", ranges, err)
		}
		for p, got := range ranges {
			if p.Number != 2 || got != (record.Span{From: 7, To: 7}) {
				w.Errorf("%v has the range %v", p, got)
			}
		}
	}, kfake.SeedTopics(3, "orders"))
}
