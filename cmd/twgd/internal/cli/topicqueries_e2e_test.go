//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func TestPostgresTakesAQueryForSomeTopics(t *testing.T) {
	sink := strings.Replace(postgresKind(t)(t), "table: orders", `table: "{topic}"`, 1)
	editSomeTopics(t, sink, "affects 1 of 3 tables")
}

func TestPostgresTableThatOnlyRetriesARejectTakesNoQuery(t *testing.T) {
	t.Parallel()
	sink := strings.Replace(postgresKind(t)(t), "table: orders", `table: "{topic}"`, 1)
	m := &manyTables{sink: sink, topics: []string{"users", "items"}, raw: storetest.NewFaultBucket(), lake: storetest.NewFaultBucket()}
	m.lab = newLab(t, kfake.SeedTopics(1, m.topics...))
	m.must(m.client.ProduceSync(m.Context(), &kgo.Record{Topic: "items", Value: []byte(`{"email":`)}).FirstErr())
	m.load(withEmail, m.topics...)
	for _, step := range []struct{ pattern, table string }{{"users", "users"}, {"users|items", "items"}} {
		m.tables = `{name: derived, topics: "` + step.pattern + `", sql: "select * except (email) from s"}`
		var plan lockedText
		m.execute(m.Context(), "plan", &plan)
		if out := plan.text.String(); strings.Count(out, "now takes a query") != 1 || !strings.Contains(out, step.table+" now takes a query") {
			t.Errorf("only table %s gets a query, but the plan is:\n%s", step.table, out)
		}
		m.run(exit.Done, "apply --yes --allow-loss", "retry 1 rejected record")
		m.run(exit.Done, "audit --values")
	}
}
