package cli

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
)

// The topics of a damageLab. Accidents happen to the table of the first.
const hit, spared = "hit", "spared"

// damageLab is a stream s with two topics, and a sink db that has a table for each.
type damageLab struct {
	*lab
	kind string // of the sink
	destination
	file string

	// Further options of the source, raw, the sink's kind and the stream. The first three begin with a comma.
	source, raw, options, stream string

	changes bool   // the records are Debezium's events
	value   string // then further options of decode.value, after a comma

	records int
	through time.Time // through which both tables were complete before the accident
	damaged bool      // an audit has failed, so loads may store no time
}

// destination is the storage of a sink, which a test reads without twgd's code.
type destination struct {
	options    string                       // of the sink's kind
	storedTime func(topic string) time.Time // zero if the table shows none
	exec       func(statement string)       // nil unless it is a database
}

// destinations has the kinds of sinks that need no server.
var destinations = map[string]func(*damageLab) destination{"parquet": parquetFolders, "delta": deltaTables, "iceberg": icebergTables}

const timeKey = "twgd.complete-through.s.db"

// parseStored returns the zero time for a text that withdraws the time.
func parseStored(text string) time.Time {
	if at, err := time.Parse(time.RFC3339, strings.TrimSpace(text)); err == nil && at.Unix() > 0 {
		return at
	}
	return time.Time{}
}

func parquetFolders(l *damageLab) destination {
	return destination{options: fmt.Sprintf(`to: "file://%s/db", rows: typed`, l.dir), storedTime: func(topic string) time.Time {
		var text []byte
		for _, path := range l.files(topic, "_twg_complete") {
			text, _ = os.ReadFile(path)
		}
		return parseStored(string(text))
	}}
}

func deltaTables(l *damageLab) destination {
	return destination{options: fmt.Sprintf(`to: "file://%s/db/{topic}"`, l.dir), storedTime: func(topic string) time.Time {
		entries, _ := filepath.Glob(filepath.Join(l.dir, "db", topic, "_delta_log", "*.json"))
		for _, path := range slices.Backward(entries) {
			text, err := os.ReadFile(path)
			l.must(err)
			for line := range strings.Lines(string(text)) {
				var action struct {
					CommitInfo struct {
						Operation           string
						OperationParameters map[string]string
					}
				}
				_ = json.Unmarshal([]byte(line), &action) // other parameters need not be strings
				if action.CommitInfo.Operation == "RESTORE" {
					return time.Time{}
				}
				if stored, found := action.CommitInfo.OperationParameters[timeKey]; found {
					return parseStored(stored)
				}
			}
		}
		return time.Time{}
	}}
}

func icebergTables(l *damageLab) destination {
	catalog := catalogtest.New("file://" + l.dir + "/db")
	server := httptest.NewServer(catalog)
	l.Cleanup(server.Close)
	return destination{options: fmt.Sprintf(`catalog: {uri: %q}, table: "shop.{topic}"`, server.URL), storedTime: func(topic string) time.Time {
		current := catalog.Current("shop", topic)
		if current == nil { // the table was dropped, and has no new snapshot yet
			return time.Time{}
		}
		return parseStored(current.Summary[timeKey])
	}}
}

func newDamageLab(t *testing.T, kind string, open func(*damageLab) destination) *damageLab {
	l := &damageLab{lab: newLab(t, kfake.SeedTopics(1, hit, spared)), kind: kind, stream: "audit: {every: never}"}
	l.file = filepath.Join(l.dir, "twgd.yaml")
	l.destination = open(l)
	return l
}

// configure writes the configuration file.
func (l *damageLab) configure() {
	decoding := "value: {format: json, columns: {id: bigint}}"
	if l.changes {
		decoding = "value: {format: json, unwrap: debezium" + l.value + "}"
	}
	l.must(os.WriteFile(l.file, fmt.Appendf(nil, `version: 2
node: {id: one, data_dir: %[1]s/one, http: "127.0.0.1:0"}
streams:
  - name: s
    source: {kafka: {brokers: [%[2]q], partitions: {hit: [0], spared: [0]}%[3]s}}
    raw: {to: "file://%[1]s/raw", flush: {age: 10ms}%[4]s}
    quarantine: {to: "file://%[1]s/quarantine"}
    decode: {%[9]s}
    %[5]s
    sinks: [{name: db, heartbeat: 1m, %[6]s: {%[7]s%[8]s}}]
`, l.dir, l.broker.ListenAddrs()[0], l.source, l.raw, l.stream, l.kind, l.destination.options, l.options, decoding), 0o644))
}

// send gives each of some topics a record with a new key.
func (l *damageLab) send(topics ...string) {
	l.Helper()
	for _, topic := range topics {
		l.records++
		r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, l.records), Value: fmt.Appendf(nil, `{"id":%d}`, l.records)}
		if l.changes {
			r.Value = fmt.Appendf(nil, `{"op":"c","after":%s,"source":{"table":"first"}}`, r.Value)
		}
		l.must(l.client.ProduceSync(l.Context(), r).FirstErr())
	}
}

// load gives both tables another file or transaction, and notes through what time they are complete.
func (l *damageLab) load() {
	l.Helper()
	l.configure()
	l.send(hit, hit, spared)
	// A single load stores no time if its source takes over five seconds to answer, or its last steps take over ten. That
	// can happen under the race detector on a busy machine, so only a load that took so long may be repeated.
	const shortestLimit, attempts = 5 * time.Second, 3
	for attempt := 1; ; attempt++ {
		began := time.Now()
		l.run(exit.Done, "run --once")
		took := time.Since(began)
		if l.damaged {
			return
		}
		l.through = slices.MinFunc([]time.Time{l.storedTime(hit), l.storedTime(spared)}, time.Time.Compare)
		if !l.through.IsZero() {
			return
		}
		if took < shortestLimit || attempt == attempts {
			l.Fatalf("load %d took %v, and has stored no time", attempt, took)
		}
		l.Logf("repeating a load that took %v, and has stored no time", took)
	}
}

// run runs a command with the configuration file, checks its exit code and some texts, and returns its standard output.
func (l *damageLab) run(code int, line string, texts ...string) string {
	l.Helper()
	return l.wants(code, texts, append(strings.Fields(line), "-c", l.file)...)
}

// waitLine returns the command that checks once whether a topic's table is complete through a time.
func waitLine(topic string, through time.Time) string {
	return "wait s/db --timeout 0s --topic " + topic + " --through " + through.UTC().Format(time.RFC3339)
}

// files returns the files of a topic's table that have a suffix, the oldest first.
func (l *damageLab) files(topic, suffix string) (paths []string) {
	modified := map[string]time.Time{}
	_ = filepath.WalkDir(filepath.Join(l.dir, "db"), func(path string, e fs.DirEntry, err error) error { // files may vanish meanwhile
		if err != nil || !strings.HasSuffix(path, suffix) || !strings.Contains(path[len(l.dir):], "/"+topic) || strings.Contains(path, "_delta_log") {
			return nil
		}
		if info, err := e.Info(); err == nil {
			paths, modified[path] = append(paths, path), info.ModTime()
		}
		return nil
	})
	slices.SortFunc(paths, func(a, b string) int { return modified[a].Compare(modified[b]) })
	return paths
}

// oldestFile returns the first data file of the table that is hit.
func (l *damageLab) oldestFile() string {
	l.Helper()
	paths := l.files(hit, ".parquet")
	if len(paths) == 0 {
		l.Fatal("the table has no data file")
	}
	return paths[0]
}

// expireRaw loads records until raw has deleted the first ones of the topic that is hit.
func (l *damageLab) expireRaw() {
	l.Helper()
	l.stream = "audit: {every: 1d}" // without audits, retention counts no rows
	trimRaw(l)
}

// trimRaw is expireRaw for a stream that keeps its setting for audits.
func trimRaw(l *damageLab) {
	l.Helper()
	l.raw = ", fold: 1s, retain: 1ms"
	for range 30 {
		l.load()
		if chains := decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file); chains[0].Genesis > 0 {
			l.raw = ", retain: 30d"
			l.load()
			return
		}
	}
	l.Fatal("raw has deleted nothing")
}
