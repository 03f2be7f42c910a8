//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/postgres"
)

// measureLatest compares the Postgres sink with keep: latest to a hand-written COPY into a temporary
// table and INSERT … ON CONFLICT. Both get the same records in the same transactions: each key is
// inserted once and updated twice. The hand-written table has the twelve columns, and no version.
func measureLatest(ctx context.Context, b *bench) error {
	if err := b.needPostgres(ctx); err != nil {
		return err
	}
	w := newWorkload(b.records/postgresShare, b.valueSize, 1, time.Now())
	records, n := w[0], w.count()
	keys := max(n/3, copyRows)
	for i := range records {
		records[i].Key = fmt.Appendf(nil, "%08x", uint32(i%keys)*2654435761)
	}
	var twgd, bare costs
	for pair := range b.pairs {
		table := fmt.Sprint("latest", pair)
		own, err := b.withServerCPU(ctx, func() error { return b.sinkUpserts(ctx, table, records) })
		if err != nil {
			return err
		}
		plain, err := b.withServerCPU(ctx, func() error { return b.bareUpserts(ctx, table, w) })
		if err != nil {
			return err
		}
		var same int
		if err := b.db.QueryRow(ctx, "SELECT count(*) FROM "+table+" JOIN bare_latest USING (__kafka_key, _twg_record_id, __kafka_value)").Scan(&same); err != nil {
			return err
		}
		_, err = b.db.Exec(ctx, "DROP TABLE bare_latest, "+table)
		if err := errors.Join(err, wantRows(same, min(n, keys))); err != nil {
			return err
		}
		twgd, bare = append(twgd, own), append(bare, plain)
	}
	r := &b.report
	r.add("keep: latest", "rows/CPU-s of client and server", twgd.perCPUSecond(n))
	r.add("hand-written COPY and upsert", "rows/CPU-s of client and server", bare.perCPUSecond(n))
	r.add("keep: latest / hand-written, by CPU time", "ratio", ratios(twgd.perCPUSecond(n), bare.perCPUSecond(n)), aim{AtLeast: 0.8})
	r.add("keep: latest / hand-written, by elapsed time", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)))
	return nil
}

// withServerCPU is measure, including the CPU time of PostgreSQL.
func (b *bench) withServerCPU(ctx context.Context, f func() error) (cost, error) {
	if err := b.empty(ctx); err != nil {
		return cost{}, err
	}
	before := serverCPU(b.postgres.PID())
	c, err := measure(f)
	c.cpu += serverCPU(b.postgres.PID()) - before
	return c, err
}

func (b *bench) sinkUpserts(ctx context.Context, table string, records []record.Record) error {
	sink, err := postgres.New(postgres.Options{DSN: b.dsn, Table: table, Create: true, Stream: "bench", Sink: table, Latest: &postgres.Latest{}})
	if err != nil {
		return err
	}
	defer sink.Close()
	if err := sink.Open(ctx); err != nil {
		return err
	}
	p := benchPartition(0)
	for some := range slices.Chunk(records, copyRows) {
		load, err := sink.Begin()
		if err != nil {
			return err
		}
		span := record.Span{From: some[0].Offset, To: some[len(some)-1].Offset + 1}
		if err = load.Add(&sinks.Batch{Partition: p, Span: span, Records: some, IDs: record.NewHasher(p).IDs(nil, some)}); err == nil {
			_, err = load.Commit(ctx, func(context.Context, []sinks.Reject) error { return errors.New("rows were rejected") })
		}
		if load.Discard(); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) bareUpserts(ctx context.Context, like string, w workload) error {
	if _, err := b.db.Exec(ctx, "CREATE TABLE bare_latest (LIKE "+like+" INCLUDING ALL); ALTER TABLE bare_latest DROP _twg_version, DROP _twg_unchanged"); err != nil {
		return err
	}
	var set []string
	for _, c := range strings.Fields(`_twg_record_id __kafka_topic __kafka_partition __kafka_offset __kafka_timestamp __kafka_timestamp_type
		__kafka_leader_epoch __kafka_producer_id __kafka_producer_epoch __kafka_headers __kafka_value`) {
		set = append(set, c+" = EXCLUDED."+c)
	}
	for _, m := range encodeRows(w) {
		if _, err := b.db.PgConn().CopyFrom(ctx, bytes.NewReader(m), "BEGIN; CREATE TEMPORARY TABLE staged (LIKE bare_latest) ON COMMIT DROP; COPY staged FROM STDIN (FORMAT binary)"); err != nil {
			return err
		}
		if _, err := b.db.Exec(ctx, "INSERT INTO bare_latest SELECT * FROM staged ON CONFLICT (__kafka_key) DO UPDATE SET "+strings.Join(set, ", ")+"; COMMIT"); err != nil {
			return err
		}
	}
	return nil
}
