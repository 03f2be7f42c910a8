//go:build e2e

package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/test/servers"
)

// largeShare is the divisor of the records for workloads whose records have some kilobytes.
const largeShare = 10

// nestedScript converts the file with DuckDB, which infers the types as twgd does. It reports the CPU time of that
// statement, and fails if twgd's lake has other values.
const nestedScript = `
import duckdb, json, sys, time
d = sys.argv[1]
db = duckdb.connect()
db.execute("set threads = 1; set enable_progress_bar = false")
start = time.process_time()
db.execute(f"copy (from read_ndjson('{d}/all.ndjson')) to '{d}/duckdb.parquet' (compression zstd)")
cpu = time.process_time() - start
digest = "select count(*), sum(hash(id::bigint, note, customer::json::text, tags::json::text, items::json::text)) from read_parquet(?)"
ours, theirs = (db.execute(digest, [f"{d}/{files}"]).fetchone() for files in ("lake/**/*.parquet", "duckdb.parquet"))
assert ours == theirs, f"twgd's rows differ from DuckDB's: {ours}, {theirs}"
print(json.dumps(cpu))
`

// newNestedOrders returns n JSON orders of about 2 KB, with two addresses and a list of items.
func newNestedOrders(n, partitions int, now time.Time) workload {
	rng := rand.New(rand.NewPCG(1, 2))
	vocabulary := strings.Fields("the of and order parcel left door ring twice fragile gift wrap blue red small large cotton steel return after before noon")
	words := func(count int, separator string) string {
		out := make([]string, count)
		for i := range out {
			out[i] = vocabulary[rng.IntN(len(vocabulary))]
		}
		return strings.Join(out, separator)
	}
	address := func() string {
		return fmt.Sprintf(`{"street":"%s street %d","city":%q,"zip":"Z%05d","geo":{"north":%d,"east":%d}}`,
			words(2, " "), rng.IntN(200), words(1, ""), rng.IntN(1e5), rng.IntN(9e6), rng.IntN(9e6))
	}
	w := make(workload, partitions)
	for i := range n {
		items := make([]string, 6+rng.IntN(8))
		for k := range items {
			items[k] = fmt.Sprintf(`{"sku":"SKU-%06d","title":%q,"quantity":%d,"cents":%d,"attributes":{"color":%q,"grams":%d}}`,
				rng.IntN(1e6), words(7, " "), 1+rng.IntN(9), rng.IntN(1e5), words(1, ""), rng.IntN(5000))
		}
		customer := rng.IntN(5_000_000)
		value := fmt.Appendf(nil, `{"id":%d,"customer":{"id":%d,"name":%q,"email":"user%d@example.com","billing":%s,"shipping":%s},"tags":["%s"],"note":%q,"items":[%s]}`,
			i, customer, words(2, " "), customer, address(), address(), words(4, `","`), words(24, " "), strings.Join(items, ","))
		w[i%partitions] = append(w[i%partitions], record.Record{Value: value, Offset: int64(i / partitions), Timestamp: now.UnixMilli()})
	}
	return w
}

// measureNested loads nested JSON from Kafka into Parquet with inferred columns, beside DuckDB reading a file.
func measureNested(ctx context.Context, b *bench) error {
	const topic = "bench_nested"
	w := newNestedOrders(b.records/largeShare, b.partitions, time.Now())
	if err := b.fillTopic(ctx, topic, w); err != nil {
		return err
	}
	var lines bytes.Buffer
	for _, records := range w {
		for i := range records {
			lines.Write(records[i].Value)
			lines.WriteByte('\n')
		}
	}
	var ours, theirs []float64
	for range b.runs {
		if err := b.inScratch(func(dir string) error {
			if err := os.WriteFile(filepath.Join(dir, "all.ndjson"), lines.Bytes(), 0o644); err != nil {
				return err
			}
			u, err := b.loadTopic(ctx, dir, topic, typedLake(dir), "{value: {format: json, others: infer}}")
			if err != nil {
				return err
			}
			var duckDB float64
			err = servers.PythonJSON(ctx, nestedScript, nil, &duckDB, dir)
			ours, theirs = append(ours, float64(w.count())/u.cpu.Seconds()), append(theirs, float64(w.count())/duckDB)
			return err
		}); err != nil {
			return err
		}
	}
	b.report.addRivals("Nested JSON to Parquet", "DuckDB", ours, theirs, 1)
	return nil
}
