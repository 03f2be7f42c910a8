//go:build e2e

package main

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/codectest"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	tablesTopic = "bench_tables"

	// typicalQuery keeps three quarters of the orders, and seven columns.
	typicalQuery = `select order_id, customer_id, lower(status) as status, amount * 1.2 as gross, upper(shipping.city) as city,
		date_trunc('hour', created_at) as hour, list_length(items) as lines from bench where status <> 'RETURNED' and amount >= 100`

	// wholeQuery keeps 99% of the orders and all columns, so the sink has as much work as without it.
	wholeQuery = `select order_id, customer_id, lower(status) as status, (amount * 1.2)::numeric(12,2) as amount, upper(currency) as currency,
		created_at, note, shipping, items, labels, payment, gift from bench where status <> 'TEST' and amount >= 100`
)

// typicalInBloblang is typicalQuery for Bento, which holds a decimal without its point.
const typicalInBloblang = `
pipeline:
  processors:
    - avro: {operator: to_json, encoding: binary, schema: %q}
    - mapping: |
        let cents = this.amount.parse_big_decimal(scale: 0).int64()
        root = if this.status != "RETURNED" && $cents >= 10000 {
          {
            "topic": metadata("kafka_topic"), "partition": metadata("kafka_partition"), "offset": metadata("kafka_offset"),
            "order_id": this.order_id, "customer_id": this.customer_id, "status": this.status.lowercase(), "gross": $cents * 12,
            "city": this.shipping.city.uppercase(), "hour": this.created_at - this.created_at %% 3600000000, "lines": this.items.length()
          }
        } else { deleted() }
    - parquet_encode:
        default_compression: zstd
        schema:
          - {name: topic, type: UTF8}
          - {name: partition, type: INT32}
          - {name: offset, type: INT64}
          - {name: order_id, type: UTF8}
          - {name: customer_id, type: INT64}
          - {name: status, type: UTF8}
          - {name: gross, type: DECIMAL64, decimal_precision: 15, decimal_scale: 3}
          - {name: city, type: UTF8}
          - {name: hour, type: INT64}
          - {name: lines, type: INT32}
output:
  file: {codec: all-bytes, path: '%s/lake/bench/peer/${! metadata("kafka_partition") }/${! metadata("kafka_offset") }.parquet'}
`

// typicalDigest hashes the rows of typicalQuery with DuckDB, as expectedRows does. Its arguments say
// how a program stores the partition, the offset and the hour.
const typicalDigest = `
import duckdb, json, sys
rows, total = duckdb.execute(f"""
    select count(*), sum(('0x' || md5(concat_ws(' ', {sys.argv[2]}, order_id, customer_id, status, gross, city, lines))[:16])::ubigint)
    from read_parquet(?)""", [sys.argv[1] + "/lake/**/*.parquet"]).fetchone()
print(json.dumps({"Rows": rows, "Sum": total % 2**64}))
`

// expectedRows returns the digest of typicalQuery over the first n orders, and the rows of wholeQuery.
func expectedRows(n, partitions int) (typical digest, whole int) {
	orders := codectest.Orders(min(n, 100_000))
	for i := range n {
		o := &orders[i%len(orders)]
		if o.Amount < 100_00 {
			continue
		}
		if whole++; o.Status == "RETURNED" {
			continue
		}
		hash := md5.Sum(fmt.Appendf(nil, "%d %d %d %s %d %s %d.%03d %s %d", i%partitions, i/partitions, o.CreatedAt.Truncate(time.Hour).UnixMicro(),
			o.OrderID, o.CustomerID, strings.ToLower(o.Status), 12*o.Amount/1000, 12*o.Amount%1000, strings.ToUpper(o.Shipping.City), len(o.Items)))
		typical.Rows, typical.Sum = typical.Rows+1, typical.Sum+binary.BigEndian.Uint64(hash[:])
	}
	return typical, whole
}

func checkTypical(want digest, columns string) func(context.Context, string) error {
	return func(ctx context.Context, dir string) error {
		var got digest
		if err := checkParquet(dir, want.Rows); err != nil {
			return err
		}
		if err := servers.PythonJSON(ctx, typicalDigest, nil, &got, dir, columns); err != nil || got == want {
			return err
		}
		return fmt.Errorf("the files differ from the query's result: digest %+v, want %+v", got, want)
	}
}

// withTable returns the flow of a typed stream into Parquet, through a query unless that is empty.
func withTable(typed flow, name, query string, rows int) flow {
	f := typed
	f.name, f.metric, f.check = name, "twg_raw_records_total", nil
	f.written = func(dir string) error { return checkParquet(dir, rows) }
	if query == "" {
		return f
	}
	f.sinks = func(dir string) string { return strings.Replace(typed.sinks(dir), "{", "{from: derived, ", 1) }
	f.more = func() (string, error) {
		decode, err := typed.more()
		return decode + fmt.Sprintf("    tables: [{name: derived, sql: %q}]\n", query), err
	}
	return f
}

// measureTables writes orders to Parquet without a table and through two queries, and runs one of them in Bento.
func measureTables(ctx context.Context, b *bench) error {
	_, typed, _, err := b.typedFlows(ctx, tablesTopic, "key")
	if err != nil {
		return err
	}
	want, whole := expectedRows(typed.n, b.partitions)
	flows := []flow{withTable(typed, "no table", "", typed.n), withTable(typed, "all columns", wholeQuery, whole), withTable(typed, "typical query", typicalQuery, want.Rows)}
	flows[2].check = checkTypical(want, "__kafka_partition, __kafka_offset, epoch_us(hour)")
	sole := flows[2]
	sole.name, sole.sole = "typical, no raw", true
	flows = append(flows, sole)
	var rivals []*rival
	for _, f := range flows {
		idle, err := b.idlePass(ctx, f)
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		rivals = append(rivals, &rival{name: f.name, pass: func() (pass, error) { return b.pass(ctx, f, idle) }})
	}
	if slices.Contains(b.peers, "bento") {
		bento, err := b.typicalBento(ctx, want)
		if err != nil {
			return err
		}
		rivals = append(rivals, bento)
	}
	for range b.runs {
		for _, r := range rivals {
			if err := r.run(ctx, b); err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		}
	}
	b.addTables(rivals, typed.n)
	return nil
}

func (b *bench) typicalBento(ctx context.Context, want digest) (*rival, error) {
	program, err := servers.Bento(ctx)
	if err != nil {
		return nil, err
	}
	f := bentoFlow{check: checkTypical(want, `"partition", "offset", hour`),
		steps: func(dir string) string { return fmt.Sprintf(typicalInBloblang, bentoSchema(false), dir) }}
	idle, err := b.bentoIdle(ctx, program, f)
	return &rival{name: "Bento " + servers.BentoVersion, pass: func() (pass, error) { return b.bentoPass(ctx, program, f, tablesTopic, idle) }}, err
}

// addTables reports on the flows of twgd, and on Bento if it follows them.
func (b *bench) addTables(rivals []*rival, n int) {
	const noTable, allColumns, typical, withoutRaw, bento = 0, 1, 2, 3, 4
	cpuRatio := func(i, j int) []float64 { return ratios(sum(rivals[i].passes.costs()), sum(rivals[j].passes.costs())) }
	for i, r := range rivals {
		if b.report.add(r.name, "records/CPU-s", r.passes.costs().perCPUSecond(n)); i != bento {
			b.report.addSteps(ofBacklog, r.name, r.passes, n)
		}
	}
	b.report.add("CPU with all columns / with no table", "ratio", cpuRatio(allColumns, noTable), aim{AtMost: 1.15})
	b.report.add("CPU with the typical query / with no table", "ratio", cpuRatio(typical, noTable), aim{AtMost: 1.15})
	if len(rivals) > bento {
		b.report.addLead("Filter and projection", "Bento", cpuRatio(bento, typical), 10)
		b.report.add("records/CPU-s of twgd without raw / of Bento", "ratio", cpuRatio(bento, withoutRaw))
	}
}
