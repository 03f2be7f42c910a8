//go:build e2e

package compat

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// A dump has no replication slot, and a data directory opens only with its own version of PostgreSQL. The database
// of the Postgres source is therefore created again on a new server, with the same OIDs and transaction ids.
// The fixtures depend on these values: do not change them.
const (
	schemaXID   = 1000        // the last transaction before the table is created
	releasedLSN = "0/3000000" // the release has read WAL from here on
	upgradedLSN = "0/4000000" // and none from here on

	shopSchema = `create table orders (key text primary key, id bigint, name text); create publication twgd for table orders`
)

// shop is the database that the Postgres source reads.
type shop struct {
	d      *deployment
	dsn    string
	rows   map[string]string // by key
	events []string          // what a history of the table has
}

// startShop returns a database with a slot, and with the changes below filteredTo as the rows to copy.
func startShop(d *deployment) *shop {
	dsn, err := startLogicalServer(d).NewDatabase(d.Context())
	harness.Must(d, err)
	s := &shop{d: d, dsn: dsn, rows: map[string]string{}}
	s.createSchema(shopSchema)
	s.apply(0, filteredTo)
	s.events = nil
	for _, row := range s.rows {
		s.events = append(s.events, "r "+row)
	}
	s.createSlot()
	return s
}

func startLogicalServer(d *deployment) *servers.PostgresServer {
	server, err := servers.Postgres(d.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "autovacuum": "off", "fsync": "off"}})
	harness.Must(d, closeLater(d.T, server, err))
	return server
}

// createSchema runs statements in the transaction after schemaXID.
func (s *shop) createSchema(sql string) {
	harness.Exec(s.d, s.dsn, fmt.Sprintf("do $$ begin while txid_current() < %d loop commit; end loop; end $$", schemaXID))
	harness.Exec(s.d, s.dsn, sql)
}

func (s *shop) createSlot() {
	harness.Exec(s.d, s.dsn, "select pg_create_logical_replication_slot('twgd', 'pgoutput')")
}

// apply commits the changes [from, to).
func (s *shop) apply(from, to int) {
	var sql strings.Builder
	for i := from; i < to; i++ {
		key, deletes := change(i)
		row := key + " " + line(i)
		switch _, exists := s.rows[key]; {
		case deletes && exists:
			fmt.Fprintf(&sql, "delete from orders where key = '%s';", key)
			delete(s.rows, key)
			s.events = append(s.events, "d "+key+" None None")
		case exists:
			fmt.Fprintf(&sql, "update orders set id = %d, name = 'Zoë %d' where key = '%s';", firstID+i, i, key)
			s.rows[key], s.events = row, append(s.events, "u "+row)
		case !deletes:
			fmt.Fprintf(&sql, "insert into orders values ('%s', %d, 'Zoë %d');", key, firstID+i, i)
			s.rows[key], s.events = row, append(s.events, "c "+row)
		}
	}
	harness.Exec(s.d, s.dsn, sql.String())
}

func (s *shop) latest() []string { return slices.Collect(maps.Values(s.rows)) }

// skipTo advances the WAL to the start of a segment.
func (s *shop) skipTo(lsn string) {
	before := func() bool {
		return harness.Query[bool](s.d, s.dsn, "select pg_current_wal_insert_lsn() < '"+lsn+"'")[0]
	}
	if !before() {
		s.d.Fatalf("the WAL is already after %s; this test needs a server of its own", lsn)
	}
	for before() {
		harness.Exec(s.d, s.dsn, "select pg_switch_wal(), txid_current()") // the commit keeps the new segment from being empty
	}
}

var markedSystem = regexp.MustCompile(`("system":"?)\d+`)

// adoptMark puts the server's system identifier, which initdb derives from the time, into the stored mark.
func (s *shop) adoptMark() {
	system := harness.Query[string](s.d, s.dsn, "select system_identifier::text from pg_control_system()")[0]
	for _, mark := range s.d.glob("raw/shop/_source/mark/*") {
		writeFile(s.d.T, mark, markedSystem.ReplaceAllString(readFile(s.d.T, mark), "${1}"+system))
	}
}
