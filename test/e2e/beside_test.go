//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// readAvro prints what three readers, which share no code with the project, find in a file:
// fastavro all of it, DuckDB the count and a sum; and whether the checksum in the header is that of
// the entries.
const readAvro = `
import json, sys, io, fastavro, duckdb
def plain(v):
    if isinstance(v, bytes): return {"bytes": v.hex()}
    if isinstance(v, dict): return {k: plain(x) for k, x in v.items()}
    if isinstance(v, list): return [plain(x) for x in v]
    return v if v is None or isinstance(v, (int, str, bool)) else str(v)
def crc32c(data):
    crc = 0xffffffff
    for b in data:
        crc ^= b
        for _ in range(8): crc = (crc >> 1) ^ (0x82f63b78 if crc & 1 else 0)
    return "%08x" % (crc ^ 0xffffffff)
with open(sys.argv[1], "rb") as f:
    r = fastavro.reader(f)
    meta = {k: v for k, v in r.metadata.items() if k.startswith("twgd.")}
    rows = [plain(row) for row in r]
with open(sys.argv[1], "rb") as f:
    blocks = fastavro.block_reader(f)
    entries = b"".join(b.bytes_.getvalue() for b in blocks)
db = duckdb.connect()
db.load_extension("avro")
count, total = db.execute(f"select count(*), sum({sys.argv[2]})::bigint from read_avro(?)", [sys.argv[1]]).fetchone()
print(json.dumps({"meta": meta, "rows": rows, "crc": crc32c(entries), "count": count, "total": total}))`

type avroFile struct {
	Meta         map[string]string
	Rows         []map[string]any
	CRC          string
	Count, Total int
}

var besidePartition = record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{0xab, 15: 1}, Number: 4, Generation: 2}

// readBeside opens the only file below a directory with the foreign readers.
func readBeside(t *testing.T, dir, column string) (f avroFile) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.avro"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files in %s: %v, %v", dir, files, err)
	}
	if err := servers.PythonJSON(t.Context(), readAvro, nil, &f, files[0], column); err != nil {
		t.Fatal(err)
	}
	if f.Meta["twgd.crc32c"] != f.CRC || f.Meta["twgd.version"] != "1" {
		t.Errorf("the header says %v, the entries have %s", f.Meta, f.CRC)
	}
	return f
}

func openDir(t *testing.T) (objstore.Bucket, string) {
	t.Helper()
	dir := t.TempDir()
	b, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b, dir
}

func equal(t *testing.T, row map[string]any, want map[string]any) {
	t.Helper()
	for k, w := range want {
		if row[k] != w {
			t.Errorf("%s is %v, want %v", k, row[k], w)
		}
	}
}

func TestTrailIsReadByOthers_Long(t *testing.T) {
	t.Parallel()
	b, dir := openDir(t)
	w := rejects.NewWriter(rejects.Options{Bucket: b, Stream: "s", Node: "n", Instance: "i"})
	at := time.Date(2026, 1, 2, 3, 4, 5, 600_000_000, time.UTC)
	err := w.Append(t.Context(), []rejects.Entry{
		{Partition: besidePartition, Span: record.Span{From: 7, To: 8}, Sink: "db", Reason: "sink", Detail: "22001 ü", ID: record.ID{1, 2, 15: 9}, At: at},
		{Partition: besidePartition, Span: record.Span{From: 10, To: 1 << 40}, Reason: "skip", At: at},
	})
	if err != nil {
		t.Fatal(err)
	}
	f := readBeside(t, filepath.Join(dir, "s", "_trail", "new"), `"from"`)
	if len(f.Rows) != 2 || f.Count != 2 || f.Total != 17 || f.Meta["twgd.node"] != "n" {
		t.Fatalf("%+v", f)
	}
	equal(t, f.Rows[0], map[string]any{"cluster": "c", "topic": "orders", "topic_id": "ab000000000000000000000000000001", "partition": 4.0,
		"generation": 2.0, "from": 7.0, "to": 8.0, "sink": "db", "reason": "sink", "detail": "22001 ü",
		"record_id": "01020000-0000-0000-0000-000000000009", "at": "2026-01-02 03:04:05.600000+00:00"})
	equal(t, f.Rows[1], map[string]any{"to": float64(1 << 40), "sink": "", "detail": nil, "record_id": nil})
}

func TestQuarantineIsReadByOthers_Long(t *testing.T) {
	t.Parallel()
	b, dir := openDir(t)
	q := quarantine.New(quarantine.Options{Bucket: b, Stream: "s", Node: "n-1~i", Budget: 8 << 20})
	large := bytes.Repeat([]byte("x"), 100_000)
	var rejects []sinks.Reject
	for i := range int64(10) { // more than one block
		rejects = append(rejects, sinks.Reject{Partition: besidePartition, Offset: i, ID: record.ID{1, 2, 15: 9}, Reason: "oversize",
			Record: &record.Record{Offset: i, Key: []byte{}, Value: large, Timestamp: 1_700_000_000_000_000, LeaderEpoch: 3, ProducerID: -1, ProducerEpoch: -1}})
	}
	rejects[1].Detail = "22001 ü"
	rejects[1].Record = &record.Record{Offset: 1, Timestamp: -1, TimestampType: record.TimestampNone,
		Headers: []record.Header{{Key: "a"}, {Key: "a", Value: []byte{}}, {Key: "\xff", Value: []byte("v")}}}
	q.Offer(rejects, "db")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := q.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	f := readBeside(t, filepath.Join(dir, "s", "db"), "__kafka_offset")
	if len(f.Rows) != 10 || f.Count != 10 || f.Total != 45 || f.Meta["twgd.count"] != "10" {
		t.Fatalf("%d rows, %d, %d, %v", len(f.Rows), f.Count, f.Total, f.Meta)
	}
	equal(t, f.Rows[0], map[string]any{"_twg_record_id": "01020000-0000-0000-0000-000000000009", "__kafka_topic": "orders", "__kafka_partition": 4.0,
		"__kafka_offset": 0.0, "__kafka_timestamp": 1.7e15, "__kafka_timestamp_type": 0.0, "__kafka_leader_epoch": 3.0, "__kafka_producer_id": -1.0,
		"__kafka_producer_epoch": -1.0, "reason": "oversize", "sink": "db", "detail": nil, "cluster": "c", "generation": 2.0,
		"topic_id": "ab000000000000000000000000000001", "key_size": 0.0, "value_size": 100_000.0, "headers_count": 0.0})
	if v := f.Rows[0]["__kafka_value"].(map[string]any)["bytes"].(string); len(v) != 2*64<<10 {
		t.Errorf("the preview has %d bytes", len(v)/2)
	}
	equal(t, f.Rows[0]["__kafka_key"].(map[string]any), map[string]any{"bytes": ""})
	equal(t, f.Rows[1], map[string]any{"__kafka_timestamp": nil, "__kafka_timestamp_type": -1.0, "__kafka_key": nil, "__kafka_value": nil,
		"detail": "22001 ü", "key_size": nil, "value_size": nil, "headers_count": 3.0})
	headers := f.Rows[1]["__kafka_headers"].([]any)
	equal(t, headers[0].(map[string]any), map[string]any{"key": "a", "value": nil, "key_bytes": nil})
	equal(t, headers[1].(map[string]any)["value"].(map[string]any), map[string]any{"bytes": ""})
	equal(t, headers[2].(map[string]any)["key_bytes"].(map[string]any), map[string]any{"bytes": "ff"})
}

// readDuplicates runs the query of docs/internals/formats/duplicates.md.
const readDuplicates = `
import json, sys, duckdb
db = duckdb.connect()
db.load_extension("avro")
print(json.dumps([str(row) for row in db.execute(sys.argv[1]).fetchall()]))`

func TestTheDuplicateLogIsReadByOthers_Long(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/internals/formats/duplicates.md")
	harness.Must(t, err)
	_, query, _ := strings.Cut(string(page), "```sql")
	query, _, _ = strings.Cut(query, "```")
	for _, shared := range []bool{false, true} {
		b, dir := openDir(t)
		store, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "orders", Codec: "snappy", Shared: shared})
		harness.Must(t, err)
		_, err = store.Begin(t.Context(), besidePartition, func(context.Context) (int64, error) { return 0, nil })
		harness.Must(t, err)
		for _, offset := range []int64{100, 1 << 40} {
			one := raw.Duplicate{Offset: offset, ID: record.ID{1, 15: 0xfe}, Original: [8]byte{7: 0xef}}
			harness.Must(t, store.Duplicates().Append(t.Context(), raw.Duplicates{besidePartition: {one}}))
		}
		harness.Must(t, store.Close())
		var got []string
		harness.Must(t, servers.PythonJSON(t.Context(), readDuplicates, nil, &got, strings.Replace(query, "/var/lib/twgd/raw", dir, 1)))
		const ids = "UUID('01000000-0000-0000-0000-0000000000fe'), '00000000000000ef')"
		if want := []string{"('orders', 4, 100, " + ids, "('orders', 4, 1099511627776, " + ids}; !slices.Equal(got, want) {
			t.Errorf("shared %v: DuckDB finds %q, want %q", shared, got, want)
		}
	}
}
