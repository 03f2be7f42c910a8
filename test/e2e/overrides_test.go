//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// partitioning returns the partition columns of a table, as pyiceberg or deltalake reads them.
func (m *manyTables) partitioning(table string) string {
	var columns []string
	if m.house != nil {
		const script = `import json
print(json.dumps([f.name for f in catalog().load_table(sys.argv[1]).spec().fields]))`
		harness.Must(m, m.house.catalog.Python(m.Context(), script, nil, &columns, "sales."+table))
	} else {
		const script = `import deltalake, json
print(json.dumps(deltalake.DeltaTable(sys.argv[1]).metadata().partition_columns))`
		harness.Must(m, servers.DeltaPython(m.Context(), script, nil, &columns, suite.Local(m, strings.Replace(m.lake, "/lake?", "/lake/"+table+"?", 1))))
	}
	return strings.Join(columns, " ")
}

func TestOverridesGiveTablesTheirOwnKeyAndPartitioning_Long(t *testing.T) {
	t.Parallel()
	for _, format := range tableFormats {
		t.Run(format, func(t *testing.T) {
			m := newEmptyManyTables(t, format)
			m.decoding = ", unwrap: debezium"
			sink := m.sink + ", keep: latest, key: [id], key_from: value"
			has := func(table, want, partitioning string) {
				t.Helper()
				if got := m.read(table).values("id", "email", "name"); got != want {
					t.Errorf("table %s has %s, want %s", table, got, want)
				}
				if got := m.partitioning(table); got != partitioning {
					t.Errorf("table %s is partitioned by %q, want %q", table, got, partitioning)
				}
			}
			// Every topic gets the same events, so only its key decides its rows.
			for _, topic := range []string{"orders_eu", "orders_us", "users", "items"} {
				producer := suite.Producer(t, suite.TopicNamed(t, m.prefix+topic, 2, nil))
				if topic == "orders_us" {
					continue
				}
				for _, event := range []string{
					`{"op":"c","after":{"id":1,"email":"a","name":"first"}}`,
					`{"op":"c","after":{"id":2,"email":"b","name":"second"}}`,
					`{"op":"c","after":{"id":1,"email":"b","name":"third"}}`,
					`{"op":"c","after":{"id":3,"email":"c","name":"fourth"}}`,
					`{"op":"d","before":{"id":4,"email":"c"}}`,
				} {
					producer.Send(harness.Record{Value: []byte(event)})
				}
			}
			const byID, byEmail = `1,"b","third" 2,"b","second" 3,"c","fourth"`, `1,"a","first" 1,"b","third"`
			m.sink = sink + ", overrides: [{match: ^users$, key: [email]}, {match: ^orders$, partition_by: [email]}]"
			m.twgd(0, "run --once")
			has("users", byEmail, "")
			has("orders", byID, "email")
			m.twgd(0, "audit --values", " 8 rows compared with raw, 0 differences")

			// One table gets another key, and one only another partitioning.
			untouched := m.untouched("users")
			m.sink = sink + ", overrides: [{match: ^(users|items)$, key: [email]}, {match: ^orders$, partition_by: [name]}]"
			m.twgd(0, "apply --yes --allow-loss", "key: [id] -> [email]", "partition_by: [email] -> [name]", "affects 2 of 3 tables")
			untouched()
			m.twgd(0, "plan --check", "Nothing to do")
			has("items", byEmail, "")

			// The erased record has replaced another record in each table. Only that one must stay out after a rebuild.
			m.twgd(0, "forget --where after.name=third --yes --no-wait")
			m.twgd(0, "run --once")
			m.twgd(0, "audit --values", " 4 rows compared with raw, 0 differences")
			m.twgd(0, "sink rebuild s/lake")
			has("users", `1,"a","first"`, "")
			has("orders", `2,"b","second" 3,"c","fourth"`, "name")
			m.twgd(0, "audit --values", " 4 rows compared with raw, 0 differences")
		})
	}
}
