package sinks_test

import (
	"context"
	"fmt"
	"log"

	"github.com/stream-arrow/twgd/sinks"
)

var orders = sinks.Partition{Topic: "orders"}

// write does what twgd does with a Writer. Offset 1 has no record, as after compaction.
func write(w sinks.Writer) {
	defer w.Discard()
	err := w.Add(&sinks.Batch{
		Partition: orders,
		Span:      sinks.Span{From: 0, To: 3},
		Records:   []sinks.Record{{Offset: 0, Value: []byte("tea")}, {Offset: 2, Value: []byte("milk")}},
		IDs:       []sinks.RecordID{{1}, {2}},
	})
	if err == nil {
		_, err = w.Commit(context.Background(), nil)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func ExampleFunc() {
	options := sinks.Func(func(_ context.Context, b *sinks.Batch) error {
		for _, r := range b.Records {
			fmt.Printf("%v offset %d: %s\n", b.Partition, r.Offset, r.Value)
		}
		return nil
	})

	// A program passes the options to AddSink of package app, and twgd does the rest.
	sink, err := options.New(context.Background(), sinks.Deps{})
	if err != nil {
		log.Fatal(err)
	}
	defer sink.Close()
	w, err := sink.Begin()
	if err != nil {
		log.Fatal(err)
	}
	write(w)

	// Output:
	// orders/0 offset 0: tea
	// orders/0 offset 2: milk
}

// Rows are keyed by record id and coverage is a set, so a repeated write changes nothing.
func ExampleNewBufferedWriter() {
	rows, coverage := map[sinks.RecordID]string{}, map[sinks.Partition]sinks.SpanSet{}
	commit := func(_ context.Context, batches []*sinks.Batch) error {
		for _, b := range batches {
			for i, r := range b.Records {
				rows[b.IDs[i]] = string(r.Value)
			}
			covered := coverage[b.Partition]
			covered.Add(b.Span)
			coverage[b.Partition] = covered
		}
		return nil
	}

	write(sinks.NewBufferedWriter(commit))
	write(sinks.NewBufferedWriter(commit))
	fmt.Println(len(rows), "rows cover", coverage[orders])

	// Output:
	// 2 rows cover [0, 3)
}

// A RowReader yields such a row for each record that it has read back from the destination.
func ExampleRecordRow() {
	row := sinks.RecordRow(orders, sinks.RecordID{15: 1}, &sinks.Record{
		Offset: 7, Value: []byte("tea"), Headers: []sinks.Header{{Key: "trace"}},
		TimestampType: sinks.TimestampNone, LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1,
	})
	for i, c := range row.Layout.Columns {
		fmt.Println(c.Name, row.Values[i])
	}

	// Output:
	// _twg_record_id "00000000-0000-0000-0000-000000000001"
	// __kafka_topic "orders"
	// __kafka_partition 0
	// __kafka_offset 7
	// __kafka_timestamp null
	// __kafka_timestamp_type -1
	// __kafka_leader_epoch -1
	// __kafka_producer_id -1
	// __kafka_producer_epoch -1
	// __kafka_headers [{"key":"trace","value":null}]
	// __kafka_key null
	// __kafka_value "dGVh"
}
