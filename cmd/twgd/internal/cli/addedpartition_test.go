package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestRecordsThatAnAddedPartitionLostAreAGap_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.edited(file, "partitions: {orders: [0]}", "topics: [orders], group: g")
	l.produce("0")
	l.wants(exit.Done, nil, "run", "--once", "--strict", "-c", file)

	_, err := kadm.NewClient(l.client).CreatePartitions(l.Context(), 1, "orders")
	l.must(err)
	producer, err := kgo.NewClient(kgo.SeedBrokers(l.broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableClientMetrics())
	l.must(err)
	defer producer.Close()
	for range 10 {
		l.must(producer.ProduceSync(l.Context(), &kgo.Record{Topic: "orders", Partition: 1, Value: []byte("v")}).FirstErr())
	}
	l.must(l.broker.DeleteRecords("orders", 1, 6))

	l.wants(exit.Audit, nil, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Audit, []string{"gap: 6 offsets [0, 6)"}, "audit", "-c", file)
	l.wants(exit.Done, []string{"is accepted"}, "audit", "--rows", "--accept-gaps", "-c", file)
}
