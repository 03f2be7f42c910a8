//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// ownedWalk is a loaded stream whose tables have an owner, who adds to them and makes mistakes.
type ownedWalk struct {
	*editWalk
	people int // the number of keys
}

func newOwnedWalk(t *testing.T, house *lakehouse, seed uint64) *ownedWalk {
	w := &ownedWalk{editWalk: newEmptyWalk(t, house, seed), people: math.MaxInt}
	w.sql = "select * from s"
	for i := range w.sinks {
		w.sinks[i].from = "clean"
	}
	return w
}

func (w *ownedWalk) configure() { w.node.Streams[0] = w.stream("applied") }

// add produces and loads orders.
func (w *ownedWalk) add(orders int) {
	w.produce(orders)
	w.load()
}

func (w *ownedWalk) produce(orders int) {
	records := make([]harness.Record, orders)
	for i := range records {
		id := int(w.producer.Count()) + i
		person := id % w.people
		records[i] = harness.Record{Partition: int32(person % 2), Key: fmt.Append(nil, "p", person), Value: fmt.Appendf(nil,
			`{"id":%d,"person":"p%d","region":"r%d","email":"p%[2]d@example.com","qty":%[4]d,"items":[{"sku":"a"}],"other":%[1]d,"at":"2026-01-02T03:04:05.678Z",`+
				`"day":"2026-01-02","clock":"03:04:05","ref":"123e4567-e89b-12d3-a456-426614174000","blob":"AAE=","price":1.25,"lines":[{"n":1,"ok":true},null]}`,
			id, person, id%3, 1+id%4)}
	}
	w.producer.Send(records...)
}

// expire makes raw delete the records so far.
func (w *ownedWalk) expire() {
	old := w.producer.Count()
	w.node.Streams[0].Raw.Retain = "2s"
	w.run(true)
	harness.Await(w, "the records to expire", 2*time.Minute, func() (string, bool) {
		w.produce(2)
		time.Sleep(time.Second)
		var chains []struct{ Genesis int64 }
		harness.Must(w, json.Unmarshal([]byte(w.twgd(0, "raw", "ls", "-o", "json")), &chains))
		return fmt.Sprint(chains), 2*min(chains[0].Genesis, chains[1].Genesis) >= old
	})
	w.node.Stop()
	w.running = false
	w.configure()
	w.load()
}

// snapshot returns the rows of each sink, as independent readers see them.
func (w *ownedWalk) snapshot() []string {
	var sinks []map[string]any
	for _, k := range w.sinks {
		sinks = append(sinks, map[string]any{"kind": k.kind, "applied": w.readable("applied", k)})
	}
	return w.python("snapshot", map[string]any{"sinks": sinks})
}

func (w *ownedWalk) says(code int, command string, texts ...string) {
	w.Helper()
	w.configure()
	printed := w.twgd(code, strings.Fields(command)...)
	for _, text := range texts {
		if !strings.Contains(printed, text) {
			w.Fatalf("%s does not say %q:\n%s", command, text, printed)
		}
	}
}

func (w *ownedWalk) exec(script string) {
	w.Helper()
	harness.Exec(w, w.dsn, script)
}

func (w *ownedWalk) selects(query, want string) {
	w.Helper()
	got := harness.Query[string](w, w.dsn, "SELECT ("+query+")::text")[0]
	if got != want {
		w.Fatalf("%s gives %s, want %s", query, got, want)
	}
}

// TWGD_APPLY_SEEDS selects other seeds. Odd ones have a retention, and multiples of three have more rows than a sample.
func TestRandomMistakesEndAsAnnouncedOrChangeNothing_Long(t *testing.T) {
	t.Parallel()
	house := newLakehouse(t, servers.IcebergOptions{})
	for text := range strings.SplitSeq(cmp.Or(os.Getenv("TWGD_APPLY_SEEDS"), "1,2,3,6"), ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		harness.Must(t, err)
		t.Run(text, func(t *testing.T) { newOwnedWalk(t, house, seed).walk(seed%2 == 1, seed%3 == 0) })
	}
}

func (w *ownedWalk) walk(retention, large bool) {
	w.configure()
	w.add(30)
	if retention {
		w.expire()
	}
	w.add(map[bool]int{false: 60, true: 4000}[large])
	lakes := map[string]any{"iceberg": w.place("applied", w.sinks[3]), "delta": w.place("applied", w.sinks[4])}
	w.python("comment", lakes)
	w.exec("COMMENT ON COLUMN applied_postgres.qty IS 'pieces'")
	notes := "0"
	if large || w.dice.IntN(2) == 0 { // a sample misses the row 600
		w.exec("ALTER TABLE applied_postgres ADD note text; UPDATE applied_postgres SET note = 'called' WHERE id = " + map[bool]string{false: "75", true: "600"}[large])
		notes = "1"
	}
	for _, addition := range []string{"CREATE UNIQUE INDEX one_email ON applied_postgres (email)", "ALTER TABLE applied_postgres ADD CONSTRAINT positive CHECK (qty > 0)"} {
		if w.dice.IntN(2) == 0 {
			w.exec(addition)
		}
	}
	defer w.watchForNulls("applied_postgres", "qty")()
	for _, i := range w.dice.Perm(len(ownersEdits)) {
		w.try(ownersEdits[i])
	}
	if problems := w.python("history", lakes); len(problems) > 0 {
		w.Error(problems)
	}
	w.selects("SELECT count(to_jsonb(t) ->> 'note') FROM applied_postgres t", notes)
	w.selects("SELECT col_description(attrelid, attnum) FROM pg_attribute WHERE attrelid = 'applied_postgres'::regclass AND attname = 'qty'", "pieces")
}

// ownersEdits are queries, and types of the column qty.
var ownersEdits = []string{"double", "decimal(10,3)", "text", "date",
	"select * replace (md5(email) as email) from s", "select * replace ('hidden' as email) from s", "select * replace ('none' as region) from s",
	"select * replace (cast(email as bigint) as email) from s", "select * from s where region = 'R1'", "select * from s where id % 3 <> 0"}

// watchForNulls reads a Postgres table until stop is called.
func (w *ownedWalk) watchForNulls(table, column string) (stop func()) {
	var stopped atomic.Bool
	var reader sync.WaitGroup
	reader.Go(func() {
		for ; !stopped.Load(); time.Sleep(50 * time.Millisecond) {
			if len(harness.Query[int64](w, w.dsn, "SELECT id FROM "+table+" WHERE "+column+" IS NULL")) > 0 {
				w.Error("a reader has seen a null in column", column)
				return
			}
		}
	})
	return func() {
		stopped.Store(true)
		reader.Wait()
	}
}

// try applies an edit, and reverts it unless that succeeds.
func (w *ownedWalk) try(edit string) {
	sql, qty := w.sql, w.columns["qty"]
	before := w.snapshot()
	partial := strings.HasPrefix(edit, "select")
	if partial {
		w.sql = edit
	} else {
		w.columns["qty"] = edit
	}
	w.configure()
	flag := fmt.Sprint("--partial=", partial)
	planned, printed := w.node.Ask("plan", "-o", "json", flag)
	var plan struct{ Streams []change.Plan }
	harness.Must(w, json.NewDecoder(strings.NewReader(printed)).Decode(&plan))
	applied, printed := w.node.Ask("apply", "--yes", flag)
	w.Logf("%s: the plan exits with %d, and the apply with %d", edit, planned, applied)
	late := applied == 3 && strings.Contains(printed, "stopped before a loss")
	if applied != planned && !late || planned != 0 && planned != 5 {
		w.Fatal(printed)
	}
	if applied == 0 {
		w.compareWithPlan(plan.Streams[0], before)
	} else {
		w.sql = sql
		w.columns["qty"] = qty
		if late {
			w.says(0, "apply --yes --partial")
		}
		if !slices.Equal(before, w.snapshot()) {
			w.Fatalf("the rows have changed:\n%s", printed)
		}
	}
	w.says(0, "plan --check")
	w.twgd(0, "audit", "--values")
}

func (w *ownedWalk) compareWithPlan(plan change.Plan, before []string) {
	for i, text := range w.snapshot() {
		name := w.sinks[i].name
		rows := plan.Steps[slices.IndexFunc(plan.Steps, func(s change.Step) bool { return s.Sink == name })].Rows
		gained := int64(strings.Count(text, "\n") - strings.Count(before[i], "\n"))
		deviation := gained - (rows.After - rows.Before)
		if rows.Exact && deviation != 0 || max(deviation, -deviation) > rows.Before/50 {
			w.Errorf("sink %s has gained %d rows, but the plan said %+v", name, gained, rows)
		}
		for line := range strings.Lines(text) {
			var id int
			var qty float64
			if _, err := fmt.Sscan(line, &id, &qty); err != nil || qty != float64(1+id%4) {
				w.Fatalf("sink %s has the row %s", name, line)
			}
		}
	}
}

func TestRowsOlderThanRawGetANewType_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	maps.Copy(w.columns, map[string]string{"at": "timestamp", "day": "date", "clock": "time", "ref": "uuid", "blob": "bytes", "price": "decimal(9,2)",
		"lines": "list<struct<n: bigint, ok: boolean>>"})
	w.sinks = append(w.sinks, editedSink{name: "arrow", kind: "arrow"}, editedSink{name: "daily", kind: "parquet", partitioned: true})
	for _, kind := range tableKinds[2:] {
		w.sinks = append(w.sinks, editedSink{name: kind + "_latest", kind: kind, key: 1, partitioned: true})
	}
	w.configure()
	w.add(40)
	w.people = 10 // the other keys keep their old rows
	w.expire()
	w.add(4)
	for i, edit := range []map[string]string{{"qty": "decimal(10,3)"}, {"qty": "double", "day": "text", "price": "text", "lines": "json"}} {
		maps.Copy(w.columns, edit)
		w.says(0, "apply --yes", "rows older than raw get the new type", "No data will be lost")
		w.people += 10
		w.add(4)
		w.compare(fmt.Sprint("fresh", i))
		w.twgd(0, "audit", "--values")
	}

	w.columns["price"] = "bigint" // no value fits
	w.columns["at"] = "timestamp_ntz"
	w.says(0, "apply --yes --allow-loss")
	w.columns["price"] = "text"
	w.columns["at"] = "timestamp"
	w.says(0, "apply --yes")
	w.compare("reverted")

	w.sql = editedQueries[0]
	w.says(5, "apply --yes", "add --partial")
	w.says(0, "apply --yes --partial", "earlier versions of the table keep the old values")
	w.says(0, "plan --check", "rows older than raw keep their old values in column email")
	w.twgd(0, "audit", "--values")
}

func TestUnnestedRowsOlderThanRawKeepAValueThatDoesNotFit_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.sql = "select id, person, region, qty, email, part from s, unnest(string_to_array(email, '@')) as part"
	w.configure()
	w.add(4)
	w.expire()
	w.sinks[4].partitioned = true
	w.says(0, "apply --yes")
	before := w.snapshot()
	w.sql = strings.Replace(w.sql, "email,", "length(email) as email,", 1)
	w.says(0, "apply --yes --partial")
	for i, rows := range w.snapshot() {
		if strings.Count(rows, "p0@example.com") != 2 || strings.Count(rows, "\n") != strings.Count(before[i], "\n") {
			t.Errorf("sink %s has\n%s", w.sinks[i].name, rows)
		}
	}
	w.twgd(0, "audit", "--values")
}

func TestAnUndeclaredColumnIsClearedInRowsOlderThanRaw_Long(t *testing.T) {
	t.Parallel()
	w := newOwnedWalk(t, newLakehouse(t, servers.IcebergOptions{}), 0)
	w.others = "ignore"
	w.sinks[2].from = ""
	w.configure()
	w.add(10)
	w.expire()
	w.exec("UPDATE applied_postgres SET _extra = jsonb_build_object('email', email), email = NULL WHERE id = 0") // as a type leaves a value that does not fit
	before := w.snapshot()
	delete(w.columns, "email")
	w.says(0, "apply --yes", "stop filling column email")
	w.add(4)
	for i, rows := range w.snapshot() {
		if strings.Count(rows, "@example") != strings.Count(before[i], "@example") {
			t.Errorf("sink %s has gained or lost addresses:\n%s", w.sinks[i].name, rows)
		}
	}
	w.twgd(0, "audit", "--values")
	w.says(0, "apply --yes --allow-loss")
	w.compare("fresh")

	w.exec("ALTER TABLE applied_postgres ALTER qty SET NOT NULL")
	w.columns["qty"] = "double"
	w.says(5, "apply --yes", "without NOT NULL or a default")
	w.exec("ALTER TABLE applied_postgres ALTER qty DROP NOT NULL")
	w.says(0, "apply --yes")
}
