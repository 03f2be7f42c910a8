//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestOutcomesOfRulesAreLoadedAuditedRebuiltAndErased_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := lay(t, 1, func(s *harness.Stream) {
		s.Decode = map[string]any{"value": map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "amount": "bigint", "email": "text"}}}
		s.Tables = []harness.Table{{Name: "clean", SQL: "select id, amount, email from s",
			Expect: map[string]string{"positive": "amount > 0"}, Warn: map[string]string{"has_email": "email is not null"}}}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", dsn)}
		s.Sinks[0].From = "clean"
	})
	send := func(id int, fields string) {
		b.Send(harness.Record{Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"id":%d,%s}`, id, fields), Timestamp: time.Now().UnixMilli()})
	}
	expect := func(sql string, want ...string) {
		t.Helper()
		if got := harness.Query[string](t, dsn, sql); !slices.Equal(got, want) {
			t.Errorf("%s\n got %q\nwant %q", sql, got, want)
		}
	}
	const outcomes = "select concat_ws(' ', __kafka_offset, _twg_index, rule, action) from checks order by 1"
	send(0, `"amount":5,"email":"a@example.com"`)
	send(1, `"amount":-5`)
	send(2, `"amount":500`)
	b.exits(0, "", "run", "--once")

	t.Log("the table is added to a stream with rows")
	s := &b.node.Streams[0]
	s.Tables = append(s.Tables, harness.Table{Name: "checks", Outcomes: "clean"})
	s.Sinks = append(s.Sinks, harness.Sink{Name: "quality", From: "checks", Postgres: &harness.Postgres{DSN: dsn, Table: "checks", Metadata: "key"}})
	send(3, `"amount":0,"email":"b@example.com"`)
	send(4, `"amount":1,"email":"c@example.com"`)
	b.exits(0, "", "validate", "--connect")
	b.exits(0, "", "run", "--once")
	expect(outcomes, "1 0 positive reject", "1 1 has_email warn", "2 0 has_email warn", "3 0 positive reject")
	expect("select o.id::text from orders o join checks using (_twg_record_id)", "2")
	expect(`select column_name::text from information_schema.columns where table_name = 'checks' and column_name not like '\_%' order by 1`, "action", "rule")
	b.auditsClean()

	t.Log("an audit finds a changed row, and apply repairs it")
	harness.Exec(t, dsn, "update checks set rule = 'other' where __kafka_offset = 3")
	b.exits(3, "quality", "audit", "--values")
	b.exits(0, "", "apply", "--yes")
	b.auditsClean()

	t.Log("an edit of the warnings rewrites the outcomes")
	s.Tables[0].Warn = map[string]string{"small": "amount < 100"}
	b.exits(0, "", "apply", "--yes")
	expect(outcomes, "1 0 positive reject", "2 0 small warn", "3 0 positive reject")

	b.exits(0, "", "forget", "--stream", "s", "--key", "1", "--yes", "--no-wait")
	b.exits(0, "", "run", "--once")
	expect(outcomes, "2 0 small warn", "3 0 positive reject")
	b.auditsClean()
}
