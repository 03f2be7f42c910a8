//go:build e2e

package main

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
)

// measurePeriods compares the Parquet sink's CPU time with and without partition_by, for one range of
// records from memory.
func measurePeriods(ctx context.Context, b *bench) error {
	const days = 400
	records := newWorkload(b.records, b.valueSize, 1, time.Now())[0]
	cases := []struct {
		name, by string
		day      func(i int) int
		costs    costs
	}{
		{name: "unpartitioned", by: "none", day: func(int) int { return 0 }},
		{name: "one day", by: "day", day: func(int) int { return 0 }},
		{name: "400 days in order", by: "day", day: func(i int) int { return i * days / len(records) }},
		{name: "400 days interleaved", by: "day", day: func(i int) int { return i % days }},
	}
	for range b.runs {
		for k := range cases {
			c := &cases[k]
			for i := range records {
				records[i].Timestamp = time.Date(2024, 1, 1+c.day(i), 0, 0, 0, 0, time.UTC).UnixMilli() + int64(i%1000)
			}
			spent, err := measure(func() error {
				return b.inScratch(func(dir string) error { return writeRange(ctx, dir, c.by, records) })
			})
			if err != nil {
				return err
			}
			c.costs = append(c.costs, spent)
		}
	}
	for _, c := range cases[1:] {
		b.report.add("CPU of "+c.name+" / unpartitioned", "ratio", ratios(sum(c.costs), sum(cases[0].costs)))
	}
	return nil
}

// writeRange commits the records as one range.
func writeRange(ctx context.Context, dir, by string, records []record.Record) (err error) {
	bucket, err := objstore.Open(ctx, "file://"+dir, objstore.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	sink, err := parquet.New(parquet.Options{Bucket: bucket, Stream: "bench", PartitionBy: by, SpoolDir: dir})
	if err != nil {
		return err
	}
	w, err := sink.Begin()
	if err != nil {
		return err
	}
	defer w.Discard()
	batch := &sinks.Batch{Partition: benchPartition(0)}
	hasher := record.NewHasher(batch.Partition)
	for from := 0; from < len(records); from += 1000 {
		to := min(from+1000, len(records))
		batch.Records, batch.Span = records[from:to], record.Span{From: int64(from), To: int64(to)}
		batch.IDs = hasher.IDs(batch.IDs[:0], batch.Records)
		if err := w.Add(batch); err != nil {
			return err
		}
	}
	receipt, err := w.Commit(ctx, nil)
	return errors.Join(err, wantRows(int(receipt.Rows), len(records)))
}
