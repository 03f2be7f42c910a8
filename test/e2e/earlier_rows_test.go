//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// reloadRig is a stream whose raw store gets deleted. Its sinks are a table, a table per topic and a lake.
type reloadRig struct {
	t                  *testing.T
	node               *harness.Node
	in, raw, lake, dsn string
}

func newReloadRig(t *testing.T, more ...harness.Sink) *reloadRig {
	r := &reloadRig{t: t, in: harness.Dir(t), raw: harness.Dir(t), lake: harness.Dir(t), dsn: suite.Database(t)}
	db, topics, lake := harness.ToPostgres("db", r.dsn), harness.ToPostgres("topics", r.dsn), harness.ToParquet("lake", "file://"+r.lake)
	db.Postgres.Rows, topics.Postgres.Rows, lake.Parquet.Rows, topics.Postgres.Table = "typed", "typed", "typed", "of_{topic}"
	c := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + r.raw}, Sinks: append([]harness.Sink{db, topics, lake}, more...)}
	c.Source.Other = filesSource("file://" + r.in)
	r.node = suite.Node(t, "n", c)
	r.write(1, 2)
	return r
}

// write makes a file with these ids the only one of the source.
func (r *reloadRig) write(ids ...int) {
	text := "id,name\n"
	for _, id := range ids {
		text += fmt.Sprintf("%d,row-%[1]d\n", id)
	}
	harness.Must(r.t, os.WriteFile(filepath.Join(r.in, "orders.csv"), []byte(text), 0o600))
}

func (r *reloadRig) deleteRaw() { harness.Must(r.t, os.RemoveAll(filepath.Join(r.raw, "s"))) }

func (r *reloadRig) ask(wantCode int, want string, args ...string) {
	r.t.Helper()
	if code, out := r.node.Ask(args...); code != wantCode || !strings.Contains(out, want) {
		r.t.Fatalf("%q exits with code %d, want %d and %q:\n%s", args, code, wantCode, want, out)
	}
}

// hold compares both tables and the lake with the rows of these ids.
func (r *reloadRig) hold(ids ...int) {
	r.t.Helper()
	var want, lake []string
	for _, id := range ids {
		want = append(want, fmt.Sprintf("%d row-%[1]d", id))
	}
	harness.Must(r.t, servers.PythonJSON(r.t.Context(), lakeRows, nil, &lake, filepath.Join(r.lake, "s")))
	got := map[string][]string{"the lake": lake}
	for _, table := range []string{"orders", "of_orders"} {
		got[table] = harness.Query[string](r.t, r.dsn, "select id::bigint || ' ' || name from "+table+" order by id")
	}
	for where, rows := range got {
		if !slices.Equal(rows, want) {
			r.t.Fatalf("%s has %q, want %q", where, rows, want)
		}
	}
}

// awaitRefusal waits until raw has records, and every sink is blocked with all ways out.
func (r *reloadRig) awaitRefusal() {
	r.t.Helper()
	r.node.WaitUntil("all sinks to be refused", sourcePatience, func(s harness.StreamStatus) bool {
		return s.Raw() > 0 && !slices.ContainsFunc(s.Sinks, func(k harness.SinkStatus) bool {
			return k.State != "blocked" || !strings.Contains(k.LastError, "restore that raw store, use another destination") ||
				!strings.Contains(k.LastError, "twgd sink keep-earlier-rows -c FILE s/"+k.Name)
		})
	})
}

func (r *reloadRig) awaitCoverage(n int64) {
	r.t.Helper()
	r.node.WaitUntil("all sinks to catch up", sourcePatience, func(s harness.StreamStatus) bool {
		return !slices.ContainsFunc(s.Sinks, func(k harness.SinkStatus) bool { return !k.Covers(n) })
	})
}

// reported checks which sinks the audit names for their earlier rows.
func (r *reloadRig) reported(want ...string) {
	r.t.Helper()
	code, report := r.node.Audit("--values")
	var got []string
	for _, f := range report.Findings {
		if f.Kind == "earlier_rows" {
			got = append(got, f.Sink)
		}
	}
	if code != 3 || !slices.Equal(got, want) {
		r.t.Fatalf("audit exits with code %d and reports earlier rows in %q, want %q: %+v", code, got, want, report.Findings)
	}
}

func TestNewRawRefusesSinksUntilTheirRowsAreRemoved_Long(t *testing.T) {
	t.Parallel()
	r := newReloadRig(t)
	r.ask(0, "loaded 2 new records", "run", "--once")
	r.deleteRaw()
	r.ask(1, "earlier raw store", "validate", "--connect")
	r.node.Start()
	r.awaitRefusal()
	r.reported("db", "topics", "lake")
	r.node.Stop()
	r.hold(1, 2)

	// The coverage of the earlier raw store stays in the database.
	harness.Exec(t, r.dsn, "truncate orders; drop table of_orders")
	folders, err := filepath.Glob(filepath.Join(r.lake, "s", "orders~*"))
	harness.Must(t, err)
	harness.Must(t, os.RemoveAll(folders[0]))
	r.ask(0, "all sinks are up to date", "run", "--once")
	r.hold(1, 2)
	r.ask(0, "every offset is accounted for", "audit", "--rows", "--values")
}

func TestNewRawAddsToRowsThatAreKept_Long(t *testing.T) {
	t.Parallel()
	house := newLakehouse(t, servers.IcebergOptions{})
	iceberg := house.sink(nil)[0]
	iceberg.Name = "iceberg"
	r := newReloadRig(t, iceberg)
	all := []string{"db", "topics", "lake", "iceberg"}
	icebergHolds := func(want ...int) {
		t.Helper()
		var got []int
		const script = `print(json.dumps(sorted(int(row["id"]) for row in catalog().load_table("sales.orders").scan().to_arrow().to_pylist())))`
		harness.Must(t, house.catalog.Python(t.Context(), script, nil, &got))
		if !slices.Equal(got, want) {
			t.Fatalf("the Iceberg table has the ids %v, want %v", got, want)
		}
	}
	r.ask(0, "loaded 2 new records", "run", "--once")
	r.deleteRaw()
	r.write(3, 4)
	r.ask(1, "earlier raw store", "run", "--once")
	r.node.Start()
	r.awaitRefusal()
	r.ask(1, "earlier raw store", "recover", "--sink", "db", "--from", "0", "--to", "2")
	r.reported(all...)
	r.hold(1, 2)
	icebergHolds(1, 2)

	for _, sink := range all {
		r.ask(0, "may add to the rows", "sink", "keep-earlier-rows", "s/"+sink)
	}
	r.awaitCoverage(2)
	r.node.Stop()
	r.hold(1, 2, 3, 4)
	icebergHolds(1, 2, 3, 4)
	r.ask(0, "note: sink iceberg has rows from an earlier raw store", "audit", "--values")

	// A sink with rows of both stores, as a release without this check leaves it, continues and is reported.
	for _, sink := range all {
		r.ask(0, "again", "sink", "keep-earlier-rows", "s/"+sink, "--undo")
	}
	r.write(3, 4, 5)
	r.ask(0, "loaded 1 new record", "run", "--once")
	r.hold(1, 2, 3, 4, 5)
	r.reported(all...)

	r.ask(0, "may add to the rows", "sink", "keep-earlier-rows", "s/db")
	r.deleteRaw() // and with it that decision
	r.node.Start()
	r.awaitRefusal()
	harness.Must(t, house.catalog.Python(t.Context(), `print(json.dumps(catalog().drop_table("sales.orders")))`, nil, new(any)))
	r.node.WaitUntil("the new Iceberg table", sourcePatience, func(s harness.StreamStatus) bool { return s.Sink("iceberg").Covers(3) })
	icebergHolds(3, 4, 5)
	r.hold(1, 2, 3, 4, 5)
}

func TestStreamsShareATableWithoutRefusal_Long(t *testing.T) {
	t.Parallel()
	r := newReloadRig(t)
	r.ask(0, "loaded 2 new records", "run", "--once")
	r.in = harness.Dir(t)
	r.node.Streams[0].Name, r.node.Streams[0].Source.Other = "other", filesSource("file://"+r.in)
	r.write(3)
	r.ask(0, "loaded 1 new record", "run", "--once")
	if got := harness.Query[int](t, r.dsn, "select id::int from orders order by id"); !slices.Equal(got, []int{1, 2, 3}) {
		t.Errorf("the table has the ids %v", got)
	}
	if _, out := r.node.Ask("audit"); strings.Contains(out, "earlier raw store") {
		t.Errorf("the audit reports the rows of another stream:\n%s", out)
	}
}

// Senders do not repeat what was acknowledged, so the sinks continue.
func TestNewRawOfAListenerAddsToEarlierRows_Long(t *testing.T) {
	t.Parallel()
	r := newReloadRig(t)
	ports, release, err := servers.Ports(1)
	harness.Must(t, err)
	defer release()
	address := fmt.Sprint("127.0.0.1:", ports[0])
	r.node.Streams[0].Source.Other = map[string]any{"http": map[string]any{"listen": address, "topic": "orders"}}
	for id := range 2 {
		r.deleteRaw()
		r.node.Start()
		harness.Await(t, "the listener", sourcePatience, func() (string, bool) {
			response, err := http.Post("http://"+address, "application/json", strings.NewReader(fmt.Sprintf(`{"id":%d,"name":"row-%[1]d"}`, id)))
			return fmt.Sprint(err), err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
		})
		r.awaitCoverage(1)
		r.node.Stop()
	}
	r.hold(0, 1)
	r.ask(0, "note: sink db has rows from an earlier raw store", "audit")
}
