//go:build e2e

package e2e

import (
	"net/url"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestValidateComparesPoolsWithTheConnectionLimit_Long(t *testing.T) {
	t.Parallel()
	admin := suite.Database(t)
	login, err := url.Parse(admin)
	harness.Must(t, err)
	role := login.Path[1:] + "_limited"
	login.User = url.UserPassword(role, "dummy")
	harness.Exec(t, admin, "CREATE ROLE "+role+" LOGIN PASSWORD 'dummy' CONNECTION LIMIT 15; GRANT CREATE ON SCHEMA public TO "+role)
	b := lay(t, 1, func(s *harness.Stream) {
		for name, dsn := range map[string]string{"a": login.String(), "b": login.String(), "apart": login.String() + "&connect_timeout=20"} {
			s.Sinks = append(s.Sinks, harness.Sink{Name: name, Postgres: &harness.Postgres{DSN: dsn, Table: name}})
		}
	})
	b.expect(0, "up to 20 connections per node, and the CONNECTION LIMIT of role "+role+" leaves 15, which is too few for 1 node", "validate", "--connect")
}
