//go:build e2e

package cli

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestNoReporterCallsATableSoundAfterAnyAccident_Long(t *testing.T) {
	for kind, open := range destinations {
		testAccidents(t, kind, open, false)
	}
	testAccidents(t, "postgres", postgresTables(t), false)
}

func TestRewrittenReplicaIsSoundOrSaidToBeUnchecked_Long(t *testing.T) {
	l := newDamageLab(t, "postgres", postgresTables(t))
	replica(l)
	l.load()
	l.exec("VACUUM FULL hit")
	commands := []string{"plan --check", waitLine(hit, l.through)}
	const limit = "the table's file was replaced"
	for _, line := range commands {
		if out := l.run(exit.Done, line); strings.Contains(out, limit) {
			t.Errorf("%s has not counted the rows of a small stream:\n%s", line, out)
		}
	}

	updates := make([]*kgo.Record, 100_000)
	for i := range updates {
		updates[i] = &kgo.Record{Topic: spared, Key: []byte("busy"), Value: []byte(`{"id":0}`)}
	}
	l.must(l.client.ProduceSync(l.Context(), updates...).FirstErr())
	l.load()
	l.exec("TRUNCATE hit")
	l.load()
	for _, line := range commands {
		l.run(exit.Done, line, limit, "`twgd audit --values -c "+l.file+"`")
	}
	if out := l.run(exit.Done, waitLine(spared, l.through)); strings.Contains(out, "not checked") {
		t.Errorf("the table that has its first file is in doubt:\n%s", out)
	}
	l.run(exit.Audit, "audit --values")
}

func TestRoleThatOnlyReadsCanWaitPlanAndAudit_Long(t *testing.T) {
	open := postgresTables(t)
	for role, options := range map[string]string{"appended": "", "replica": ", keep: latest"} {
		l := newDamageLab(t, "postgres", open)
		l.options = options
		l.load()
		l.exec(fmt.Sprintf("CREATE ROLE %[1]s LOGIN PASSWORD 'secret'; GRANT SELECT ON ALL TABLES IN SCHEMA public TO %[1]s", role))
		l.destination.options = regexp.MustCompile(`//[^@]*@`).ReplaceAllString(l.destination.options, "//"+role+":secret@")
		l.configure()
		for _, line := range []string{waitLine(hit, l.through), "plan --check", "audit --values --strict"} {
			if out := l.run(exit.Done, line); strings.Contains(out, "not checked") {
				t.Errorf("%s prints\n%s", line, out)
			}
		}
		l.run(exit.Failed, "validate --connect", "GRANT")
		l.exec("TRUNCATE hit")
		l.run(exit.Audit, waitLine(hit, l.through), "is damaged")
	}
}

// postgresTables starts a server, and returns a destination that has its own database for each lab.
func postgresTables(t *testing.T) func(*damageLab) destination {
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return func(l *damageLab) destination {
		dsn, err := server.NewDatabase(l.Context())
		l.must(err)
		query := func(statement string) []*pgconn.Result {
			conn, err := pgconn.Connect(l.Context(), dsn)
			l.must(err)
			defer conn.Close(context.Background())
			results, err := conn.Exec(l.Context(), statement).ReadAll()
			l.must(err)
			return results
		}
		return destination{
			options: fmt.Sprintf(`dsn: %q, table: "{topic}", rows: typed`, dsn),
			exec:    func(statement string) { query(statement) },
			storedTime: func(topic string) time.Time {
				rows := query(`SELECT to_char(complete_through AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') FROM _twg_complete WHERE table_name = '` + topic + `'`)[0].Rows
				if len(rows) == 0 {
					return time.Time{}
				}
				return parseStored(string(rows[0][0]))
			},
		}
	}
}
