//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// writeOrdersTable appends the orders to a new table in ten snapshots, and prints its data folder.
const writeOrdersTable = `
import pyarrow.json
orders = pyarrow.json.read_json(sys.argv[1])
catalog().create_namespace_if_not_exists("bench")
table = catalog().create_table(sys.argv[2], orders.schema)
part = -(-len(orders) // 10)
for start in range(0, len(orders), part):
    table.append(orders.slice(start, part))
print(json.dumps(table.location() + "/data"))
`

// compareLakes fails unless two lakes have the same rows, and as many as expected.
const compareLakes = `
import duckdb, json, sys
a, b = (duckdb.execute("select count(*), sum(hash(id, customer, quantity, sku, status, currency, city, email, note, price, gift, created_at))"
                       " from read_parquet(?)", [lake + "/**/*.parquet"]).fetchone() for lake in sys.argv[1:3])
assert a == b and a[0] == int(sys.argv[3]), f"the lakes differ: {a}, {b}"
print("null")
`

// measureIcebergSource loads a table into typed Parquet, and the same data files with the files source.
func measureIcebergSource(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	table, folder := "bench.t"+rand.Text(), ""
	if err := b.inScratch(func(dir string) error {
		var text []byte
		orders, _ := newFlatOrders(b.records, 1, time.Now())
		for _, r := range orders[0] {
			text = append(append(text, r.Value...), '\n')
		}
		input := filepath.Join(dir, "orders.ndjson")
		if err := os.WriteFile(input, text, 0o644); err != nil {
			return err
		}
		return catalog.Python(ctx, writeOrdersTable, nil, &folder, input, table)
	}); err != nil {
		return err
	}
	sources := [2]string{fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: %s}", catalog.URL, table), fmt.Sprintf("files: {from: %q}", folder)}
	var rates [2][]float64
	for range b.runs {
		if err := b.inScratch(func(dir string) error {
			for i, source := range sources {
				own := filepath.Join(dir, fmt.Sprint(i))
				if err := os.Mkdir(own, 0o755); err != nil {
					return err
				}
				u, err := b.runOnce(ctx, own, fmt.Sprintf("\n  - {name: bench, source: {%s}, raw: {to: \"file://%s/raw\"}, "+
					"sinks: [{name: lake, parquet: {to: \"file://%[2]s/lake\", rows: typed, metadata: key}}]}\n", source, own))
				if err != nil {
					return err
				}
				rates[i] = append(rates[i], float64(b.records)/u.cpu.Seconds())
			}
			return servers.PythonJSON(ctx, compareLakes, nil, new(any), dir+"/0/lake", dir+"/1/lake", fmt.Sprint(b.records))
		}); err != nil {
			return err
		}
	}
	b.report.add("Iceberg table to typed Parquet", "records/CPU-s", rates[0])
	b.report.add("the same data files with the files source", "records/CPU-s", rates[1])
	b.report.add("records/CPU-s of the Iceberg source / of the files source", "ratio", ratios(rates[0], rates[1]))
	return nil
}
