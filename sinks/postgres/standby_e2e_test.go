//go:build e2e

package postgres

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/servers"
)

func TestSinkSkipsAStandbyAmongSeveralServers(t *testing.T) {
	t.Parallel()
	primary, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "replica", "max_wal_senders": "4"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { primary.Close() })
	d := newDatabase(t, primary)
	standby, err := primary.Standby(t.Context(), "standby")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { standby.Close() })
	s := d.sink(func(o *Options) { o.DSN = strings.Replace(o.DSN, primary.Addr(), standby.Addr()+","+primary.Addr(), 1) })
	if err := s.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.ask("SELECT count(*) FROM orders", "0")
}
