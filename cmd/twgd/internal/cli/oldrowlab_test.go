package cli

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
)

// oldRowLab is a stream with one sink, db, whose buckets are in memory.
type oldRowLab struct {
	*testing.T
	dir, file string

	source  string // further options of the source, each preceded by a comma
	sink    string // its kind and options
	columns string
	options string // of the decoder, each followed by a comma
	others  string // the option of the decoder
	query   string // empty for none
	retain  string // the option of raw, if any

	records []string // by offset

	mu      sync.Mutex
	buckets map[string]*storetest.FaultBucket
	fault   func(storetest.Call) storetest.Fault // of all buckets; may be nil
}

// sinkKind returns the kind and the options of a sink.
type sinkKind func(*testing.T) string

func parquetSink(*testing.T) string {
	return `parquet: {to: "s3://bucket/db", rows: typed, partition_by: day}`
}

func deltaSink(*testing.T) string { return `delta: {to: "s3://bucket/db"}` }

func icebergSink(t *testing.T) string {
	server := httptest.NewServer(catalogtest.New("s3://bucket/tables"))
	t.Cleanup(server.Close)
	return fmt.Sprintf(`iceberg: {catalog: {uri: %q}, table: shop.orders}`, server.URL)
}

var lakeKinds = map[string]sinkKind{"parquet": parquetSink, "delta": deltaSink, "iceberg": icebergSink}

// forEachKind runs a test for each kind of sink, in parallel.
func forEachKind(t *testing.T, kinds map[string]sinkKind, test func(*testing.T, sinkKind)) {
	t.Parallel()
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

func newLabOf(t *testing.T, kind sinkKind) *oldRowLab {
	dir, err := os.MkdirTemp("", "twgd") // a short path: a socket's may have 107 bytes
	l := &oldRowLab{T: t, dir: dir, file: filepath.Join(dir, "twgd.yaml"), sink: kind(t), columns: "id: bigint, email: text", others: "extra",
		buckets: map[string]*storetest.FaultBucket{}}
	l.must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	l.must(os.Mkdir(filepath.Join(dir, "in"), 0o755))
	return l
}

func (l *oldRowLab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *oldRowLab) open(location *url.URL) objstore.Bucket {
	l.mu.Lock()
	defer l.mu.Unlock()
	path := strings.Trim(location.Path, "/")
	if l.buckets[path] == nil {
		l.buckets[path] = storetest.NewFaultBucket()
		l.buckets[path].Fault(func(c storetest.Call) storetest.Fault {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.fault == nil {
				return storetest.None
			}
			return l.fault(c)
		})
	}
	return l.buckets[path]
}

func (l *oldRowLab) setFault(fault func(storetest.Call) storetest.Fault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = fault
}

// run writes the configuration, runs a command, and returns its exit code and its output.
func (l *oldRowLab) run(ctx context.Context, line string) (code int, stdout, stderr string) {
	tables, from := "", ""
	if l.query != "" {
		tables = fmt.Sprintf("tables: [{name: clean, sql: %q}]", l.query)
		from = "from: clean, "
	}
	l.must(os.WriteFile(l.file, fmt.Appendf(nil, `
version: 2
node: {id: one, data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    rollback: wait
    source: {files: {from: "file://%[1]s/in", shards: 1%[9]s}}
    raw: {to: "s3://bucket/raw", flush: {age: 10ms}, fold: 1s%[2]s}
    quarantine: {to: "s3://bucket/quarantine"}
    decode: {value: {format: json, others: %[8]s, %[7]scolumns: {%[3]s}}}
    %[4]s
    sinks: [{name: db, %[5]s%[6]s}]
`, l.dir, l.retain, l.columns, tables, from, l.sink, l.options, l.others, l.source), 0o644))
	var out, errs bytes.Buffer
	cmd := standard.root()
	cmd.SetArgs(append(strings.Fields(line), "-c", l.file))
	cmd.SetOut(&out)
	cmd.SetErr(&errs)
	code = report(&errs, cmd.ExecuteContext(objstore.WithOpener(ctx, l.open)))
	return code, out.String(), errs.String()
}

// says runs a command, checks its exit code and that it prints some texts, and returns its standard output.
func (l *oldRowLab) says(want int, line string, texts ...string) string {
	l.Helper()
	code, stdout, stderr := l.run(l.Context(), line)
	missing := slices.DeleteFunc(texts, func(text string) bool { return strings.Contains(stdout+stderr, text) })
	if code != want || len(missing) > 0 {
		l.Fatalf("twgd %s ends with %d, want %d; it lacks %q:\n%s%s", line, code, want, missing, stdout, stderr)
	}
	return stdout
}

// endsWith runs a command that succeeds, and compares the last line of its output.
func (l *oldRowLab) endsWith(line, want string) {
	l.Helper()
	if out := l.says(exit.Done, line); !strings.HasSuffix("\n"+out, "\n"+want+"\n") {
		l.Fatalf("the last line of twgd %s is not %q:\n%s", line, want, out)
	}
}

// isSettled expects a plan without steps or notes.
func (l *oldRowLab) isSettled() {
	l.Helper()
	if out := l.says(exit.Done, "plan --check"); !strings.HasPrefix(out, "Nothing to do.") {
		l.Fatalf("the plan is\n%s", out)
	}
}

func address(id int) string { return fmt.Sprintf("p%d@example.com", id) }

func hashed(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }

// offer writes a file with a record for each of some members. Its id is its offset. An empty member stands for an address.
func (l *oldRowLab) offer(members ...string) {
	first := len(l.records)
	for i, member := range members {
		if member == "" {
			member = fmt.Sprintf(`"email":%q`, address(first+i))
		}
		l.records = append(l.records, fmt.Sprintf(`{"id":%d,%s}`, first+i, member))
	}
	path := filepath.Join(l.dir, "in", fmt.Sprintf("%04d.ndjson", first))
	l.must(os.WriteFile(path, []byte(strings.Join(l.records[first:], "\n")+"\n"), 0o644))
	old := time.Now().Add(-time.Hour)
	l.must(os.Chtimes(path, old, old))
}

func (l *oldRowLab) load(members ...string) {
	l.Helper()
	l.offer(members...)
	l.says(exit.Done, "run --once")
}

// firstInRaw returns the number of records that raw has deleted.
func (l *oldRowLab) firstInRaw() int {
	var chains []chainInfo
	l.must(json.Unmarshal([]byte(l.says(exit.Done, "raw ls -o json")), &chains))
	return int(chains[0].Genesis)
}

// expire makes raw delete the records so far, and adds at least one.
func (l *oldRowLab) expire() {
	l.Helper()
	end := len(l.records)
	l.retain = ", retain: 1ms"
	for range 30 {
		l.load("")
		if l.firstInRaw() >= end {
			l.retain = ""
			return
		}
	}
	l.Fatalf("raw still begins at offset %d, want %d", l.firstInRaw(), end)
}

// values returns a column of the sink by offset, as plain text. A null is left out.
func (l *oldRowLab) values(name string) map[int]string {
	l.Helper()
	ctx := objstore.WithOpener(l.Context(), l.open)
	cfg, err := standard.loadConfig(l.file)
	l.must(err)
	r, err := pipeline.OpenRaw(ctx, &cfg.Streams[0])
	l.must(err)
	defer r.Close()
	partitions, err := r.Raw.Partitions(ctx)
	l.must(err)
	sink, err := r.NewSink(ctx, 0)
	l.must(err)
	defer sink.Close()
	l.must(sink.Open(ctx))
	values := map[int]string{}
	for row, err := range sink.(sinks.RowReader).ReadRows(ctx, partitions[0], sinks.Prefix(int64(len(l.records)))) {
		l.must(err)
		at := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == name })
		if at >= 0 && row.Values[at].Kind != sinks.ValueNull {
			values[int(row.Offset)] += strings.ReplaceAll(row.Values[at].Plain(), `": `, `":`) // a doubled row shows
		}
	}
	return values
}

// has compares a column with the results of a function, which returns "" for null.
func (l *oldRowLab) has(name string, of func(id int) string) {
	l.Helper()
	want := map[int]string{}
	for id := range l.records {
		if of(id) != "" {
			want[id] = of(id)
		}
	}
	if got := l.values(name); !maps.Equal(got, want) {
		l.Fatalf("column %s has\n%v, want\n%v", name, got, want)
	}
}
