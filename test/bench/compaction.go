//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// The load of the section compaction: rows over some months, and then small commits that are scattered over them.
const firstRows, months, smallCommits, smallRows = 12_000, 24, 300, 50

// scanTables prints a tableScan for each table. The script before it defines source and added.
const scanTables = `
import time
def scan(table):
    db = duck()
    start = time.process_time()
    digest = db.execute(f"select count(*), sum(hash(id, ts, amount, note)) from {source(table)}").fetchone()
    return str(digest), (time.process_time() - start) * 1000
out = []
for table in sys.argv[2:]:
    runs = [(scan(table), scan(table + "_once")) for _ in range(8)][1:]
    loaded, copied = added(table)
    out.append({"Same": all(a[0] == b[0] for a, b in runs), "Many": [a[1] for a, _ in runs], "Once": [b[1] for _, b in runs],
                "Amplification": (loaded + copied) / loaded})
print(json.dumps(out))
`

// In both scripts, added returns the bytes that loads and compactions have written in the last 100 versions.
const (
	icebergScans = `
def source(table):
    return "lake.bench." + table
def added(table):
    sizes = [0, 0]
    for s in catalog().load_table("bench." + table).snapshots()[-100:]:
        sizes[s.summary.operation.value == "replace"] += int(s.summary["added-files-size"] or 0)
    return sizes
` + scanTables
	deltaScans = `
def source(table):
    return f"delta_scan('{sys.argv[1]}/{table}')"
def added(table):
    sizes = [0, 0]
    for entry in sorted(glob.glob(f"{sys.argv[1]}/{table}/_delta_log/*.json"))[-100:]:
        actions = [json.loads(line) for line in open(entry)]
        removed = {a["remove"]["path"] for a in actions if "remove" in a}
        sizes[actions[0]["commitInfo"]["operation"] == "OPTIMIZE"] += sum(a["add"]["size"] for a in actions if "add" in a and a["add"]["path"] not in removed)
    return sizes
` + scanTables
)

// tableScan compares a table with one that got the same records in one commit.
type tableScan struct {
	Same          bool      // they have the same rows
	Many, Once    []float64 // CPU milliseconds of each scan
	Amplification float64
}

// measureCompaction compares DuckDB's scans of partitioned tables after many small commits and after a single one.
func measureCompaction(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	return b.inScratch(func(dir string) error {
		return errors.Join(
			b.compaction(ctx, "Iceberg", dir+"/iceberg", `iceberg: {catalog: {uri: "`+catalog.URL+`"}, table: bench.%s`, icebergScans, catalog.Python),
			b.compaction(ctx, "Delta", dir+"/delta", `delta: {to: "file://`+dir+`/delta/%s"`, deltaScans, servers.DeltaReaders))
	})
}

// compaction measures one format. sink is the start of a sink's options, with a verb for the table.
func (b *bench) compaction(ctx context.Context, format, dir, sink, script string, python func(context.Context, string, any, any, ...string) error) error {
	tables := []string{"appends", "replica"}
	var sinks []string
	for i, keep := range []string{"keep: all", "keep: latest, key: [id], key_from: value, deletes: ignore"} {
		for name, roll := range map[string]string{tables[i]: fmt.Sprint("rows: ", smallRows), tables[i] + "_once": "age: 1d"} {
			sinks = append(sinks, fmt.Sprintf("{name: %s, %s, %s, partition_by: [month(ts)], roll: {%s}}}", name, fmt.Sprintf(sink, name), keep, roll))
		}
	}
	if err := b.sendSmallCommits(ctx, dir, sinks, len(tables)); err != nil {
		return err
	}
	var scans []tableScan
	if err := python(ctx, script, nil, &scans, append([]string{dir}, tables...)...); err != nil {
		return err
	}
	for i, s := range scans {
		name := format + " " + tables[i]
		if !s.Same {
			return fmt.Errorf("%s: the rows differ from those of a single commit", name)
		}
		b.report.add(name+": scan after one commit", "CPU-ms", s.Once)
		b.report.add(fmt.Sprintf("%s: scan after %d commits / after one", name, smallCommits), "ratio", ratios(s.Many, s.Once), aim{AtMost: 2})
		b.report.add(name+": write amplification", "ratio", []float64{s.Amplification})
	}
	return nil
}

// sendSmallCommits runs a node with these sinks, of which some commit each request and the others only when it stops.
func (b *bench) sendSmallCommits(ctx context.Context, dir string, sinks []string, committing int) error {
	address, err := freeAddress()
	if err := errors.Join(err, os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf(`  - {name: bench, source: {http: {listen: %q}}, raw: {to: "file://%s/raw"}, sinks: [%s],
     decode: {value: {format: json, columns: {id: bigint, ts: timestamp, amount: double, note: text}}}}
`, address, dir, strings.Join(sinks, ", ")), nil)
	if err != nil {
		return err
	}
	defer n.kill()
	random, sent := rand.New(rand.NewPCG(1, 1)), 0
	for commit := 0; commit <= smallCommits; commit++ {
		ids := random.Perm(firstRows)
		if commit > 0 {
			ids = ids[:smallRows]
		}
		var body strings.Builder
		for _, id := range ids {
			ts := time.Date(2024, time.Month(1+id%months), 1, 0, 0, id, 0, time.UTC)
			fmt.Fprintf(&body, `{"id":%d,"ts":%q,"amount":%d.25,"note":"order %x"}`, id, ts.Format(time.RFC3339), random.IntN(1000), random.Uint32())
		}
		for postRecords(ctx, http.DefaultClient, address, body.String(), len(ids)) != nil { // the source may not listen yet
			if err := n.sleep(ctx, 50*time.Millisecond); err != nil {
				return errors.Join(err, n.logTail())
			}
		}
		sent += len(ids)
		if _, _, err := n.await(ctx, "twg_sink_rows_total", float64(committing*sent)); err != nil {
			return err
		}
		if err := n.awaitIdle(ctx); err != nil {
			return err
		}
	}
	_, err = n.stop()
	return err
}

// awaitIdle waits until the node uses no CPU, as between commits that are a minute apart.
func (n *node) awaitIdle(ctx context.Context) error {
	for before := time.Duration(-1); ; {
		now := cpuOf(procFile(n.cmd.Process.Pid, "stat"))
		if now == before {
			return nil
		}
		before = now
		if err := n.sleep(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}
