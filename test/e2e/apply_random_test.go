//go:build e2e

package e2e

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed apply.py
var applyScript string

// TWGD_APPLY_SEEDS selects other seeds, separated by commas.
func TestRandomEditsAccidentsAndKillsEndAsAFreshLoad_Long(t *testing.T) {
	t.Parallel()
	house := newLakehouse(t, servers.IcebergOptions{})
	for text := range strings.SplitSeq(cmp.Or(os.Getenv("TWGD_APPLY_SEEDS"), "1,2"), ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		harness.Must(t, err)
		t.Run(text, func(t *testing.T) {
			w := newEditWalk(t, house, seed)
			for round := range 6 {
				w.round(round)
			}
		})
	}
}

var tableKinds = []string{"parquet", "files", "postgres", "iceberg", "delta"}

// editedSink is the part of a sink's configuration that the walk changes.
type editedSink struct {
	name, kind  string
	from        string
	key         int // the number of its columns; 0 keeps all rows
	partitioned bool
	metadata    string // empty for the default
}

// editWalk is a loaded stream that random edits and accidents are applied to.
type editWalk struct {
	*testing.T
	dice     *rand.Rand
	house    *lakehouse
	dir, dsn string
	topic    harness.Topic
	producer *harness.Producer
	node     *harness.Node
	running  bool

	columns map[string]string
	query   int
	sql     string // takes the place of that query
	others  string // empty for the default
	sinks   []editedSink
	erased  []string // people, who send nothing afterwards
}

func newEditWalk(t *testing.T, house *lakehouse, seed uint64) *editWalk {
	w := newEmptyWalk(t, house, seed)
	w.send()
	w.load()
	return w
}

func newEmptyWalk(t *testing.T, house *lakehouse, seed uint64) *editWalk {
	w := &editWalk{T: t, dice: rand.New(rand.NewPCG(seed, 0)), house: house, dir: harness.Dir(t), dsn: suite.Database(t), topic: suite.Topic(t, 2, nil), erased: []string{},
		columns: map[string]string{"id": "bigint", "person": "text", "region": "text", "email": "text", "qty": "bigint", "items": "json"}}
	for _, kind := range tableKinds {
		w.sinks = append(w.sinks, editedSink{name: kind, kind: kind})
	}
	w.producer, w.node = suite.Producer(t, w.topic), suite.Node(t, "a", w.stream("applied"))
	return w
}

var editedQueries = []string{
	"select * replace (md5(email) as email) from s",
	"select id, person, region, qty, length(email) as email from s",
	"select id, person, region, upper(email) as email, id * 2 as twice from s where id % 3 <> 0",
}

// place returns the folder or the table of a sink in one load.
func (w *editWalk) place(load string, k editedSink) string {
	switch k.kind {
	case "postgres":
		return load + "_" + k.name
	case "iceberg":
		return "seed" + filepath.Base(w.Name()) + "." + load + "_" + k.name
	}
	return filepath.Join(w.dir, load, k.name)
}

func (w *editWalk) stream(load string) harness.Stream {
	s := suite.Stream(w.topic, "file://"+filepath.Join(w.dir, load, "raw"))
	s.Source.Kafka = harness.Kafka{Brokers: s.Source.Kafka.Brokers, Partitions: map[string][]int32{w.topic.Name: {0, 1}}}
	s.Decode = map[string]any{"value": map[string]any{"format": "json", "others": cmp.Or(w.others, "extra"), "columns": maps.Clone(w.columns)}}
	s.Tables = []harness.Table{{Name: "clean", SQL: cmp.Or(w.sql, editedQueries[w.query])},
		{Name: "lines", SQL: "select id, person, region, i->>'sku' as sku from s, unnest(json_elements(items)) as i"}}
	for _, k := range w.sinks {
		sink := harness.Sink{Name: k.name, From: k.from}
		text, err := yaml.Marshal(map[string]any{strings.Replace(k.kind, "arrow", "files", 1): w.options(load, k)})
		harness.Must(w, errors.Join(err, yaml.Unmarshal(text, &sink)))
		s.Sinks = append(s.Sinks, sink)
	}
	return s
}

func (w *editWalk) options(load string, k editedSink) map[string]any {
	place, roll := w.place(load, k), map[string]any{"age": "1s"}
	o, partitioning := map[string]any{"to": "file://" + place, "roll": roll}, any([]string{"region"})
	switch k.kind {
	case "postgres":
		o, partitioning = map[string]any{"dsn": w.dsn, "table": place}, nil
	case "iceberg":
		o = map[string]any{"catalog": map[string]any{"uri": w.house.gateway.URL}, "table": place, "roll": roll}
	case "files":
		o["format"], partitioning = "ndjson", "day"
	case "arrow":
		o["format"] = "arrow"
	case "parquet":
		partitioning = "day"
	}
	o["rows"] = "typed"
	if k.metadata != "" {
		o["metadata"] = k.metadata
	}
	if k.partitioned && partitioning != nil {
		o["partition_by"] = partitioning
	}
	if k.key > 0 {
		o["keep"], o["key"], o["key_from"], o["deletes"], o["allow_merges"] = "latest", []string{"person", "region"}[:k.key], "value", "ignore", true
	}
	return o
}

// send produces orders, of which some have a quantity that bigint rejects.
func (w *editWalk) send() {
	records := make([]harness.Record, 60)
	for i := range records {
		id, person := int(w.producer.Count())+i, len(w.erased)+i%12
		records[i] = harness.Record{Partition: int32(person % 2), Key: fmt.Append(nil, "p", person), Value: fmt.Appendf(nil,
			`{"id":%d,"person":"p%d","region":"r%d","email":"p%[2]d@example.com","qty":%[4]v,"items":[{"sku":"a"},{"sku":"b%[1]d"}],"x0":%[1]d,"x1":1,"x2":2}`,
			id, person, w.dice.IntN(3), []float64{1, 2, 3, 4, 2.5}[w.dice.IntN(5)])}
	}
	w.producer.Send(records...)
}

func (w *editWalk) twgd(want int, args ...string) string {
	w.Helper()
	code, printed := w.node.Ask(args...)
	if code != want {
		w.Fatalf("%s exits with code %d, want %d:\n%s", args, code, want, printed)
	}
	return printed
}

// load returns when the sinks have all records.
func (w *editWalk) load() {
	w.Helper()
	if !w.running {
		w.twgd(0, "run", "--once")
		return
	}
	w.node.WaitUntil("all records in the sinks", 2*time.Minute, func(s harness.StreamStatus) bool { return s.Complete(w.producer.Count()) })
}

func (w *editWalk) run(running bool) {
	if running && !w.running {
		w.node.Start()
	} else if w.running && !running {
		w.node.Kill()
	}
	w.running = running
}

func (w *editWalk) round(n int) {
	w.send()
	if w.dice.IntN(3) == 0 {
		w.run(true)
		w.load()
		w.erased = append(w.erased, fmt.Sprint("p", len(w.erased)))
		w.twgd(0, "forget", "--yes", "--key", w.erased[len(w.erased)-1])
	}
	w.run(w.dice.IntN(2) == 0)
	w.load()
	for _, i := range w.dice.Perm(len(w.sinks))[:w.dice.IntN(3)] {
		w.accident(w.sinks[i])
	}
	for range w.dice.IntN(6) {
		w.edit()
	}
	if n%2 == 1 { // so that each seed turns rejects into rows, and back
		w.columns["qty"] = []string{"double", "bigint", "text"}[n/2]
	}
	w.node.Streams[0] = w.stream("applied")
	w.Logf("round %d: running %v, columns %v, query %d, sinks %v, erased %v", n, w.running, w.columns, w.query, w.sinks, w.erased)
	if w.running && w.dice.IntN(2) == 0 {
		w.Log("reloading")
		w.twgd(0, "reload")
	}
	if w.running {
		w.send()
	}
	for range w.dice.IntN(3) {
		w.killApply(time.Duration(w.dice.IntN(1500)) * time.Millisecond)
	}
	w.Log(w.twgd(0, "apply", "--yes"))
	if w.running {
		w.load()
	}
	w.compare(fmt.Sprint("fresh", n))
	w.audit()
	w.twgd(0, "plan", "--check")
}

// audit accepts only keys whose latest record is rejected, which a fresh load has too.
func (w *editWalk) audit() {
	code, report := w.node.Audit("--values")
	if code != 0 && code != 3 {
		w.Fatalf("the audit exits with code %d: %+v", code, report)
	}
	for _, f := range report.Findings {
		if f.Kind != "rows_stale" {
			w.Fatalf("the audit finds %+v", f)
		}
	}
}

func (w *editWalk) edit() {
	k := &w.sinks[w.dice.IntN(len(w.sinks))]
	switch w.dice.IntN(10) {
	case 0:
		w.columns["qty"] = []string{"bigint", "double", "decimal(9,2)", "text"}[w.dice.IntN(4)]
	case 1:
		w.columns[fmt.Sprint("x", w.dice.IntN(3))] = []string{"bigint", "text"}[w.dice.IntN(2)]
	case 2:
		w.query = w.dice.IntN(len(editedQueries))
	case 3, 4, 5:
		k.from = []string{"", "clean", "clean", "lines"}[w.dice.IntN(4)]
	case 6, 7:
		k = &w.sinks[2+w.dice.IntN(3)] // the kinds that can have a key
		k.key = (k.key + 1 + w.dice.IntN(2)) % 3
	case 8:
		k.partitioned = !k.partitioned
	case 9:
		w.sinks = append(w.sinks, editedSink{name: fmt.Sprint(k.kind, len(w.sinks)), kind: k.kind, from: k.from})
	}
	if k.from == "lines" {
		k.key = 0
	}
	if slices.ContainsFunc(w.sinks, func(k editedSink) bool { return k.key > 0 && k.from != "" }) {
		w.query %= 2 // key_from: value excludes the query with a filter
	}
}

// accident damages a sink. Only an audit can see changed contents; a plan must find the rest by itself.
func (w *editWalk) accident(k editedSink) {
	how, place := []string{"drop", "delete", "corrupt"}[w.dice.IntN(3)], w.place("applied", k)
	w.Logf("accident: %s %s", how, k.name)
	if k.kind == "postgres" {
		harness.Exec(w, w.dsn, fmt.Sprintf(map[string]string{"drop": "DROP TABLE %s", "delete": "TRUNCATE %s", "corrupt": "UPDATE %s SET id = -id"}[how], place))
	} else {
		w.python("damage", map[string]any{"kind": k.kind, "place": place, "how": how})
	}
	if how == "corrupt" {
		w.twgd(3, "audit", "--values")
	}
}

// killApply kills an apply some time after it has printed its plan.
func (w *editWalk) killApply(after time.Duration) {
	cmd := w.node.Command("apply", "--yes", "-c", w.node.Config())
	plan, err := cmd.StdoutPipe()
	harness.Must(w, err)
	child, err := servers.Spawn(cmd, syscall.SIGKILL)
	harness.Must(w, err)
	_, _ = plan.Read(make([]byte, 1)) // an error means that it has ended
	if !child.Wait(after) {
		w.Logf("apply is killed after %v", after)
		child.Signal(syscall.SIGKILL)
		child.Wait(time.Minute)
	}
}

func (w *editWalk) python(function string, args map[string]any) (problems []string) {
	w.Helper()
	deltalake, err := servers.DeltaPythonPath(w.Context())
	harness.Must(w, err)
	harness.Must(w, w.house.catalog.Python(w.Context(), applyScript, args, &problems, deltalake, function))
	return problems
}

// compare loads the topic into new destinations with the current configuration.
func (w *editWalk) compare(fresh string) {
	if code, printed := suite.Node(w.T, fresh, w.stream(fresh)).Ask("run", "--once"); code != 0 {
		w.Fatalf("the fresh load exits with code %d:\n%s", code, printed)
	}
	var sinks []map[string]any
	for _, k := range w.sinks {
		sinks = append(sinks, map[string]any{"name": k.name, "kind": k.kind, "applied": w.readable("applied", k), "fresh": w.readable(fresh, k)})
	}
	if problems := w.python("compare", map[string]any{"sinks": sinks, "erased": w.erased}); len(problems) > 0 {
		w.Fatal(strings.Join(problems, "\n"))
	}
}

func (w *editWalk) readable(load string, k editedSink) any {
	place := w.place(load, k)
	if k.kind != "postgres" {
		return place
	}
	return map[string]any{"rows": harness.Query[map[string]json.RawMessage](w, w.dsn, "SELECT to_jsonb(t) FROM "+place+" t"),
		"types": harness.Query[string](w, w.dsn, "SELECT attname || ' ' || format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped ORDER BY 1", place)}
}
