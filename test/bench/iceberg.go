//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureIceberg compares the Iceberg sink with the Parquet sink, and late commits with early ones.
func measureIceberg(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	if err := b.icebergRows(ctx, catalog.URL); err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		sent, err := b.tableCommits(ctx, dir, fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.commits, roll: {rows: 1}}", catalog.URL))
		if err != nil {
			return err
		}
		return checkIceberg(ctx, catalog.URL, "commits", sent)
	})
}

func (b *bench) icebergRows(ctx context.Context, catalog string) error {
	n, table := b.work.count(), ""
	_, err := b.againstParquet(ctx, "Iceberg", flow{
		name: "raw + Iceberg", topic: fullTopic, n: n, metric: "twg_sink_rows_total",
		sinks: func(string) string {
			table = "t" + rand.Text()
			return fmt.Sprintf("{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, roll: {age: 2s}}%s}", catalog, table, b.laneQueue())
		},
		check: func(ctx context.Context, _ string) error { return checkIceberg(ctx, catalog, table, n) },
	})
	return err
}

// againstParquet alternates between the Parquet sink and a table sink, and returns that one's rows per CPU-second.
func (b *bench) againstParquet(ctx context.Context, format string, table flow) ([]float64, error) {
	n := table.n
	flows := [2]flow{{
		name: "raw + Parquet", topic: fullTopic, n: n, metric: "twg_sink_rows_total",
		sinks: func(dir string) string {
			return fmt.Sprintf("{name: lake, parquet: {to: \"file://%s/lake\", roll: {age: 2s}}%s}", dir, b.laneQueue())
		},
		check: func(_ context.Context, dir string) error { return checkParquet(dir, n) },
	}, table}
	var idle [2]used
	var all [2]passes
	for run := range b.runs {
		for i, f := range flows {
			var err error
			if run == 0 {
				if idle[i], err = b.idlePass(ctx, f); err != nil {
					return nil, err
				}
			}
			p, err := b.pass(ctx, f, idle[i])
			if err != nil {
				return nil, err
			}
			all[i] = append(all[i], p)
		}
	}
	parquet, rates := all[0].costs().perCPUSecond(n), all[1].costs().perCPUSecond(n)
	b.report.addPasses(all[1], n)
	b.report.add("twgd with the Parquet sink", "records/CPU-s", parquet)
	b.report.add("rows per CPU-second, "+format+" / Parquet", "ratio", ratios(rates, parquet), aim{AtLeast: 0.9})
	return rates, nil
}

// icebergMetadata is what the bench reads of a table's metadata.
type icebergMetadata struct {
	Current   int64 `json:"current-snapshot-id"`
	Snapshots []icebergSnapshot
}

type icebergSnapshot struct {
	ID      int64 `json:"snapshot-id"`
	Millis  int64 `json:"timestamp-ms"`
	Summary struct {
		Operation string
		Rows      int `json:"total-records,string"`
	}
}

func loadIceberg(ctx context.Context, catalog, table string) (icebergMetadata, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, catalog+"/v1/namespaces/bench/tables/"+table, nil)
	if err != nil {
		return icebergMetadata{}, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return icebergMetadata{}, err
	}
	defer response.Body.Close()
	var loaded struct{ Metadata icebergMetadata }
	if err := json.NewDecoder(response.Body).Decode(&loaded); err != nil {
		return icebergMetadata{}, fmt.Errorf("load the table: %s: %w", response.Status, err)
	}
	return loaded.Metadata, nil
}

// tableState is what the metadata of a lake table says.
type tableState struct {
	rows      int
	snapshots int // without those of compactions
}

func readIceberg(ctx context.Context, catalog, table string) (state tableState, _ error) {
	loaded, err := loadIceberg(ctx, catalog, table)
	for _, s := range loaded.Snapshots {
		if s.ID == loaded.Current {
			state.rows = s.Summary.Rows
		}
		if s.Summary.Operation != "replace" {
			state.snapshots++
		}
	}
	return state, err
}

// checkIceberg compares the row count of the table's current snapshot.
func checkIceberg(ctx context.Context, catalog, table string, want int) error {
	state, err := readIceberg(ctx, catalog, table)
	if err != nil {
		return err
	}
	return wantRows(state.rows, want)
}

// commitWindow is the number of commits that are timed together, so that they include their share
// of compaction and expiry.
const commitWindow = 100

// tableCommits sends one record at a time to a sink that commits each, and returns their number.
func (b *bench) tableCommits(ctx context.Context, dir, sink string) (int, error) {
	address, err := freeAddress()
	if err != nil {
		return 0, err
	}
	n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf("  - {name: bench, source: {http: {listen: %q}}, raw: {to: \"file://%s/raw\"}, "+
		"sinks: [{name: lake, %s}]}\n", address, dir, sink), nil)
	if err != nil {
		return 0, err
	}
	type reading struct{ cpu, seconds float64 }
	readings := []reading{{}}
	last := 2000
	if b.runs == 1 && b.records <= 120_000 { // -quick
		last = 300
	}
	var profiling *cpuProfile
	for sent := 1; sent <= last+commitWindow/2; sent++ {
		for post(ctx, http.DefaultClient, address, `{"n":1}`) != nil { // the source may not listen yet
			if err := n.sleep(ctx, 50*time.Millisecond); err != nil {
				return 0, errors.Join(err, n.kill())
			}
		}
		m, _, err := n.await(ctx, "twg_sink_rows_total", float64(sent))
		if err != nil {
			return 0, errors.Join(err, n.kill())
		}
		readings = append(readings, reading{cpuOf(procFile(n.cmd.Process.Pid, "stat")).Seconds(), m["twg_sink_write_seconds_sum"]})
		switch sent {
		case 100 - commitWindow/2, last - commitWindow/2:
			profiling, err = beginProfile(dir)
		case 100 + commitWindow/2, last + commitWindow/2:
			found, ended := profiling.end()
			if err = ended; err == nil {
				err = b.keepProfile(fmt.Sprint("commit ", sent-commitWindow/2), found)
			}
		}
		if err != nil {
			return 0, errors.Join(err, n.kill())
		}
	}
	if _, err := n.stop(); err != nil {
		return 0, err
	}
	var cpu, wall [2][]float64
	for i, commit := range []int{100, last} {
		from, to := readings[commit-commitWindow/2], readings[commit+commitWindow/2]
		cpu[i], wall[i] = []float64{(to.cpu - from.cpu) * 1000 / commitWindow}, []float64{(to.seconds - from.seconds) * 1000 / commitWindow}
		b.report.add(fmt.Sprintf("commit %d, CPU of twgd", commit), "ms", cpu[i])
		b.report.add(fmt.Sprintf("commit %d, duration", commit), "ms", wall[i])
	}
	b.report.add(fmt.Sprintf("CPU of commit %d / commit 100", last), "ratio", ratios(cpu[1], cpu[0]), aim{AtMost: 1.2})
	b.report.add(fmt.Sprintf("duration of commit %d / commit 100", last), "ratio", ratios(wall[1], wall[0]), aim{AtMost: 1.2})
	return len(readings) - 1, nil
}
