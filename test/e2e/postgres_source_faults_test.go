//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var pgbenchTables = []string{"public.pgbench_accounts", "public.pgbench_branches", "public.pgbench_tellers", "public.pgbench_history"}

func layPgbench(t *testing.T, server *servers.PostgresServer) *pgBed {
	b := layPostgres(t, server, "SELECT")
	b.addPgbench(server)
	return b
}

// addPgbench adds pgbench's tables to the source, with fewer accounts than its script expects.
func (b *pgBed) addPgbench(server *servers.PostgresServer) {
	b.options["tables"] = append(b.options["tables"].([]string), pgbenchTables...)
	out, err := exec.CommandContext(b.Context(), server.Program("pgbench"), "--initialize", "--quiet", b.source).CombinedOutput()
	if err != nil {
		b.Fatalf("pgbench: %v\n%s", err, out)
	}
	b.exec("DELETE FROM pgbench_accounts WHERE aid > 30000; ALTER TABLE pgbench_history ADD id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY")
}

// pgbench runs its standard transaction until the returned function is called. options override its arguments.
func (b *pgBed) pgbench(server *servers.PostgresServer, options ...string) (stop func()) {
	args := append([]string{"--no-vacuum", "--client=3", "--rate=300", "--time=900"}, options...)
	child := spawnUntilEnd(b.T, exec.Command(server.Program("pgbench"), append(args, b.source)...))
	return func() {
		b.exec("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'pgbench' AND datname = current_database()")
		child.Wait(sourcePatience)
	}
}

// progresses waits until the replica has received more of pgbench's transactions than the source has now.
func (b *pgBed) progresses() {
	b.Helper()
	want := b.value("SELECT coalesce(max(id), 0) + 50 FROM pgbench_history")
	conn := harness.Connect(b, b.replica)
	defer conn.Close(b.Context())
	harness.Await(b, "transaction "+want, sourcePatience, func() (string, bool) {
		var reached bool
		err := conn.QueryRow(b.Context(), `SELECT coalesce(max(id), 0) >= `+want+` FROM "public.pgbench_history"`).Scan(&reached)
		return fmt.Sprint(err), reached
	})
}

// storedOnce checks that the events since a table's last truncate have each of its inserted rows exactly once.
func (b *pgBed) storedOnce(table string) {
	b.Helper()
	rows := b.value("SELECT count(*) FROM " + table)
	conn := harness.Connect(b, b.replica)
	defer conn.Close(b.Context())
	var events, distinct string
	harness.Await(b, "the events of "+rows+" rows", sourcePatience, func() (string, bool) {
		err := conn.QueryRow(b.Context(), fmt.Sprintf(`SELECT count(*)::text, count(DISTINCT id)::text FROM events.%[1]q
			WHERE __kafka_offset > (SELECT coalesce(max(__kafka_offset), -1) FROM events.%[1]q WHERE _op = 't')`, table)).Scan(&events, &distinct)
		return fmt.Sprint(distinct, err), distinct == rows
	})
	if events != rows {
		b.Errorf("%s has %s rows, but %s events", table, rows, events)
	}
}

func TestPostgresSourceFollowsPgbenchThroughKills_Long(t *testing.T) {
	t.Parallel()
	certificates, err := servers.MakeCertificates(harness.Dir(t))
	harness.Must(t, err)
	server := logicalServer(t, false, nil)
	harness.Must(t, server.EnableTLS(t.Context(), certificates))
	b := layPgbench(t, server)
	b.options["dsn"] = strings.Replace(b.source, "sslmode=disable", "sslmode=require", 1)
	b.logEvents()
	stop := b.pgbench(server)
	b.node.Start().WaitUntil("the first rows of a copy", sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() > 0 })
	for range 4 {
		b.node.Kill()
		b.node.Start()
		b.progresses()
	}
	before := strings.Count(b.node.Log(), `"table":"public.pgbench_history","rows"`)
	b.twgd(0, "source copy s public.pgbench_history")
	harness.Await(t, "the second copy", sourcePatience, func() (string, bool) {
		copies := strings.Count(b.node.Log(), `"table":"public.pgbench_history","rows"`)
		return fmt.Sprint(copies, " copies"), copies > before
	})
	b.progresses()
	stop()
	b.converges("public.pgbench_history")

	var stored int64
	b.node.WaitUntil("its position", sourcePatience, func(s harness.StreamStatus) bool { stored = s.Raw(); return stored > 0 })
	b.node.Kill()
	_, err = harness.Connect(t, b.source).PgConn().CopyFrom(t.Context(), strings.NewReader(strings.Repeat("1\n", 40_000)), "COPY pgbench_history (aid) FROM STDIN")
	harness.Must(t, err) // a large transaction, whose rows share their LSNs
	for i := range int64(3) {
		b.node.Start().WaitUntil("a part of the transaction", sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() > stored+10_000*i })
		b.node.Kill()
	}
	b.node.Start()

	// A fast shutdown waits until the source has confirmed all WAL. After a crash, the slot goes back.
	for _, end := range []func() error{server.Stop, server.Crash} {
		stop = b.pgbench(server)
		b.progresses()
		stop()
		harness.Must(t, end())
		harness.Must(t, server.Start(t.Context()))
	}
	b.exec("UPDATE pgbench_branches SET bbalance = 1")
	b.converges(pgbenchTables...)
	b.storedOnce("public.pgbench_history")
	b.twgd(0, "audit --values")
}

// addStandby starts a standby on the slot "standby", and lists it first in the source's DSN. dsn is its own.
func (b *pgBed) addStandby(primary *servers.PostgresServer) (standby *servers.PostgresServer, dsn string) {
	standby, err := primary.Standby(b.Context(), "standby")
	harness.Must(b, err)
	b.Cleanup(func() { harness.Must(b, standby.Close()) })
	dsn, err = servers.Via(b.source, standby.Addr())
	harness.Must(b, err)
	b.options["dsn"] = strings.Replace(b.source, primary.Addr(), standby.Addr()+","+primary.Addr(), 1)
	return standby, dsn
}

func (b *pgBed) awaitSyncedSlot(standby string) {
	harness.Await(b, "the standby to have the slot", sourcePatience, func() (string, bool) {
		b.exec("SELECT pg_log_standby_snapshot()")
		conn := harness.Connect(b, standby)
		defer conn.Close(b.Context())
		var synced bool
		_, err := conn.Exec(b.Context(), "SELECT pg_sync_replication_slots()")
		if err == nil {
			err = conn.QueryRow(b.Context(), "SELECT synced AND NOT temporary FROM pg_replication_slots").Scan(&synced)
		}
		return fmt.Sprint(err), synced
	})
}

func TestPostgresSourceAfterAPromotion_Long(t *testing.T) {
	t.Parallel()
	for name, lagging := range map[string]bool{"caught up": false, "lagging": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := logicalServer(t, true, map[string]string{"hot_standby_feedback": "on"})
			b := layPostgres(t, primary, items, "public.items")
			standby, second := b.addStandby(primary)
			b.logEvents()
			b.node.Start()
			b.converges("public.items")
			b.awaitSyncedSlot(second)

			if lagging {
				harness.Must(t, standby.Stop())
			}
			b.exec("INSERT INTO items VALUES (3, 'before the failover')")
			b.converges("public.items")
			if !lagging {
				b.await("the standby", fmt.Sprintf("SELECT flush_lsn >= '%s' FROM pg_stat_replication WHERE application_name = 'walreceiver'", b.value("SELECT pg_current_wal_flush_lsn()")))
			}
			harness.Must(t, primary.Crash())
			if lagging {
				harness.Must(t, standby.Start(t.Context()))
			}
			b.source = second
			b.exec("SELECT pg_promote()")
			b.exec("INSERT INTO items VALUES (4, 'after the failover')")

			want := "rrcc"
			if lagging {
				b.node.WaitUntil("the stream to be blocked", sourcePatience, func(s harness.StreamStatus) bool { return strings.Contains(s.Reason, "the server was promoted at") })
				b.twgd(0, "source copy s")
				want = "rrctrrr"
			}
			b.converges("public.items")
			b.node.WaitUntil("the events", sourcePatience, func(s harness.StreamStatus) bool { return s.Sink("events").Covers(s.Raw()) })
			if got := b.operations("public.items"); got != want {
				t.Errorf("the events are %s, want %s", got, want)
			}
		})
	}
}

func TestPostgresSourceKeepsItsSlotWhileRawFails_Long(t *testing.T) {
	t.Parallel()
	b := layPostgres(t, logicalServer(t, false, nil), items, "public.items")
	faults := b.faultyRaw()
	b.node.Start()
	b.converges("public.items")
	b.await("the stream", "SELECT active FROM pg_replication_slots")
	reader := b.value("SELECT active_pid FROM pg_replication_slots")

	faults.Add(servers.S3Fault{Times: -1, Do: servers.Unavailable()})
	b.exec("INSERT INTO items VALUES (3, 'c')")
	end := b.value("SELECT pg_current_wal_lsn()")
	for range 8 {
		b.await("a status update", fmt.Sprintf("SELECT sent_lsn >= '%s' AND reply_time > '%s' FROM pg_stat_replication", end, b.value("SELECT now()")))
	}
	if b.value(fmt.Sprintf("SELECT confirmed_flush_lsn < '%s' AND active_pid = %s FROM pg_replication_slots", end, reader)) != "true" {
		t.Fatal("the slot has advanced past raw, or lost its connection")
	}
	faults.Clear()
	b.converges("public.items")
	b.await("the slot to advance", fmt.Sprintf("SELECT confirmed_flush_lsn >= '%s' FROM pg_replication_slots", end))
}

func TestPostgresSourceBlocksOnWhatItCannotRead_Long(t *testing.T) {
	t.Parallel()
	server := logicalServer(t, false, map[string]string{"max_slot_wal_keep_size": "64MB"})
	b := layPostgres(t, server, items, "public.items")
	b.twgd(0, "run --once")
	b.exec("UPDATE items SET name = repeat('x', 101 << 20) WHERE id = 1")
	b.twgd(1, "run --once", "public.items: a row exceeds 100 MiB")
	b.twgd(0, "source copy s public.items")
	b.twgd(1, "run --once", "copying public.items: a row exceeds 100 MiB")
	b.exec("UPDATE items SET name = 'short' WHERE id = 1")
	b.twgd(3, "run --once --strict", "records are lost", "raw accept-gaps") // the copy has replaced the oversized change
	b.twgd(0, "raw accept-gaps --stream s --topic public.items")
	b.twgd(0, "run --once --strict")
	b.equal("public.items")

	for range 7 {
		b.exec("INSERT INTO items SELECT max(id) + 1 FROM items; SELECT pg_switch_wal()")
	}
	b.exec("CHECKPOINT")
	b.twgd(1, "validate --connect", "has invalidated replication slot")
	b.twgd(1, "run --once", "max_slot_wal_keep_size", "twgd source copy s")
	b.twgd(0, "source copy s")
	b.twgd(3, "run --once --strict")
	b.equal("public.items")
}
