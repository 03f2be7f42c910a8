package harness

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// SendAsIs produces one record in a handmade batch, with a timestamp that no client library would
// send, such as -1 or one after the year 50,000.
func (s *Suite) SendAsIs(t testing.TB, topic Topic, r Record) Record {
	t.Helper()
	return s.SendUncounted(t, topic, r)[0]
}

// SendUncounted produces records in one uncompressed handmade batch. All of them have the relative
// offset 0, as faulty clients have sent them. The broker assigns the offsets itself.
func (s *Suite) SendUncounted(t testing.TB, topic Topic, records ...Record) []Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	listed, err := kadm.NewClient(s.admin).ListTopics(ctx, topic.Name)
	Must(t, err)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10000
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = records[0].Partition, batchOf(records)
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic, rt.TopicID, rt.Partitions = topic.Name, topic.ID, append(rt.Partitions, part)
	req.Topics = append(req.Topics, rt)
	resp, err := s.admin.Broker(int(listed[topic.Name].Partitions[part.Partition].Leader)).Request(ctx, req)
	Must(t, err)
	got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	Must(t, kerr.ErrorForCode(got.ErrorCode))
	for i := range records {
		records[i].Offset = got.BaseOffset + int64(i)
	}
	return records
}

// batchOf encodes a batch of message format 2, whose records have the timestamp of the first.
func batchOf(records []Record) []byte {
	var body []byte
	for _, r := range records {
		record := kmsg.Record{Key: r.Key, Value: r.Value}
		record.Length = int32(len(record.AppendTo(nil)) - 1) // without the length field itself
		body = record.AppendTo(body)
	}
	at := records[0].Timestamp
	b := kmsg.RecordBatch{Magic: 2, PartitionLeaderEpoch: -1, FirstTimestamp: at, MaxTimestamp: at, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, LastOffsetDelta: int32(len(records) - 1), NumRecords: int32(len(records)), Records: body}
	raw := b.AppendTo(nil)
	const lengthAt, crcAt, attributesAt = 8, 17, 21
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-lengthAt-4))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

// Transaction produces records in one transaction and commits or aborts it. Committed records count
// as acknowledged.
func (s *Suite) Transaction(t testing.TB, topic Topic, id string, commit bool, records ...Record) []Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DefaultProduceTopic(topic.Name), kgo.TransactionalID(id))
	Must(t, err)
	defer client.Close()
	Must(t, client.BeginTransaction())
	out := make([]Record, len(records))
	for i, r := range records {
		k, err := client.ProduceSync(ctx, wire(r)).First()
		Must(t, err)
		out[i] = acknowledged(r, k)
	}
	Must(t, client.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
	return out
}

// DeleteGroup removes a group with all its offsets, like their expiry. The group must be empty.
func (s *Suite) DeleteGroup(t testing.TB, topic Topic) {
	t.Helper()
	_, err := kadm.NewClient(s.admin).DeleteGroup(t.Context(), "g-"+topic.Name)
	Must(t, err)
}
