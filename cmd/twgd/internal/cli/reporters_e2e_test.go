//go:build e2e

package cli

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestNoReporterCallsATableSoundAfterAnyAccident_Long(t *testing.T) {
	for kind, open := range destinations {
		testAccidents(t, kind, open, false)
	}
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	testAccidents(t, "postgres", func(l *damageLab) destination {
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
	}, false)
}
