//go:build e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// planBed is a stream whose order items go to a table and to files. PostgreSQL computes the expected rows
// from the produced JSON.
type planBed struct {
	*bed
	dsn, lake string
	nodes     []*harness.Node
}

// orderPlan is one version of the queries, as fragments that both twgd and PostgreSQL accept.
type orderPlan struct{ where, total string }

var orderPlans = []orderPlan{{"status <> 'test'", "qty * price"}, {"id % 3 <> 0", "qty * price + 1"}}

func (p orderPlan) tables() []harness.Table {
	return []harness.Table{
		{Name: "clean", SQL: "select id, upper(country) as country, items from s where " + p.where},
		{Name: "elements", SQL: "select id, country, (i->>'qty')::bigint as qty, (i->>'price')::numeric(10,2) as price from clean, unnest(json_elements(items)) as i",
			Expect: map[string]string{"positive": "qty > 0"}},
		{Name: "items", SQL: "select id, country, " + p.total + " as total from elements where qty <> 5"},
	}
}

// expected returns the rows for the orders that match a condition.
func (b *planBed) expected(p orderPlan, orders string) []string {
	return harness.Query[string](b, b.dsn, `
with o as (select o.* from produced, jsonb_to_record(doc) as o(id bigint, country text, status text, items jsonb)),
e as (select id, upper(country) as country, n - 1 as n, (i->>'qty')::bigint as qty, (i->>'price')::numeric as price
      from o, jsonb_array_elements(items) with ordinality as x(i, n) where `+p.where+` and `+orders+`)
select concat_ws(' ', id, n, country, (`+p.total+`)::numeric(20,2)) from e where qty <> 5 and id not in (select id from e where qty <= 0)`)
}

func layPlans(t *testing.T, nodes int) *planBed {
	b := &planBed{dsn: suite.Database(t), lake: harness.Dir(t)}
	b.bed = lay(t, 2, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{
			"id": "bigint", "country": "text", "status": "text", "items": "json"}}}
		s.Tables = orderPlans[0].tables()
		s.Sinks = []harness.Sink{harness.ToPostgres("db", b.dsn), harness.ToParquet("lake", "file://"+b.lake)}
		s.Sinks[0].From, s.Sinks[1].From, s.Recovery = "items", "items", map[string]any{"window": 1000}
		if nodes > 1 {
			s.Raw.To, s.Raw.Fold, s.Sinks[1].Parquet.Shared = suite.Bucket(t, "raw"), "2s", true
			return
		}
		s.Source.Kafka.Topics, s.Source.Kafka.Group, s.Source.Kafka.Session, s.Source.Kafka.Partitions = nil, "", "", map[string][]int32{s.Source.Kafka.Topics[0]: {0, 1}}
	})
	b.nodes = []*harness.Node{b.node}
	for i := 1; i < nodes; i++ {
		b.nodes = append(b.nodes, suite.Node(t, string(rune('a'+i)), b.stream))
	}
	harness.Exec(t, b.dsn, "create table produced (doc jsonb)")
	return b
}

func (b *planBed) order(dice *rand.Rand, n int64) {
	var records []harness.Record
	var docs []string
	for id := b.Count(); id < b.Count()+n; id++ {
		var items []string
		for range dice.IntN(5) {
			items = append(items, fmt.Sprintf(`{"qty":%d,"price":%d.%02d}`, dice.IntN(30), dice.IntN(500), dice.IntN(100)))
		}
		docs = append(docs, fmt.Sprintf(`{"id":%d,"country":"%s","status":"%s","items":[%s]}`, id,
			[]string{"de", "fr", "jp"}[dice.IntN(3)], []string{"test", "paid", "open"}[dice.IntN(3)], strings.Join(items, ",")))
		records = append(records, harness.Record{Partition: int32(id % 2), Key: fmt.Appendf(nil, "k%d", id%50), Value: []byte(docs[len(docs)-1])})
	}
	b.Send(records...)
	harness.Exec(b, b.dsn, "insert into produced values ('"+strings.Join(docs, "'), ('")+"')")
}

func (b *planBed) orderThroughKills(dice *rand.Rand, kills int) {
	for i := range kills {
		b.order(dice, 500+dice.Int64N(1000))
		time.Sleep(time.Duration(dice.IntN(1200)) * time.Millisecond)
		b.nodes[i%len(b.nodes)].Kill()
		b.nodes[i%len(b.nodes)].Start()
	}
}

// awaitAudit waits until raw has all records, and the audit meets a condition.
func (b *planBed) awaitAudit(what string, ok func(code int, printed string) bool, args ...string) {
	b.Helper()
	harness.Await(b, what, 3*time.Minute, func() (string, bool) {
		code, printed := b.node.Ask(append([]string{"audit", "-o", "json"}, args...)...)
		return printed, strings.Count(printed, `"unread": 0`) == 2 && ok(code, printed)
	})
}

const itemRows = `
import glob, json, sys, pyarrow.parquet as pq
rows = [r for f in glob.glob(sys.argv[1] + "/**/*.parquet", recursive=True) for r in pq.ParquetFile(f).read().to_pylist()]
print(json.dumps([f"{r['id']} {r['_twg_index']} {r['country']} {r['total']}" for r in rows]))
`

func (b *planBed) holds(want []string) {
	b.Helper()
	b.awaitAudit("all sinks to catch up", func(code int, printed string) bool { return code == 0 && strings.Count(printed, `"pending": 0`) == 4 })
	var files []string
	harness.Must(b, servers.PythonJSON(b.Context(), itemRows, nil, &files, b.lake))
	table := harness.Query[string](b, b.dsn, "select concat_ws(' ', id, _twg_index, country, total) from orders")
	slices.Sort(want)
	for reader, got := range map[string][]string{"pyarrow": files, "PostgreSQL": table} {
		if slices.Sort(got); len(want) < 500 || !slices.Equal(got, want) {
			b.Errorf("%s reads %d rows that differ from the %d expected ones", reader, len(got), len(want))
		}
	}
	b.succeeds("audit --rows --values")
}

func (b *planBed) succeeds(command string) {
	b.Helper()
	if code, printed := b.node.Ask(strings.Fields(command)...); code != 0 {
		b.Fatalf("twgd %s: exit code %d:\n%s", command, code, printed)
	}
}

// The queries are edited while both sinks lack old records, which must then get the old plan.
func editQueriesThroughKills(t *testing.T, nodes, kills int) *planBed {
	b, dice := layPlans(t, nodes), rand.New(rand.NewPCG(3, 4))
	for _, n := range b.nodes {
		n.Start()
	}
	b.orderThroughKills(dice, kills)
	b.succeeds("sink pause s/db")
	b.succeeds("sink pause s/lake")
	b.order(dice, 3000)
	b.awaitAudit("raw to have all records", func(int, string) bool { return true })
	edited := b.Count()
	for _, n := range b.nodes {
		n.Kill()
	}
	for _, n := range b.nodes {
		n.Streams[0].Tables = orderPlans[1].tables()
		n.Start()
	}
	b.succeeds("sink resume s/db")
	b.succeeds("sink resume s/lake")
	b.orderThroughKills(dice, kills)
	b.holds(append(b.expected(orderPlans[0], fmt.Sprint("id < ", edited)), b.expected(orderPlans[1], fmt.Sprint("id >= ", edited))...))

	harness.Exec(t, b.dsn, "delete from orders where id % 7 = 0 and _twg_index = 1")
	if code, printed := b.node.Ask("audit", "--rows"); code != 3 || !strings.Contains(printed, "its queries yield") {
		t.Errorf("audit exited with code %d after rows were deleted:\n%s", code, printed)
	}
	return b
}

func TestEditedQueriesSurviveKills_Long(t *testing.T) {
	t.Parallel()
	b := editQueriesThroughKills(t, 1, 1)
	b.succeeds("recover --sink db --from 0 --to 100000")
	b.succeeds("audit --values")
	b.succeeds("sink rebuild s/db")
	b.succeeds("sink rebuild s/lake")
	b.holds(b.expected(orderPlans[1], "true"))
}

func TestEditedQueriesOnTwoNodes_Long(t *testing.T) {
	t.Parallel()
	b := editQueriesThroughKills(t, 2, 6)
	b.succeeds("forget --key k7 --yes")
	for _, n := range b.nodes {
		n.Stop()
	}
	b.succeeds("sink rebuild s/db --others-stopped")
	b.succeeds("sink rebuild s/lake --others-stopped")
	b.holds(b.expected(orderPlans[1], "id % 50 <> 7"))
}
