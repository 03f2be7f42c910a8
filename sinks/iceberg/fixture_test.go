package iceberg

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/client/iceberg/storage"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

// lake is a namespace of its own in a catalog. Sinks reach the catalog through a gateway.
type lake struct {
	t       *testing.T
	url     string
	config  Config
	name    catalog.Name // of the table that the methods inspect
	client  *catalog.Client
	gateway atomic.Pointer[fault]
	glue    *catalogtest.Glue // nil unless the sinks use Glue's own API
}

// fault handles a commit in place of the gateway. forward sends it to the catalog and returns the status.
type fault func(forward func() int) (status int)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newLake(t *testing.T, catalogURL string) *lake {
	l := &lake{t: t, url: catalogURL, name: catalog.Name{"n" + strings.ToLower(rand.Text()), "events"}}
	gateway := httptest.NewServer(http.HandlerFunc(l.relay))
	t.Cleanup(gateway.Close)
	l.config = Config{Catalog: catalog.Config{URI: gateway.URL, VendedCredentials: true}, Table: l.name.String(), Create: true, Rows: "bytes",
		Snapshots: SnapshotsConfig{Keep: 100}, Compact: true, MergeManifests: true}
	l.client = must(catalog.New(catalog.Config{URI: catalogURL}))
	t.Cleanup(l.client.Close)
	return l
}

// send makes a request to the REST catalog, as another client would.
func (l *lake) send(method, path string, body []byte) (status int, reply []byte) {
	if l.glue != nil {
		return l.sendBesideGlue(method, path, body)
	}
	return l.sendREST(method, path, body)
}

func (l *lake) sendREST(method, path string, body []byte) (status int, reply []byte) {
	request := must(http.NewRequest(method, l.url+path, bytes.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return response.StatusCode, must(io.ReadAll(response.Body))
}

func (l *lake) relay(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	var status int
	var reply []byte
	forward := func() int {
		status, reply = l.send(r.Method, r.RequestURI, body)
		return status
	}
	if f := l.gateway.Load(); f != nil && bytes.Contains(body, []byte(`"requirements"`)) {
		w.WriteHeader((*f)(forward))
	} else {
		w.WriteHeader(forward())
	}
	w.Write(reply)
}

// once applies a fault to the next commit.
func (l *lake) once(f fault) {
	l.gateway.Store(new(fault(func(forward func() int) int {
		l.gateway.Store(nil)
		return f(forward)
	})))
}

func (l *lake) unopened(name string) *Sink {
	s := must(newSink(l.config, sinks.Deps{Stream: "orders", Name: name, SpoolDir: l.t.TempDir(), Log: slog.New(slog.NewTextHandler(l.t.Output(), nil))}))
	l.t.Cleanup(func() { s.Close() })
	return s
}

func (l *lake) sink() *Sink {
	l.t.Helper()
	s := l.unopened("lake")
	if err := s.Open(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	return s
}

func (l *lake) meta() *catalog.Metadata { return must(l.client.Load(l.t.Context(), l.name)).Metadata }

func (l *lake) path() string {
	return "/v1/namespaces/" + l.name[0] + "/tables/" + url.PathEscape(l.name.Table())
}

type object = map[string]any

// alter commits updates as another client would.
func (l *lake) alter(updates ...object) {
	l.t.Helper()
	if status, reply := l.send(http.MethodPost, l.path(), must(json.Marshal(object{"requirements": []object{}, "updates": updates}))); status != http.StatusOK {
		l.t.Fatalf("HTTP %d: %s", status, reply)
	}
}

func (l *lake) setRef(name, kind string, id int64) {
	l.alter(object{"action": "set-snapshot-ref", "ref-name": name, "type": kind, "snapshot-id": id})
}

// edit commits a snapshot without coverage, as another client does.
func (l *lake) edit(e snapshots.Edit) {
	m := l.meta()
	draft := must(l.tree().Write(l.t.Context(), m, e))
	must(l.client.Commit(l.t.Context(), l.name, m.Change().AddSnapshot(draft.Snapshot)))
}

// expireHistory adds a snapshot without coverage and expires all others, as another client's maintenance does.
func (l *lake) expireHistory() {
	l.edit(snapshots.Edit{Operation: "replace"})
	l.expireOthers()
}

// expireOthers expires all snapshots but the current one, and leaves their files.
func (l *lake) expireOthers() {
	m := l.meta()
	must(l.client.Commit(l.t.Context(), l.name, m.Change().RemoveSnapshots(snapshots.Retention{Count: 1}.Expirable(m, time.Now()))))
}

func (l *lake) files() *storage.Files {
	table := must(l.client.Load(l.t.Context(), l.name))
	files := storage.New(storage.Options{Settings: l.config.Catalog.Storage,
		Properties: func(_ context.Context, location string) map[string]string { return table.StorageProperties(location) }})
	l.t.Cleanup(func() { files.Close() })
	return files
}

func (l *lake) tree() snapshots.Tree {
	return snapshots.Tree{Store: l.files(), Cache: new(snapshots.Cache)}
}

// dataFiles reads the manifests of the current snapshot with iceberg-go alone.
func (l *lake) dataFiles() (out []ice.DataFile) {
	current, files := l.meta().Current(), l.files()
	if current == nil {
		return nil
	}
	read := func(location string) io.Reader { return bytes.NewReader(must(files.Read(l.t.Context(), location))) }
	for _, m := range must(ice.ReadManifestList(read(current.ManifestList))) {
		for _, e := range must(ice.ReadManifest(m, read(m.FilePath()), true)) {
			out = append(out, e.DataFile())
		}
	}
	return out
}

// stored returns the files below a folder of a table in a directory.
func (l *lake) stored(folder string) (out []string) {
	filepath.WalkDir(strings.TrimPrefix(l.meta().Location, "file://")+"/"+folder, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !strings.HasSuffix(path, ".metadata.json") {
			out = append(out, "file://"+path)
		}
		return nil
	})
	return out
}

func members(row sinks.StoredRow) datum.Value {
	v := datum.Value{Kind: datum.Object}
	for i, c := range row.Layout.Columns {
		v.Items = append(v.Items, row.Values[i].Named(c.Name))
	}
	return v
}

func bytesOf(v datum.Value) []byte {
	if v.Kind == datum.Null {
		return nil
	}
	return append([]byte{}, v.Text...)
}

// read returns the rows of p in the current snapshot.
func (l *lake) read(t *testing.T, p record.Partition) (out []sinktest.Row) {
	var sources []parquetfile.Source
	for _, f := range l.dataFiles() {
		sources = append(sources, parquetfile.Source{Key: f.FilePath(), Size: f.FileSizeBytes()})
	}
	err := parquetfile.MergeRows(t.Context(), l.files(), sources, &p, record.NewSpanSet(allOffsets), func(row sinks.StoredRow) bool {
		get := members(row).Member
		number := func(name string) int64 { return must(strconv.ParseInt(get(name).String(), 10, 64)) }
		r := record.Record{Offset: row.Offset, Key: bytesOf(get("__kafka_key")), Value: bytesOf(get("__kafka_value")), Timestamp: -1,
			TimestampType: int8(number("__kafka_timestamp_type")), LeaderEpoch: int32(number("__kafka_leader_epoch")),
			ProducerID: number("__kafka_producer_id"), ProducerEpoch: int16(number("__kafka_producer_epoch"))}
		if at := get("__kafka_timestamp"); at.Kind != datum.Null {
			r.Timestamp = at.Int*1000 + int64(at.Nanos)/1e6
		}
		for _, h := range get("__kafka_headers").Items {
			r.Headers = append(r.Headers, record.Header{Key: h.Member("key").Text, Value: bytesOf(h.Member("value"))})
		}
		out = append(out, sinktest.Row{ID: record.ID(bytesOf(get("_twg_record_id"))), Record: r})
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func runSuite(t *testing.T, catalogURL string) {
	runSuiteOn(t, func(t *testing.T) *lake { return newLake(t, catalogURL) })
}

func runSuiteOn(t *testing.T, start func(*testing.T) *lake) {
	sinktest.Run(t, func(t *testing.T) sinktest.Fixture {
		l := start(t)
		return sinktest.Fixture{Topic: "orders", Read: l.read,
			Sink:  func(*testing.T) sinks.Sink { return l.forSuite() },
			Spoil: func(r *record.Record) { r.Timestamp = tablesink.MaxTimestamp + 1 },
			Break: func(*testing.T) func() {
				l.gateway.Store(new(fault(func(func() int) int { return http.StatusServiceUnavailable })))
				return func() { l.gateway.Store(nil) }
			}}
	})
}

func partition(number int32) record.Partition {
	return record.Partition{Cluster: "test", Topic: "orders", TopicID: [16]byte{1}, Number: number}
}

const (
	epoch = 1_700_000_000_000
	hour  = 3_600_000
)

// rows returns a batch with a record for each offset, an hour apart.
func rows(p record.Partition, from, to int64) *sinks.Batch {
	b := &sinks.Batch{Partition: p, Span: record.Span{From: from, To: to}}
	for o := from; o < to; o++ {
		b.Records = append(b.Records, record.Record{Offset: o, Timestamp: epoch + o*hour, Key: fmt.Append(nil, "key-", o), Value: fmt.Appendf(nil, "value-%d.", o),
			Headers: []record.Header{{Key: "a", Value: []byte("1")}, {Key: "b"}}[:o%3]})
	}
	b.IDs = record.NewHasher(p).IDs(nil, b.Records)
	return b
}

func (l *lake) begin(s *Sink, batches ...*sinks.Batch) sinks.Writer {
	l.t.Helper()
	w := must(s.Begin())
	l.t.Cleanup(w.Discard)
	for _, b := range batches {
		if err := w.Add(b); err != nil {
			l.t.Fatal(err)
		}
	}
	return w
}

func (l *lake) try(w sinks.Writer) error {
	_, err := w.Commit(l.t.Context(), nil)
	return err
}

// write commits the batches, and waits for the maintenance that follows.
func (l *lake) write(s *Sink, batches ...*sinks.Batch) {
	l.t.Helper()
	if err := l.try(l.begin(s, batches...)); err != nil {
		l.t.Fatal(err)
	}
	s.shared.Upkeep.Wait()
}

// replay is write for `twgd recover`.
func (l *lake) replay(s *Sink, batches ...*sinks.Batch) {
	l.t.Helper()
	must(l.begin(s, batches...).Commit(sinks.WithReplay(l.t.Context()), nil))
	s.shared.Upkeep.Wait()
}

// holds expects exactly the rows of these batches for their partition.
func (l *lake) holds(batches ...*sinks.Batch) {
	l.t.Helper()
	got := l.read(l.t, batches[0].Partition)
	for _, b := range batches {
		for i := range b.Records {
			if len(got) == 0 {
				l.t.Fatalf("offset %d has no row", b.Records[i].Offset)
			}
			if d := sinktest.Difference(&got[0].Record, &b.Records[i]); d != "" || got[0].ID != b.IDs[i] {
				l.t.Fatalf("offset %d has id %v: %s", b.Records[i].Offset, got[0].ID, d)
			}
			got = got[1:]
		}
	}
	if len(got) > 0 {
		l.t.Fatalf("%d rows too many, from offset %d", len(got), got[0].Record.Offset)
	}
}

func (l *lake) covers(p record.Partition, want ...int64) {
	l.t.Helper()
	var set record.SpanSet
	for pair := range slices.Chunk(want, 2) {
		set.Add(record.Span{From: pair[0], To: pair[1]})
	}
	if got, err := l.unopened("lake").Coverage(l.t.Context(), p); err != nil || got.String() != set.String() {
		l.t.Fatalf("the coverage is %v, %v, want %v", got, err, set)
	}
}

func (l *lake) blocked(err error, text string) {
	l.t.Helper()
	if err == nil || sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), text) {
		l.t.Fatalf("got %v, want the sink to be blocked by %q", err, text)
	}
}
