//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// killSwitch kills a process instead of passing on one of its writes.
type killSwitch struct {
	mu      sync.Mutex
	process *os.Process // nil while all writes pass
	left    int         // writes that may pass
}

// passes counts a write.
func (k *killSwitch) passes() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.process == nil {
		return true
	}
	if k.left > 0 {
		k.left--
		return true
	}
	_ = k.process.Kill() // an earlier write may have done so
	return false
}

// run runs a command, and reports whether it was killed because it needs more than this number of writes.
func (k *killSwitch) run(t *testing.T, cmd *exec.Cmd, writes int) (killed bool) {
	t.Helper()
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	k.mu.Lock()
	err := cmd.Start()
	k.process, k.left = cmd.Process, writes
	k.mu.Unlock()
	harness.Must(t, err)
	err = cmd.Wait()
	k.mu.Lock()
	k.process = nil
	k.mu.Unlock()
	if err != nil && cmd.ProcessState.Exited() {
		t.Fatalf("%q: %v:\n%s", cmd.Args, err, &out)
	}
	return err != nil
}

// manyTables is a sink with the tables orders, users and items. The topics orders_eu and orders_us share the first.
type manyTables struct {
	*testing.T
	killSwitch
	dir       string
	raw       string
	sink      string // its kind and location, without the closing brace
	prefix    string // of the topics
	producers map[string]*harness.Producer
	declared  []string
	decoding  string              // further options of decode.value, each after a comma
	rows      map[string][]string // the ids and names that each table must have
	others    int                 // rows of another stream among them

	house *lakehouse // nil for Delta
	lake  string     // the location of the Delta tables
}

func newManyTables(t *testing.T, format string) *manyTables {
	m := newEmptyManyTables(t, format)
	for _, topic := range []string{"orders_eu", "orders_us", "users", "items"} {
		m.send(topic, "")
		m.send(topic, "")
	}
	m.twgd(0, "run --once")
	return m
}

// newEmptyManyTables creates neither topics nor tables.
func newEmptyManyTables(t *testing.T, format string) *manyTables {
	t.Parallel()
	m := &manyTables{T: t, dir: harness.Dir(t), producers: map[string]*harness.Producer{}, rows: map[string][]string{}}
	m.prefix = suite.Topic(t, 1, nil).Name + "-"
	m.raw = m.throughSwitch(suite.Bucket(t, "raw"))
	if format == "iceberg" {
		m.house = newLakehouse(t, servers.IcebergOptions{})
		m.house.gateway.Intercept(func(*servers.CatalogPost) servers.GatewayReply {
			if !m.passes() {
				return servers.CutConnection
			}
			return servers.CatalogResponse
		})
		m.sink = fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: 'sales.{topic}'", m.house.gateway.URL)
	} else {
		m.lake = suite.Bucket(t, "lake")
		m.sink = fmt.Sprintf("delta: {to: %q", strings.Replace(m.throughSwitch(m.lake), "/lake?", "/lake/{topic}?", 1))
	}
	return m
}

// rewriteState matches the progress of a rewrite, the state of a replacement, and the commits of a Delta table.
var rewriteState = regexp.MustCompile(`/_rebuild/(sinks|staged)/|/_delta_log/`)

// throughSwitch returns a location of the S3 server whose writes the kill switch counts. A short run counts only those
// of rewriteState.
func (m *manyTables) throughSwitch(location string) string {
	target, err := url.Parse(suite.S3.Endpoint())
	harness.Must(m, err)
	proxy := httputil.NewSingleHostReverseProxy(target) // it keeps the header Host, which is signed
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isWrite := r.Method != http.MethodGet && r.Method != http.MethodHead
		if isWrite && (long || rewriteState.MatchString(r.URL.Path)) && !m.passes() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	m.Cleanup(server.Close)
	return strings.Replace(location, url.QueryEscape(suite.S3.Endpoint()), url.QueryEscape(server.URL), 1)
}

// send produces a record to each of the two partitions of a topic. more has further fields.
func (m *manyTables) send(topic, more string) {
	if m.producers[topic] == nil {
		m.producers[topic] = suite.Producer(m, suite.TopicNamed(m, m.prefix+topic, 2, nil))
	}
	table, _, _ := strings.Cut(topic, "_")
	for partition := range int32(2) {
		id := len(m.rows[table])
		m.rows[table] = append(m.rows[table], fmt.Sprintf(`%d,"%s-%[1]d"`, id, topic))
		m.producers[topic].Send(harness.Record{Partition: partition, Value: fmt.Appendf(nil, `{"id":%d,"name":"%s-%[1]d"%[3]s}`, id, topic, more)})
	}
}

// commandFor returns a command for a stream that reads some topics.
func (m *manyTables) commandFor(stream, program, args string, topics ...string) *exec.Cmd {
	var partitions []string
	for _, topic := range topics {
		partitions = append(partitions, m.prefix+topic+": [0, 1]")
	}
	file := filepath.Join(m.dir, stream+".yaml")
	harness.Must(m, os.WriteFile(file, fmt.Appendf(nil, `version: 2
node: {id: n, data_dir: %[1]s/%[2]s, http: "127.0.0.1:0"}
streams:
  - name: %[2]s
    source: {kafka: {brokers: [%[3]q], partitions: {%[5]s}}}
    raw: {to: %[6]q, flush: {age: 10ms}}
    decode: {value: {format: json, others: infer, columns: {%[7]s}%[9]s}}
    sinks: [{name: lake, %[8]s, rename_topic: [{match: "^%[4]s([a-z]+).*", replace: "$1"}]}}]
`, m.dir, stream, suite.Kafka.Brokers()[0], m.prefix, strings.Join(partitions, ", "), m.raw, strings.Join(m.declared, ", "), m.sink, m.decoding), 0o600))
	cmd := exec.CommandContext(m.Context(), program, append(strings.Fields(args), "-c", file)...)
	cmd.Env = os.Environ()
	for name, value := range suite.S3.Env() {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

func (m *manyTables) command(program, args string) *exec.Cmd {
	return m.commandFor("s", program, args, "orders_eu", "orders_us", "users", "items")
}

// exits runs a command, and checks its exit code and that it prints some texts.
func (m *manyTables) exits(cmd *exec.Cmd, code int, texts ...string) {
	m.Helper()
	out, _ := cmd.CombinedOutput()
	lacks := func(text string) bool { return !strings.Contains(string(out), text) }
	if got := cmd.ProcessState.ExitCode(); got != code || slices.ContainsFunc(texts, lacks) {
		m.Fatalf("%q exits with code %d, want %d and %q:\n%s", cmd.Args, got, code, texts, out)
	}
}

func (m *manyTables) twgd(code int, args string, texts ...string) {
	m.Helper()
	m.exits(m.command(suite.Program, args), code, texts...)
}

// folder returns that of an Iceberg table.
func (m *manyTables) folder(table string) string {
	return filepath.Join(strings.TrimPrefix(m.house.catalog.Warehouse, "file://"), "sales", table)
}

// files returns a digest of each data and metadata file of some tables.
func (m *manyTables) files(tables ...string) map[string]string {
	all := map[string]string{}
	for _, table := range tables {
		if m.house == nil {
			maps.Copy(all, suite.Objects(m, strings.Replace(m.lake, "/lake?", "/lake/"+table+"?", 1)))
			continue
		}
		for path, digest := range harness.Digests(m, m.folder(table)) {
			all[m.folder(table)+path] = digest
		}
	}
	return all
}

// untouched returns a function that fails if some tables have since got a commit or a file, or have lost one.
func (m *manyTables) untouched(tables ...string) func() {
	before := m.files(tables...)
	return func() {
		m.Helper()
		if now := m.files(tables...); len(before) == 0 || !maps.Equal(before, now) {
			m.Fatalf("the files of %v were\n%q\nand are\n%q", tables, slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(now)))
		}
	}
}

// loseFile loads records of a topic, and deletes the data files that have them.
func (m *manyTables) loseFile(topic string) {
	table, _, _ := strings.Cut(topic, "_")
	before := m.files(table)
	m.send(topic, "")
	m.twgd(0, "run --once")
	for path := range m.files(table) {
		switch {
		case before[path] != "" || !strings.HasSuffix(path, ".parquet") || strings.Contains(path, "_delta_log"):
		case m.house != nil:
			harness.Must(m, os.Remove(path))
		default:
			suite.Remove(m, strings.Replace(m.lake, "/lake?", "?", 1), path)
		}
	}
}

// retype loads a new number field of orders_eu, and declares it as text. It returns the name of the field.
func (m *manyTables) retype() string {
	field := fmt.Sprint("code", len(m.declared))
	m.send("orders_eu", fmt.Sprintf(`,%q:7`, field))
	m.twgd(0, "run --once")
	m.declared = append(m.declared, field+": text")
	return field
}

// shareOrders has another stream write to the table orders, which can then be repaired only in place.
func (m *manyTables) shareOrders() {
	m.send("orders_other", "")
	m.others += 2
	m.exits(m.commandFor("other", suite.Program, "run --once", "orders_other"), 0)
}

// read returns a table as pyiceberg or deltalake reads it.
func (m *manyTables) read(table string) (r readTable) {
	if m.house != nil {
		harness.Must(m, m.house.catalog.Python(m.Context(), version2Script, nil, &r, "pyiceberg_table", "sales."+table))
		return r
	}
	const script = `import deltalake, json, pyarrow
t = pyarrow.table(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute("select * from t").read_all())
print(json.dumps({"Rows": t.to_pylist()}, default=str))`
	harness.Must(m, servers.DeltaPython(m.Context(), script, nil, &r, suite.Local(m, strings.Replace(m.lake, "/lake?", "/lake/"+table+"?", 1))))
	return r
}

// audited checks that twgd finds one row with the right values for each record.
func (m *manyTables) audited() {
	m.Helper()
	rows := len(m.rows["orders"]) + len(m.rows["users"]) + len(m.rows["items"]) - m.others
	m.twgd(0, "audit --values", fmt.Sprintf(" %d rows compared with raw, 0 differences", rows))
}

// complete is audited, and also checks that nothing is pending, and that another program reads the right rows.
func (m *manyTables) complete() {
	m.Helper()
	m.twgd(0, "plan --check", "Nothing to do")
	m.audited()
	for table, rows := range m.rows {
		if got, want := m.read(table).values("id", "name"), strings.Join(slices.Sorted(slices.Values(rows)), " "); got != want {
			m.Errorf("table %s has\n%s\nwant\n%s", table, got, want)
		}
	}
}

// hasCode checks that two rows of orders have a value in a column.
func (m *manyTables) hasCode(column, want string) {
	m.Helper()
	rows := slices.DeleteFunc(m.read("orders").Rows, func(row map[string]json.RawMessage) bool { return string(row[column]) == "null" })
	if got := (readTable{Rows: rows}).values(column); got != want+" "+want {
		m.Errorf("column %s has %s, want %s twice", column, got, want)
	}
}

var tableFormats = []string{"delta", "iceberg"}

func TestRepairWritesOnlyTheDamagedTables_Long(t *testing.T) {
	t.Parallel()
	for _, format := range tableFormats {
		t.Run(format, func(t *testing.T) {
			m := newManyTables(t, format)
			untouched := m.untouched("users", "items")
			m.loseFile("orders_eu")
			m.twgd(3, "plan --check", "rewrite up to 10 records", "affects 1 of 3 tables: ", "orders\n")
			m.twgd(0, "apply --yes", "10 rows rewritten")
			m.audited()

			for _, audit := range []string{"audit", "audit --values"} {
				m.loseFile("orders_us")
				m.twgd(3, audit)
				m.twgd(0, "apply --yes", "audit of", "affects 1 of 3 tables")
				m.audited()
			}
			untouched()

			m.loseFile("orders_us")
			m.loseFile("users")
			untouched = m.untouched("users", "items")
			m.twgd(0, "sink rebuild s/lake --topic "+m.prefix+"orders_eu", "16 rows rebuilt")
			untouched()

			// One table is replaced, and the other is repaired in place.
			untouched = m.untouched("items")
			m.shareOrders()
			m.loseFile("orders_eu")
			m.twgd(0, "apply --yes --allow-loss", "affects 2 of 3 tables", "24 rows rewritten")
			untouched()
			m.complete()
		})
	}
}

func TestNewTypeWritesOnlyTheTablesWithTheField_Long(t *testing.T) {
	t.Parallel()
	for _, format := range tableFormats {
		t.Run(format, func(t *testing.T) {
			m := newManyTables(t, format)
			untouched := m.untouched("users", "items")
			field := m.retype()
			m.twgd(0, "apply --yes", "rewrite up to 10 records", "affects 1 of 3 tables: ", "10 rows rewritten")
			m.hasCode(field, `"7"`)

			m.send("orders_us", `,"size":7`)
			m.twgd(0, "run --once")
			m.twgd(0, "columns retype --column size --type text", "12 rows rebuilt")
			m.hasCode("size", `"7"`)
			untouched()

			// A node that has the declaration before the apply gives the other tables an empty column.
			field = m.retype()
			m.send("users", "")
			m.twgd(0, "run --once")
			untouched = m.untouched("users", "items")
			m.twgd(0, "apply --yes", "affects 1 of 3 tables")
			m.hasCode(field, `"7"`)
			untouched()

			// A field without a column has its values in _extra.
			m.send("items", `,"tags":[1,"a"]`)
			m.twgd(0, "run --once")
			m.declared = append(m.declared, "tags: json")
			untouched = m.untouched("users", "orders")
			m.twgd(0, "apply --yes", "affects 1 of 3 tables", "6 rows rewritten")
			untouched()
			m.complete()
		})
	}
}

// Each round causes the work again, and kills its apply later than the round before. A long run tries every write.
func TestKilledRewriteOfOneTableKeepsTheOthers_Long(t *testing.T) {
	t.Parallel()
	released, err := servers.Release(t.Context(), "0.5.0")
	harness.Must(t, err)
	programs := map[string]string{"this": suite.Program, "0.5.0": released}
	for _, format := range tableFormats {
		for _, work := range []string{"replace", "mend", "retype"} {
			for _, order := range [][2]string{{"this", "this"}, {"this", "0.5.0"}, {"0.5.0", "this"}} {
				t.Run(fmt.Sprintf("%s/%s/%s then %s", format, work, order[0], order[1]), func(t *testing.T) {
					newManyTables(t, format).killAtEachWrite(work, programs[order[0]], programs[order[1]])
				})
			}
		}
	}
}

// killAtEachWrite has one program begin some work, and another finish it.
func (m *manyTables) killAtEachWrite(work, begins, finishes string) {
	apply := "apply --yes"
	if work == "mend" {
		m.shareOrders()
		apply += " --allow-loss" // the offsets of the lost file are also those of the other stream
	}
	first, stride := 2, 5
	if long {
		first, stride = 0, 1
	}
	for writes, killed := first, true; killed; writes += stride {
		m.Logf("killed after %d writes", writes)
		if work == "retype" {
			m.retype()
		} else {
			m.loseFile("orders_eu")
		}
		untouched := m.untouched("users", "items")
		killed = m.run(m.T, m.command(begins, apply), writes)
		if !killed && writes == first {
			m.Fatal("the apply was never killed")
		}
		if begins == suite.Program {
			untouched()
		}
		m.exits(m.command(finishes, apply), 0)
		if begins == finishes {
			untouched()
		}
		m.audited()
	}
}
