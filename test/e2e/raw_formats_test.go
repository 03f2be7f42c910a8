//go:build e2e

package e2e

import (
	"context"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/test/servers"
)

// readRaw reads segments with fastavro and, where DuckDB knows the codec, with DuckDB, and computes
// the checksums of the header and of each block as docs/internals/formats/raw.md says.
const readRaw = `
import json, sys, duckdb, fastavro
def plain(v):
    if isinstance(v, bytes): return v.hex()
    if isinstance(v, dict): return {k: plain(x) for k, x in v.items()}
    if isinstance(v, list): return [plain(x) for x in v]
    return v
table = []
for n in range(256):
    for _ in range(8): n = (n >> 1) ^ (0x82f63b78 if n & 1 else 0)
    table.append(n)
def crc32c(data):
    crc = 0xffffffff
    for b in data: crc = (crc >> 8) ^ table[(crc ^ b) & 255]
    return crc ^ 0xffffffff
def varint(n):
    n = n << 1
    out = 1
    while n > 127: n >>= 7; out += 1
    return out
db = duckdb.connect()
db.load_extension("avro")
out = []
for path in sys.argv[1:]:
    whole = open(path, "rb").read()
    with open(path, "rb") as f:
        reader = fastavro.block_reader(f)
        meta = dict(reader.metadata)
        blocks = []
        for block in reader:
            data = block.bytes_.getvalue()
            rows = list(block)
            sum = rows[-1]["mark"]["crc32c"]
            blocks.append({"rows": [plain(r) for r in rows], "good": crc32c(data[:-(varint(sum) + 1)]) == sum})
    seal = b"".join(k.encode() + b"\0" + meta[k].encode() + b"\0" for k in sorted(meta) if k != "twgd.crc32c") + whole[-16:]
    duck = None
    if meta["avro.codec"] != "zstandard":
        duck = db.execute("select count(*) filter (where kind = 'record'), sum(__kafka_offset) filter (where kind = 'record')::bigint, "
            "max(mark.next) from read_avro(?)", [path]).fetchone()
    out.append({"meta": meta, "sealed": "%08x" % crc32c(seal) == meta["twgd.crc32c"], "blocks": blocks, "duck": duck})
print(json.dumps(out))`

type rawFile struct {
	Meta   map[string]string
	Sealed bool
	Blocks []struct {
		Rows []map[string]any
		Good bool
	}
	Duck []int64 // records, the sum of their offsets, the last next
}

var rawPartition = record.Partition{Cluster: "c", Topic: "_orders", TopicID: [16]byte{0xab, 15: 1}, Number: 4, Generation: 2}

func rawRecords() []record.Record {
	return []record.Record{
		{Offset: 7, Timestamp: 1767225600000, LeaderEpoch: 3, ProducerID: 1 << 40, ProducerEpoch: 2, Transactional: true, Key: []byte("k"), Value: []byte("v"),
			Headers: []record.Header{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte("2")}, {Key: "b"}, {Key: "c", Value: []byte{}}, {Key: "\xff"}}},
		{Offset: 8, Timestamp: -1, TimestampType: record.TimestampNone, LeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, Key: nil, Value: []byte{}},
		{Offset: 10, Timestamp: 1767225600000000, TimestampType: record.TimestampLogAppend, LeaderEpoch: 3, ProducerID: -1, ProducerEpoch: -1, Key: []byte{}, Value: nil},
		{Offset: 11, Timestamp: 0, ProducerID: -1, ProducerEpoch: -1, Value: make([]byte, 100_000)},
	}
}

// rawRow is what a record must look like to fastavro.
func rawRow(r *record.Record) map[string]any {
	bytes := func(b []byte) any {
		if b == nil {
			return nil
		}
		return hex.EncodeToString(b)
	}
	headers := []any{}
	for _, h := range r.Headers {
		if h.Key == "\xff" {
			headers = append(headers, map[string]any{"key": "\ufffd", "value": bytes(h.Value), "key_bytes": "ff"})
			continue
		}
		headers = append(headers, map[string]any{"key": h.Key, "value": bytes(h.Value), "key_bytes": nil})
	}
	row := map[string]any{"kind": "record", "__kafka_topic": rawPartition.Topic, "__kafka_topic_id": hex.EncodeToString(rawPartition.TopicID[:]),
		"__kafka_partition": float64(rawPartition.Number), "__twgd_generation": float64(rawPartition.Generation), "__kafka_offset": float64(r.Offset), "__kafka_timestamp": float64(r.Timestamp), "__kafka_timestamp_type": float64(r.TimestampType),
		"__kafka_leader_epoch": float64(r.LeaderEpoch), "__kafka_producer_id": float64(r.ProducerID), "__kafka_producer_epoch": float64(r.ProducerEpoch),
		"__kafka_transactional": r.Transactional, "__kafka_headers": headers, "__kafka_key": bytes(r.Key), "__kafka_value": bytes(r.Value), "mark": nil}
	if r.TimestampType == record.TimestampNone {
		row["__kafka_timestamp"] = nil
	}
	return row
}

// writeRaw makes a chain of three commits, one of them a gap.
func writeRaw(t *testing.T, b objstore.Bucket, codec string) {
	t.Helper()
	at := time.UnixMilli(1767225600123)
	s, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "s", Codec: codec, Now: func() time.Time { return at }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Begin(t.Context(), rawPartition, func(context.Context) (int64, error) { return 7, nil }); err != nil {
		t.Fatal(err)
	}
	for _, batch := range []*record.Batch{
		{First: 7, Next: 13, LeaderEpoch: 3, Records: rawRecords()},
		{First: 13, Next: 20, LeaderEpoch: -1, Gap: "retention"},
		{First: 20, Next: 21, LeaderEpoch: 4},
	} {
		if st, err := s.Append(t.Context(), rawPartition, []*record.Batch{batch.Weigh(nil)}); err != nil || !st.Ours {
			t.Fatal(st, err)
		}
	}
	if err := s.Verify(t.Context(), rawPartition, func(f raw.Finding) { t.Errorf("%+v", f) }); err != nil {
		t.Fatal(err)
	}
}

// ofPartition is what the header of a file with one partition says.
var ofPartition = map[string]string{"twgd.version": "1", "twgd.stream": "s", "twgd.cluster": "c", "twgd.topic": "_orders",
	"twgd.topic_id": hex.EncodeToString(rawPartition.TopicID[:]), "twgd.partition": "4", "twgd.generation": "2"}

// checkRaw compares what the readers found, file by file or object by object, with what was
// written. meta is what each header must say.
func checkRaw(t *testing.T, codec string, paths []string, meta map[string]string) {
	t.Helper()
	var files []rawFile
	if err := servers.PythonJSON(t.Context(), readRaw, nil, &files, paths...); err != nil {
		t.Fatal(err)
	}
	var got []map[string]any
	var duck [3]int64
	for i, f := range files {
		for k, want := range meta {
			if f.Meta[k] != want {
				t.Errorf("%s: %s is %q, want %q", paths[i], k, f.Meta[k], want)
			}
		}
		if f.Meta["avro.codec"] != codec || !f.Sealed {
			t.Errorf("%s is in %s; its header's checksum is right: %v", paths[i], f.Meta["avro.codec"], f.Sealed)
		}
		for n, b := range f.Blocks {
			if !b.Good {
				t.Errorf("%s: the checksum of block %d is not the one that the documentation says", paths[i], n)
			}
			got = append(got, b.Rows...)
		}
		if codec != "zstandard" {
			duck[0], duck[1], duck[2] = duck[0]+f.Duck[0], duck[1]+f.Duck[1], max(duck[2], f.Duck[2])
		}
	}
	if want := [3]int64{4, 7 + 8 + 10 + 11, 21}; codec != "zstandard" && duck != want {
		t.Errorf("DuckDB says %v, want %v", duck, want)
	}
	records := rawRecords()
	var want []map[string]any
	for i := range records {
		want = append(want, rawRow(&records[i]))
	}
	want = append(want, mark("cursor", 7, 13, 3, nil), mark("gap", 13, 20, -1, "retention"), mark("cursor", 13, 20, -1, nil), mark("cursor", 20, 21, 4, nil))
	if len(got) != len(want) {
		t.Fatalf("%d entries, want %d", len(got), len(want))
	}
	for i := range want {
		if m, ok := got[i]["mark"].(map[string]any); ok {
			delete(m, "crc32c")
		}
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("entry %d is\n%v, want\n%v", i, got[i], want[i])
		}
	}
}

// mark is a row of a cursor or gap, but for its checksum.
func mark(kind string, first, next, epoch int64, reason any) map[string]any {
	row := rawRow(&record.Record{Offset: first, TimestampType: record.TimestampNone, LeaderEpoch: int32(epoch), ProducerID: -1, ProducerEpoch: -1})
	row["kind"] = kind
	row["mark"] = map[string]any{"next": float64(next), "written": float64(1767225600123), "reason": reason}
	return row
}

func TestRawIsReadByOthers(t *testing.T) {
	t.Parallel()
	for _, codec := range avrofile.Codecs {
		t.Run("files "+codec, func(t *testing.T) {
			dir := t.TempDir()
			b, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			writeRaw(t, b, codec)
			paths, _ := filepath.Glob(filepath.Join(dir, "s", rawPartition.Path(), "*.avro"))
			if len(paths) != 1 {
				t.Fatal(paths)
			}
			checkRaw(t, codec, paths, ofPartition)
		})
	}
	s3 := suite.S3
	bucket, err := s3.NewBucket(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, codec := range avrofile.Codecs {
		t.Run("objects "+codec, func(t *testing.T) {
			b, err := objstore.Open(t.Context(), s3.URL(bucket, codec), objstore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer b.Close()
			writeRaw(t, b, codec)
			log := codec
			if codec != "null" {
				log = "snappy"
			}
			checkRaw(t, log, download(t, b, "s/logs/"), map[string]string{"twgd.version": "1", "twgd.stream": "s"})
			fold(t, b, codec)
			segments := download(t, b, "s/"+rawPartition.Path()+"/segments/")
			if len(segments) != 1 {
				t.Fatal(segments)
			}
			checkSegment(t, codec, segments[0])
		})
	}
}

// fold lets another process fold what is in the logs, a day later.
func fold(t *testing.T, b objstore.Bucket, codec string) {
	t.Helper()
	s, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "s", Codec: codec, SpoolDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Begin(t.Context(), rawPartition, fromZero); err != nil {
		t.Fatal(err)
	}
	if err := s.Fold(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// checkSegment reads a segment, in which several commits share a block.
func checkSegment(t *testing.T, codec, path string) {
	t.Helper()
	var files []rawFile
	if err := servers.PythonJSON(t.Context(), readRaw, nil, &files, path); err != nil {
		t.Fatal(err)
	}
	f := files[0]
	rows := 0
	for _, b := range f.Blocks {
		rows += len(b.Rows)
	}
	for k, want := range ofPartition {
		if f.Meta[k] != want {
			t.Errorf("%s is %q, want %q", k, f.Meta[k], want)
		}
	}
	if f.Meta["avro.codec"] != codec || !f.Sealed || rows != 8 || f.Meta["twgd.next"] != "21" || f.Meta["twgd.records"] != "4" {
		t.Errorf("%d entries, %v", rows, f.Meta)
	}
}

// download copies the objects of a folder into files, the oldest first.
func download(t *testing.T, b objstore.Bucket, dir string) (paths []string) {
	t.Helper()
	entries, err := b.List(t.Context(), dir, "", 0)
	if err != nil {
		t.Fatal(err)
	}
	to := t.TempDir()
	for _, e := range slices.Backward(entries) {
		body, err := b.Read(t.Context(), e.Key)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(to, filepath.Base(e.Key))
		if err := os.WriteFile(path, body, 0o644); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	return paths
}

// TestRecipesOfTheGuide_Long runs the queries of docs/reference/reading-raw.md over raw of both layouts. In one
// of them half of the records lie in segments and in the log.
func TestRecipesOfTheGuide_Long(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/reading-raw.md")
	if err != nil {
		t.Fatal(err)
	}
	recipe := func(language, begin, dir string) string {
		t.Helper()
		_, rest, _ := strings.Cut(string(page), "```"+language+"\n"+begin)
		body, _, ok := strings.Cut(rest, "\n```")
		if !ok || !strings.Contains(body, "/var/lib/twgd/raw/orders/") {
			t.Fatalf("the guide has no recipe in %s that begins with %s", language, begin)
		}
		return begin + strings.ReplaceAll(body, "/var/lib/twgd/raw/orders/", dir+"/orders/")
	}
	for _, shared := range []bool{false, true} {
		dir := t.TempDir()
		b, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now().Add(-48 * time.Hour)
		s, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "orders", Codec: "snappy", Shared: shared, Now: func() time.Time { return now }})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		const end = 60
		for n := range int32(2) {
			p := record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{1}, Number: n}
			if _, err := s.Begin(t.Context(), p, fromZero); err != nil {
				t.Fatal(err)
			}
			for next := int64(0); next < end; next += 10 {
				if next == end/2 {
					now = now.Add(30 * time.Hour)
					if err := s.Fold(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				batch := oneBatch(next, next+10)
				batch.Partition = p
				if st, err := s.Append(t.Context(), p, []*record.Batch{batch}); err != nil || !st.Ours {
					t.Fatal(st, err)
				}
			}
			now = now.Add(-30 * time.Hour)
		}
		// print shows what a record is, so the recipe stays as it is in the guide.
		var printed []string
		python := "import json, sys\nlines = []\ndef print(*v): lines.append(str(v[0]) + ' ' + str(v[1]) + ' ' + v[-1].decode())\n" +
			recipe("python", "import fastavro, glob", dir) + "\nsys.stdout.write(json.dumps(lines))"
		if err := servers.PythonJSON(t.Context(), python, nil, &printed); err != nil {
			t.Fatal(err)
		}
		_, query, _ := strings.Cut(recipe("sql", "INSTALL avro; LOAD avro;", dir), "LOAD avro;")
		var selected []string
		if err := servers.PythonJSON(t.Context(), `
import duckdb, json, sys
db = duckdb.connect()
db.load_extension("avro")
print(json.dumps([f"{p} {o} {v}" for p, o, v in db.execute(sys.argv[1]).fetchall()]))`, nil, &selected, query); err != nil {
			t.Fatal(err)
		}
		var want []string
		for n := range 2 {
			for o := range end {
				want = append(want, fmt.Sprintf("%d %d value %d", n, o, o))
			}
		}
		for what, got := range map[string][]string{"fastavro": printed, "DuckDB": selected} {
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Errorf("shared %v: %s finds %d records, want %d: %v", shared, what, len(got), len(want), got[:min(len(got), 5)])
			}
		}
	}
}

// rawOnS3 are stores over one location of a real server, each with a proxy of its own in front.
func rawOnS3(t *testing.T, n int) (stores []*raw.Store, faults []*servers.S3Faults) {
	t.Helper()
	s3 := suite.S3
	bucket, err := s3.NewBucket(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		f, err := servers.NewS3Faults(s3)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		b, err := objstore.Open(t.Context(), f.URL(bucket, "raw"), objstore.Options{Timeout: 5 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { b.Close() })
		s, err := raw.Open(t.Context(), raw.Options{Bucket: b, Stream: "s", Codec: "zstd"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		stores, faults = append(stores, s), append(faults, f)
	}
	return stores, faults
}

func oneBatch(first, next int64) *record.Batch {
	b := &record.Batch{Partition: rawPartition, First: first, Next: next, LeaderEpoch: 1}
	for o := first; o < next; o++ {
		b.Records = append(b.Records, record.Record{Offset: o, Value: fmt.Appendf(nil, "value %d", o)})
	}
	return b.Weigh(nil)
}

// readsBack checks that the chain holds each offset of [0, next) once.
func readsBack(t *testing.T, s *raw.Store, next int64) {
	t.Helper()
	at := int64(0)
	err := s.Read(t.Context(), rawPartition, record.Span{From: 0, To: 1 << 60}, func(b *record.Batch) error {
		for _, r := range b.Records {
			if r.Offset != at || string(r.Value) != fmt.Sprintf("value %d", at) {
				t.Errorf("%d %s stands where %d belongs", r.Offset, r.Value, at)
			}
			at++
		}
		return nil
	})
	if err != nil || at != next {
		t.Errorf("raw holds [0, %d), %v, want %d", at, err, next)
	}
	if err := s.Verify(t.Context(), rawPartition, func(f raw.Finding) { t.Errorf("%+v", f) }); err != nil {
		t.Error(err)
	}
}

func fromZero(context.Context) (int64, error) { return 0, nil }

func TestRawOnS3LosesNoCommitWithItsAnswer_Long(t *testing.T) {
	stores, faults := rawOnS3(t, 1)
	s, f := stores[0], faults[0]
	if _, err := s.Begin(t.Context(), rawPartition, fromZero); err != nil {
		t.Fatal(err)
	}
	next := int64(0)
	put := func(what string, times int, do servers.S3Action) {
		t.Helper()
		f.Clear()
		f.Add(servers.S3Fault{S3Match: servers.S3Match{Op: "PutObject", Key: ".avro"}, Times: times, Do: do})
		end := next + 10 // a retry has more
		for tries := 0; next < end; tries++ {
			st, err := s.Append(t.Context(), rawPartition, []*record.Batch{oneBatch(next, end+int64(tries))})
			switch {
			case err == nil && !st.Ours:
				t.Fatalf("%s: we were told that another writes here: %+v", what, st)
			case err == nil:
				next = st.Next
			case tries == 10:
				t.Fatalf("%s: %v", what, err)
			}
		}
		if f.Left() == times { // a read-back may settle it before all are used up
			t.Errorf("%s: the fault did not happen", what)
		}
	}
	put("503 five times", 5, servers.Unavailable())
	put("the answer is lost", 1, servers.DropAnswer())
	put("all answers are lost for a while", 4, servers.DropAnswer())
	put("the answer comes too late", 2, servers.DelayAnswer(time.Minute))
	f.Clear()
	readsBack(t, s, next)
}

// Four processes take a partition from each other. What each was told to have stored is there once.
func TestRawOnS3HasOneWinnerAnOffset_Long(t *testing.T) {
	stores, _ := rawOnS3(t, 4)
	const end = 200
	var ours [4]int64 // records that each was told to have stored
	var wg sync.WaitGroup
	for i, s := range stores {
		wg.Go(func() {
			for next := int64(0); next < end; {
				began := time.Now()
				head, err := s.Begin(t.Context(), rawPartition, fromZero)
				// On a slow machine a fixed pause would leave no time to commit between takeovers.
				pause := max(200*time.Millisecond, 10*time.Since(began))
				for next = head.Next; err == nil && next < end; {
					var st sinks.Stored
					if st, err = s.Append(t.Context(), rawPartition, []*record.Batch{oneBatch(next, min(end, next+3+int64(i)))}); err != nil || st.Lost {
						break
					}
					ours[i] += st.Next - next
					next = st.Next
				}
				if t.Context().Err() != nil {
					return
				}
				s.End(rawPartition) // another one has it, or takes it over at the same time
				time.Sleep(rand.N(pause))
			}
		})
	}
	wg.Wait()
	if sum := ours[0] + ours[1] + ours[2] + ours[3]; sum > end || sum < end/2 {
		t.Errorf("%v were told that %d of %d are theirs", ours, sum, end)
	}
	readsBack(t, stores[0], end)
}
