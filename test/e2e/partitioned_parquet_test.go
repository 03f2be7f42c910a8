//go:build e2e

package e2e

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed partitioned_parquet.py
var readPartitioned string

// datedBed is a stream of JSON into typed files that are partitioned by time. Its records have a field dt.
type datedBed struct {
	*retypeBed
	by      string
	columns map[string]string
	want    map[int64]string // rows by id, as partitioned_parquet.py prints them
}

func layDated(t *testing.T, by string) *datedBed {
	b := &datedBed{&retypeBed{lake: harness.Dir(t)}, by, map[string]string{"id": "bigint", "dt": "text", "n": "bigint"}, map[int64]string{}}
	b.bed = layOn(t, suite.Topic(t, 2, map[string]string{"retention.ms": "-1"}), func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": b.columns}}
		s.Sinks = []harness.Sink{harness.ToParquet("lake", "file://"+b.lake)}
		s.Sinks[0].Parquet.Rows, s.Sinks[0].Parquet.PartitionBy = "typed", by
		k := &s.Source.Kafka
		k.Topics, k.Group, k.Session, k.Partitions = nil, "", "", map[string][]int32{k.Topics[0]: {0, 1}}
	})
	return b
}

// march returns the time that is so many hours after the start of 1 March 2025 in UTC.
func march(hours int) time.Time { return time.Date(2025, 3, 1, hours, 0, 0, 0, time.UTC) }

// sendAt sends a record for each time, with n as a field. The zero time means no timestamp.
func (b *datedBed) sendAt(n string, times ...time.Time) {
	var records []harness.Record
	for _, at := range times {
		id := b.Count() + int64(len(records))
		r := harness.Record{Partition: int32(id % 2), Timestamp: at.UnixMilli(), Key: fmt.Append(nil, "key-", id), Value: fmt.Appendf(nil, `{"id":%d,"dt":"own %[1]d","n":%s}`, id, n)}
		day, hour := at.Format(time.DateOnly), fmt.Sprint(at.Hour())
		if at.IsZero() {
			r.Timestamp, day, hour = -1, "None", "None"
		}
		if b.by == "hour" {
			day += " " + hour
		}
		records, b.want[id] = append(records, r), fmt.Sprintf("%d %s own %[1]d", id, day)
	}
	b.Send(records...)
}

// interleaved returns n times in the first days of March, in no order and at both edges of hours.
func interleaved(n, days int) (times []time.Time) {
	for i := range n {
		times = append(times, march(i*7%days*24+i%3*11).Add(time.Duration(i/3%2)*(time.Hour-time.Millisecond)))
	}
	return times
}

// folder returns the topic's folder.
func (b *datedBed) folder() string { return b.glob("s/*~*")[0] }

func (b *datedBed) glob(pattern string) []string {
	b.Helper()
	found, err := filepath.Glob(filepath.Join(b.lake, pattern))
	if err != nil || len(found) == 0 {
		b.Fatalf("nothing matches %s: %v", pattern, err)
	}
	return found
}

func (b *datedBed) wanted() (rows []string) {
	for _, id := range slices.Sorted(maps.Keys(b.want)) {
		rows = append(rows, b.want[id])
	}
	return rows
}

// readable compares what DuckDB and pyarrow read with the records that were sent.
func (b *datedBed) readable() {
	b.Helper()
	var got map[string][]string
	harness.Must(b, servers.PythonJSON(b.Context(), readPartitioned, nil, &got, b.folder(), b.by))
	b.compare("DuckDB", got["DuckDB"], b.wanted())
	b.compare("pyarrow", got["pyarrow"], b.wanted())
}

func TestPartitionByHour_Long(t *testing.T) {
	t.Parallel()
	b := layDated(t, "hour")
	b.sendAt("1", append(interleaved(200, 3), time.Time{})...)
	b.node.Start()
	b.complete(b.Count())
	b.run(0, "201 rows compared with raw, 0 differences", "audit --rows --values --strict")
	b.stop()
	b.readable()
}

const mergeDay = `
import duckdb, glob, os, sys
files = glob.glob(sys.argv[1] + "/*.parquet")
[(key, name)] = duckdb.execute("select decode(key), decode(value) from parquet_kv_metadata(?) where decode(key) like 'twgd.field.%'", [files[0]]).fetchall()
duckdb.execute(f"""copy (from read_parquet({files}, hive_partitioning = false) order by id desc)
    to '{sys.argv[1]}/merged.parquet' (field_ids {{dt__2: {key.split('.')[-1]}}}, kv_metadata {{'{key}': '{name}'}})""")
for f in files:
    os.remove(f)
print("0")
`

func TestPartitionByDayIsRepaired_Long(t *testing.T) {
	t.Parallel()
	b := layDated(t, "day")
	b.sendAt("1", interleaved(60, 5)...)
	b.sendAt("0.5", march(24*20)) // rejected, and alone in its day
	b.sendAt("1", interleaved(10, 5)...)
	b.node.Start()
	b.complete(b.Count())
	b.stop()
	b.columns["n"] = "decimal(12,2)"
	b.run(0, "71 rows rebuilt (1 previously rejected)", "columns retype --column n")
	b.readable()

	b.node.Start()
	b.ready()
	harness.Must(t, os.RemoveAll(b.glob("s/*/dt=2025-03-02")[0]))
	b.run(3, " apply -c ", "audit --rows")
	b.run(3, "has no file for 1 offset", "forget --key key-3 --yes")
	delete(b.want, 3)
	b.run(0, "replayed 13 rows", "recover --sink lake --from 0 --to 100")
	b.run(0, "70 rows compared with raw, 0 differences", "audit --rows --values --strict")
	b.readable()
	b.run(0, "70 rows rebuilt", "sink rebuild s/lake")
	b.readable()

	harness.Must(t, servers.PythonJSON(t.Context(), mergeDay, nil, new(int), b.glob("s/*/dt=2025-03-01")[0]))
	b.run(0, "70 rows compared with raw, 0 differences", "audit --rows --values --strict")
	b.run(3, "merged.parquet", "forget --key key-0 --yes")
	b.stop()

	b.node.Streams[0].Sinks[0].Parquet.PartitionBy = "hour"
	if code, out := b.node.Ask("audit"); code == 0 || !strings.Contains(out, "uses partition_by: day, not hour") {
		t.Errorf("an audit with another partitioning exits with code %d:\n%s", code, out)
	}
}

func TestPartitionByDayIsMovedAndExpires_Long(t *testing.T) {
	t.Parallel()
	b := layDated(t, "day")
	b.sendAt("1", interleaved(50, 5)...)
	b.node.Start()
	b.complete(b.Count())
	b.stop()
	config, err := os.ReadFile(b.node.Config())
	old := filepath.Join(harness.Dir(t), "old.yaml")
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(old, config, 0o600))
	lake := b.node.Streams[0].Sinks[0].Parquet
	b.lake = harness.Dir(t)
	lake.To = "file://" + b.lake
	b.run(0, "", "migrate --from "+old)
	b.run(0, "50 rows compared with raw, 0 differences", "audit --rows --values --strict")
	b.readable()

	lake.Retain = "2s"
	b.node.Start()
	harness.Await(t, "all files and manifests to expire", 2*time.Minute, func() (string, bool) {
		files, _ := filepath.Glob(b.lake + "/s/*/*/*.parquet")
		manifests, _ := filepath.Glob(b.lake + "/s/_ranges/*/*/*.json")
		return fmt.Sprint(files, manifests), len(files)+len(manifests) == 0
	})
	b.run(0, "", "audit --rows --strict")
}

func TestPartitionByDaySurvivesKills_Long(t *testing.T) {
	t.Parallel()
	b := layDated(t, "day")
	b.sendAt("1", interleaved(20_000, 400)...)
	b.node.Streams[0].Sinks[0].Parquet.Roll.Rows = 2500
	files := func() int {
		found, _ := filepath.Glob(b.lake + "/s/*/dt=*/*.parquet")
		return len(found)
	}
	for _, n := range []int{1, 100, 300} { // each partition has 200 days
		b.node.Start()
		harness.Await(t, fmt.Sprint(n, " files"), 2*time.Minute, func() (string, bool) { return fmt.Sprint(files()), files() >= n })
		b.node.Kill()
		t.Logf("killed with %d files", files())
	}
	b.node.Start()
	b.node.WaitUntil("all rows", 5*time.Minute, func(s harness.StreamStatus) bool { return s.Complete(b.Count()) })
	b.run(0, "lake 1", "forget --key key-7 --yes")
	delete(b.want, 7)
	b.run(0, "19999 rows compared with raw, 0 differences", "audit --rows --values --strict")
	b.readable()
}

// sparkDays reads a folder without options. Then it corrupts all but one day, and reads that day.
const sparkDays = `
import glob, json, sys
folder, out = sys.argv[1:]
table = spark.read.parquet(folder)
lines = lambda rows: [" ".join(map(str, r)) for r in sorted(rows.select("id", "dt", "hour", "dt__2").collect())]
result = {"All": lines(table), "Type": dict(table.dtypes)["dt"]}
for f in glob.glob(folder + "/*/*/*.parquet"):
    if "dt=2025-03-02" not in f:
        with open(f, "r+b") as file:
            file.write(bytes(len(open(f, "rb").read())))
result["Day"] = lines(table.where("dt = '2025-03-02'"))
json.dump(result, open(out, "w"))
`

func TestSparkPrunesByDate(t *testing.T) {
	b := layDated(t, "hour")
	b.sendAt("1", append(interleaved(200, 3), time.Time{})...)
	b.node.Start()
	b.complete(b.Count())
	b.stop()
	for _, version := range servers.SparkVersions {
		folder, out := filepath.Join(t.TempDir(), "topic"), filepath.Join(t.TempDir(), "result.json")
		harness.Must(t, os.CopyFS(folder, os.DirFS(b.folder())))
		harness.Must(t, servers.Spark(t.Context(), version, sparkDays, folder, out))
		var got struct {
			All, Day []string
			Type     string
		}
		body, err := os.ReadFile(out)
		harness.Must(t, err)
		harness.Must(t, json.Unmarshal(body, &got))
		b.compare("Spark "+version, got.All, b.wanted())
		b.compare("one day in Spark "+version, got.Day, slices.DeleteFunc(b.wanted(), func(row string) bool { return !strings.Contains(row, "2025-03-02") }))
		if got.Type != "date" {
			t.Errorf("dt has the type %s in Spark %s", got.Type, version)
		}
	}
}
