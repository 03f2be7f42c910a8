//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	codecavro "github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/codectest"
	shapes "github.com/stream-arrow/twgd/pipeline/codec/column"
)

const typedTopic = "bench_typed"

// typedShare is the divisor of the records that are orders in Avro.
const typedShare = 3

// measureTyped is the broker into raw, and into sinks with a column for each field of an order in
// Avro, beside the parts.
func measureTyped(ctx context.Context, b *bench) error {
	w, lake, db, err := b.typedFlows(ctx, typedTopic, "all")
	if err != nil {
		return err
	}
	if err := b.typedParquet(ctx, w, lake); err != nil {
		return err
	}
	return b.typedPostgres(ctx, w, db)
}

// typedFlows fills a topic with orders, and returns them with the flows into Parquet and Postgres,
// whose rows have that much metadata.
func (b *bench) typedFlows(ctx context.Context, topic, metadata string) (w workload, lake, db flow, err error) {
	if err = b.needPostgres(ctx); err != nil {
		return w, lake, db, err
	}
	if w, err = newOrders(b.records/typedShare, b.partitions, time.Now()); err != nil {
		return w, lake, db, err
	}
	schema := filepath.Join(b.dir, "order.avsc")
	if err = os.WriteFile(schema, []byte(codectest.OrderSchema), 0o644); err != nil {
		return w, lake, db, err
	}
	if _, err = b.kafka.CreateTopic(ctx, topic, int32(b.partitions), nil); err != nil {
		return w, lake, db, err
	}
	if err = w.produce(ctx, b.kafka.Brokers(), topic); err != nil {
		return w, lake, db, fmt.Errorf("producing: %w", err)
	}
	n := w.count()
	f := flow{topic: topic, n: n, metric: "twg_sink_rows_total",
		more: func() (string, error) {
			return fmt.Sprintf("    decode: {value: {format: avro, schema: \"file://%s\"}}\n", schema), nil
		}}
	lake, db = f, f
	lake.name = "raw + typed Parquet"
	lake.sinks = func(dir string) string {
		return fmt.Sprintf("{name: lake, parquet: {to: \"file://%s/lake\", rows: typed, metadata: %s, roll: {age: 2s}}%s}", dir, metadata, b.laneQueue())
	}
	lake.check = func(_ context.Context, dir string) error { return checkParquet(dir, n) }
	db.name = "raw + typed Postgres"
	db.sinks = func(string) string {
		return fmt.Sprintf("{name: typed, postgres: {dsn: %q, table: typed, rows: typed, metadata: %s}%s}", b.dsn, metadata, b.laneQueue())
	}
	db.check = func(ctx context.Context, _ string) error { return b.checkPostgres(ctx, "typed", n) }
	return w, lake, db, nil
}

func (b *bench) typedParquet(ctx context.Context, w workload, f flow) error {
	idle, err := b.idlePass(ctx, f)
	if err != nil {
		return err
	}
	var twgd passes
	var client, segment, plain, ids, decode costs
	for range b.runs {
		p, err := b.pass(ctx, f, idle)
		if err != nil {
			return err
		}
		twgd = append(twgd, p)
		if err := b.typedParts(ctx, w, p, &client, &segment, &plain, &ids, &decode); err != nil {
			return err
		}
	}
	b.report.add("Parquet: twgd", "records/CPU-s", twgd.costs().perCPUSecond(f.n))
	b.report.add("Parquet: twgd, peak memory", "MB", twgd.each(func(p pass) float64 { return float64(p.peak) / 1e6 }), mostMemory)
	b.report.add("ids", "records/CPU-s", ids.perCPUSecond(f.n))
	b.report.add("decoding into columns", "records/CPU-s", decode.perCPUSecond(f.n))
	b.report.add("Parquet: CPU of twgd / client + segment + ids + decoding", "ratio", ratios(sum(twgd.costs()), sum(client, segment, ids, decode)))
	b.report.addSteps(ofBacklog, f.name, twgd, f.n)
	return nil
}

func (b *bench) typedPostgres(ctx context.Context, w workload, f flow) error {
	idle, err := b.idlePass(ctx, f)
	if err != nil {
		return err
	}
	check := f.check
	f.check = nil // counting rows is no part of loading them
	var twgd passes
	var client, segment, plain, ids, decode, bare, loaded, copied costs
	for i := range b.runs {
		if err := b.empty(ctx, "typed", "_twg_coverage"); err != nil {
			return err
		}
		before := serverCPU(b.postgres.PID())
		p, err := b.pass(ctx, f, idle)
		if err != nil {
			return err
		}
		twgd, loaded = append(twgd, p), append(loaded, cost{cpu: serverCPU(b.postgres.PID()) - before})
		if err := check(ctx, ""); err != nil {
			return err
		}
		if err := b.copyAgain(ctx, i == 0, f.n, &bare, &copied); err != nil {
			return err
		}
		if err := b.typedParts(ctx, w, p, &client, &segment, &plain, &ids, &decode); err != nil {
			return err
		}
	}
	b.report.add("Postgres: twgd", "records/CPU-s", twgd.costs().perCPUSecond(f.n))
	b.report.add("Postgres: twgd", "records/s", twgd.costs().perSecond(f.n))
	b.report.add("Postgres: rows/s of twgd / rows/s of the bare COPY", "ratio", ratios(twgd.costs().perSecond(f.n), bare.perSecond(f.n)))
	b.report.add("Postgres: the server while twgd loads", "records/CPU-s", loaded.perCPUSecond(f.n))
	b.report.add("Postgres: the server during the bare COPY", "records/CPU-s", copied.perCPUSecond(f.n))
	b.report.add("Postgres: CPU of twgd / client + segment + ids + decoding + COPY", "ratio", ratios(sum(twgd.costs()), sum(client, segment, ids, decode, bare)))
	b.report.add("Postgres: the same with the server", "ratio", ratios(sum(twgd.costs(), loaded), sum(client, segment, ids, decode, bare, copied)), aim{AtMost: 1.25})
	b.report.addSteps(ofBacklog, f.name, twgd, f.n)
	return nil
}

// copyAgain copies what twgd has written out of its table, and measures a plain COPY of that into an
// empty one of the same kind.
func (b *bench) copyAgain(ctx context.Context, first bool, n int, bare, copied *costs) error {
	if first {
		if _, err := b.db.Exec(ctx, "CREATE TABLE typed_bare (LIKE typed INCLUDING ALL)"); err != nil {
			return err
		}
	}
	if err := b.empty(ctx, "typed_bare"); err != nil {
		return err
	}
	var messages [][]byte
	if _, err := b.db.Exec(ctx, "SET synchronize_seqscans = off"); err != nil { // each scan begins at the first row
		return err
	}
	for at := 0; at < n; at += copyRows {
		var m bytes.Buffer
		query := fmt.Sprintf("COPY (SELECT * FROM typed OFFSET %d LIMIT %d) TO STDOUT (FORMAT binary)", at, copyRows)
		if _, err := b.db.PgConn().CopyTo(ctx, &m, query); err != nil {
			return err
		}
		messages = append(messages, m.Bytes())
	}
	before := serverCPU(b.postgres.PID())
	c, err := measure(func() error {
		for _, m := range messages {
			if _, err := b.db.PgConn().CopyFrom(ctx, bytes.NewReader(m), "COPY typed_bare FROM STDIN (FORMAT binary)"); err != nil {
				return err
			}
		}
		return nil
	})
	*bare, *copied = append(*bare, c), append(*copied, cost{cpu: serverCPU(b.postgres.PID()) - before})
	return errors.Join(err, b.checkPostgres(ctx, "typed_bare", n))
}

func (b *bench) typedParts(ctx context.Context, w workload, p pass, client, segment, plain, ids, decode *costs) error {
	if err := b.rawParts(ctx, typedTopic, w, p, client, segment, plain); err != nil {
		return err
	}
	c, err := measure(func() error { return identify(w) })
	if err != nil {
		return err
	}
	*ids = append(*ids, c)
	c, err = measure(func() error { return decodeOrders(w) })
	*decode = append(*decode, c)
	return err
}

// identify computes the ids of all records, a batch after the other.
func identify(w workload) error {
	hashers := make([]*record.Hasher, len(w))
	for p := range w {
		hashers[p] = record.NewHasher(benchPartition(p))
	}
	var ids []record.ID
	return w.batches(1000, func(p int, records []record.Record) error {
		ids = hashers[p].IDs(ids[:0], records)
		return nil
	})
}

// decodeOrders decodes all values into columns, a batch after the other.
func decodeOrders(w workload) error {
	schema := codec.Schema{Text: codectest.OrderSchema}
	fields, err := codecavro.Format{}.Fields(schema)
	if err != nil {
		return err
	}
	shape, _ := (&shapes.Shape{}).Grow(fields, shapes.Rules{})
	p, err := codecavro.Format{}.Compile(schema, shape)
	if err != nil {
		return err
	}
	batch := shapes.NewBatch(shape)
	return w.batches(1000, func(_ int, records []record.Record) error {
		batch.Truncate(0)
		for i := range records {
			if err := p.Append(batch, records[i].Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// newOrders makes n records in turn for each partition, whose values are orders in Avro.
func newOrders(n, partitions int, now time.Time) (workload, error) {
	schema, err := avro.Parse(codectest.OrderSchema)
	if err != nil {
		return nil, err
	}
	orders := codectest.Orders(min(n, 100_000))
	values := make([][]byte, len(orders))
	for i := range orders {
		if values[i], err = schema.Encode(orders[i].Native()); err != nil {
			return nil, err
		}
	}
	w := make(workload, partitions)
	for i := range n {
		p := i % partitions
		w[p] = append(w[p], record.Record{Key: fmt.Appendf(nil, "%08x", i), Value: values[i%len(values)], Offset: int64(i / partitions),
			Timestamp: now.UnixMilli() + int64(i/100), ProducerID: -1, ProducerEpoch: -1})
	}
	return w, nil
}
