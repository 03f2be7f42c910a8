//go:build e2e

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// upsertRows is the number of rows in a file of updates, and in a commit.
const upsertRows = 100_000

// sparkMerge loads a merge-on-read table, and merges each file of updates. The first merge is done twice, and warms
// up the JVM. It writes the JVM's CPU time for the others.
const sparkMerge = `
import glob
d, table = sys.argv[1:3]
schema = sys.argv[3].strip("{}").replace(":", "").replace("text", "string")
spark.read.schema(schema).json(d + "/in/0-*").writeTo(table).tableProperty("write.merge.mode", "merge-on-read").create()
def merge(file):
    spark.read.schema(schema).json(file).createOrReplaceTempView("changes")
    spark.sql(f"merge into {table} t using changes c on t.id = c.id when matched then update set * when not matched then insert *")
def cpu():
    return sum(map(int, open(f"/proc/{pid}/stat").read().rsplit(")")[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")
pid = spark._jvm.java.lang.management.ManagementFactory.getRuntimeMXBean().getName().split("@")[0]
files = sorted(glob.glob(d + "/in/1-*"))
merge(files[0])
start = cpu()
for file in files:
    merge(file)
open(d + "/cpu", "w").write(str(cpu() - start))
`

// digestTable prints the number of rows, of keys and of updated rows, and a hash of all values.
const digestTable = `
print(json.dumps([str(v) for v in duck().execute("select count(*), count(distinct id), count(*) filter (year(created_at) = 2027), "
    f"sum(hash(id, customer, quantity, sku, status, currency, city, email, note, price, gift, created_at)) from lake.{sys.argv[1]}").fetchone()]))
`

// measureUpserts updates random keys of an Iceberg table, beside Spark's MERGE.
func measureUpserts(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	var ours, theirs []float64
	keys := (b.records + upsertRows - 1) / upsertRows * upsertRows
	for range b.runs {
		err := b.inScratch(func(dir string) error {
			u, digest, err := b.upsert(ctx, catalog, dir, keys, keys)
			if err != nil {
				return err
			}
			cpu, err := mergeWithSpark(ctx, catalog, dir, digest)
			ours, theirs = append(ours, float64(keys)/u.cpu.Seconds()), append(theirs, float64(keys)/cpu)
			return err
		})
		if err != nil {
			return err
		}
	}
	b.report.addRivals("Iceberg upserts", "Spark MERGE", ours, theirs, 3)
	return nil
}

// measureLargeTable reports the memory for updating random keys of a large Iceberg table.
func measureLargeTable(ctx context.Context, b *bench) (err error) {
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, catalog.Close()) }()
	return b.inScratch(func(dir string) error {
		keys := (b.keys + upsertRows - 1) / upsertRows * upsertRows
		updates := min(keys, 10*upsertRows)
		u, _, err := b.upsert(ctx, catalog, dir, keys, updates)
		if err == nil {
			b.report.add(fmt.Sprintf("updating a table of %d keys: peak RSS", keys), "MiB", []float64{float64(u.peak) / (1 << 20)}, aim{AtMost: 512})
			b.report.add(fmt.Sprintf("updating a table of %d keys", keys), "rows/CPU-s", []float64{float64(updates) / u.cpu.Seconds()})
		}
		return err
	})
}

// upsert loads a table with one run of twgd, and updates it with another. It returns what that one used, including
// its startup and compaction, and the table's digest.
func (b *bench) upsert(ctx context.Context, catalog *servers.IcebergServer, dir string, keys, updates int) (u used, digest []string, err error) {
	table := "bench.t" + rand.Text()
	for stage, n := range []int{keys, updates} {
		if err := writeUpserts(filepath.Join(dir, "in"), stage, n, keys); err != nil {
			return u, nil, err
		}
		u, err = b.runOnce(ctx, dir, fmt.Sprintf(`
  - name: bench
    source: {files: {from: "file://%[1]s/in"}}
    raw: {to: "file://%[1]s/raw"}
    decode: {value: {format: json, columns: %[2]s}}
    sinks: [{name: lake, iceberg: {catalog: {uri: %[3]q}, table: %[4]s, keep: latest, key: [id], key_from: value, deletes: ignore, metadata: key, roll: {rows: %[5]d}}}]
`, dir, flatOrderColumns, catalog.URL, table, []int{10 * upsertRows, upsertRows}[stage]))
		if err != nil {
			return u, nil, err
		}
	}
	if err := catalog.Python(ctx, digestTable, nil, &digest, table); err != nil {
		return u, nil, err
	}
	if got, want := fmt.Sprint(digest[:3]), fmt.Sprint([]int{keys, keys, updates}); got != want {
		return u, nil, fmt.Errorf("the table has %s rows, keys and updates, want %s", got, want)
	}
	return u, digest, nil
}

// writeUpserts writes files with n orders. In stage 1 they are from another year, and each is for another of the keys.
func writeUpserts(dir string, stage, n, keys int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	orders, _ := newFlatOrders(upsertRows, 1, time.Date(2026+stage, 1, 1, 0, 0, 0, 0, time.UTC))
	stride := []int{1, 2654435761}[stage] // a prime
	for first := 0; first < n; first += upsertRows {
		var text []byte
		for i, r := range orders[0] {
			text = append(fmt.Appendf(text, `{"id":%d%s`, (first+i)*stride%keys, r.Value[bytes.IndexByte(r.Value, ','):]), '\n')
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d-%09d.ndjson", stage, first)), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// mergeWithSpark applies the same files to another table, which must get the same digest, and returns its CPU seconds.
func mergeWithSpark(ctx context.Context, catalog *servers.IcebergServer, dir string, want []string) (float64, error) {
	const options = "_JAVA_OPTIONS" // which override those of the tests, that turn the optimizing compiler off
	defer os.Setenv(options, os.Getenv(options))
	os.Setenv(options, "-XX:TieredStopAtLevel=4 -Xmx2g")
	table := "bench.t" + rand.Text()
	if err := catalog.Spark(ctx, sparkMerge, dir, table, flatOrderColumns); err != nil {
		return 0, err
	}
	var digest []string
	if err := catalog.Python(ctx, digestTable, nil, &digest, table); err != nil {
		return 0, err
	}
	if fmt.Sprint(digest) != fmt.Sprint(want) {
		return 0, fmt.Errorf("the digest of Spark's table is %s, and that of twgd's %s", digest, want)
	}
	text, err := os.ReadFile(filepath.Join(dir, "cpu"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(string(text), 64)
}
