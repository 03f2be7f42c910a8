//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
	"github.com/stream-arrow/twgd/test/sharinglab"
)

const writeDeltaScript = `
import deltalake, pyarrow.json, sys
deltalake.write_deltalake(sys.argv[2], pyarrow.json.read_json(sys.argv[1]))
print("null")
`

const countLakeScript = `
import glob, pyarrow.parquet as pq, sys
print(sum(pq.read_metadata(f).num_rows for f in glob.glob(sys.argv[1] + "/**/*.parquet", recursive=True)))
`

// measureSharing loads a Delta table into typed Parquet, alternately from a stand-in for a sharing
// server and, with the files source, from its directory.
func measureSharing(ctx context.Context, b *bench) error {
	return b.inScratch(func(dir string) error {
		server := sharinglab.New(filepath.Join(dir, "table"), log.Print)
		defer server.Listen()()
		if err := b.writeDeltaTable(ctx, filepath.Join(dir, "orders.ndjson"), server.Dir); err != nil {
			return err
		}
		var shared, local []float64
		for range b.runs {
			s, sharedErr := b.loadTable(ctx, fmt.Sprintf("delta_sharing: {profile: %q, table: %s}", server.Profile(), sharinglab.Table))
			l, err := b.loadTable(ctx, fmt.Sprintf(`files: {from: "file://%s"}`, server.Dir))
			if err = errors.Join(sharedErr, err); err != nil {
				return err
			}
			shared, local = append(shared, s), append(local, l)
		}
		b.report.add("Delta Sharing to typed Parquet", "records/CPU-s", shared)
		b.report.add("Delta Sharing: records/CPU-s / of the files source", "ratio", ratios(shared, local))
		return nil
	})
}

func (b *bench) writeDeltaTable(ctx context.Context, file, table string) error {
	orders, _ := newFlatOrders(b.records, 1, time.Now())
	var lines []byte
	for _, r := range orders[0] {
		lines = append(append(lines, r.Value...), '\n')
	}
	if err := os.WriteFile(file, lines, 0o644); err != nil {
		return err
	}
	return servers.DeltaPython(ctx, writeDeltaScript, nil, new(struct{}), file, table)
}

// loadTable returns the records per CPU second, including startup.
func (b *bench) loadTable(ctx context.Context, source string) (rate float64, err error) {
	err = b.inScratch(func(dir string) error {
		u, err := b.runOnce(ctx, dir, fmt.Sprintf(`
  - name: bench
    source: {%s}
    raw: {to: "file://%[2]s/raw"}
    sinks: [{name: lake, parquet: {to: "file://%[2]s/lake", rows: typed, metadata: key}}]
`, source, dir))
		if err != nil {
			return err
		}
		var rows int
		if err = servers.PythonJSON(ctx, countLakeScript, nil, &rows, filepath.Join(dir, "lake")); err == nil && rows != b.records {
			err = fmt.Errorf("the lake has %d rows, want %d", rows, b.records)
		}
		rate = float64(rows) / u.cpu.Seconds()
		return err
	})
	return rate, err
}
