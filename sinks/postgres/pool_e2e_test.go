//go:build e2e

package postgres

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// pooled names a sink and its table, in a pool of the given size.
func pooled(name string, limit int) func(*Options) {
	return func(o *Options) { o.Sink, o.Table, o.maxConnections = name, name, limit }
}

// awaitLockWaits returns when n sessions wait for a table of this database.
func (d *database) awaitLockWaits(n int) {
	d.t.Helper()
	d.exec(fmt.Sprintf(`SET LOCAL statement_timeout = '1min'; DO $$ BEGIN WHILE (SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database
		WHERE NOT granted AND datname = current_database()) < %d LOOP PERFORM pg_sleep(0.01); END LOOP; END $$`, n))
}

func TestSinksShareABoundedPool(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	var loads []*load
	for i := range 12 {
		loads = append(loads, loaded(t, d.opened(pooled(fmt.Sprint("t", i), 4)), orders0, values(fmt.Sprint(i))))
	}
	var running sync.WaitGroup
	for _, l := range loads {
		running.Go(func() {
			if _, err := l.Commit(t.Context(), noReport(t)); err != nil {
				t.Error(err)
			}
		})
	}
	running.Wait()
	for i := range loads {
		d.ask(fmt.Sprint("SELECT __kafka_value FROM t", i), fmt.Sprint(i))
	}
	d.ask("SELECT count(*) BETWEEN 1 AND 3 FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'twgd/%'", "true")
}

func TestLockedTableLeavesConnectionsToOtherSinks(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	locked, second, free := d.opened(pooled("locked", 3)), d.opened(pooled("second", 3)), d.opened(pooled("free", 3))
	locked.pool.lockPatience, second.pool.lockPatience = 0, 0
	d.exec("BEGIN; LOCK locked, second")
	results := make(chan error, 6)
	start := func(s *Sink, partition int32) {
		p := orders0
		p.Number = partition
		l := loaded(t, s, p, values("a"))
		go func() {
			_, err := l.Commit(t.Context(), noReport(t))
			results <- err
		}()
	}
	for partition := range int32(5) {
		start(locked, partition)
	}
	d.awaitLockWaits(1)
	commits(t, loaded(t, free, orders0, values("a")))

	start(second, 0) // the pool is now full
	d.awaitLockWaits(2)
	impatient := d.sink(func(o *Options) { o.maxConnections, o.StatementTimeout = 3, time.Millisecond })
	fails(t, impatient.Open(t.Context()), sinks.Retry, "raise max_connections")
	if err := locked.evict(t.Context(), "node~1"); err != nil {
		t.Errorf("eviction from a full pool: %v", err)
	}

	locked.Close()
	for range 5 {
		fails(t, <-results, sinks.Retry, "")
	}
	d.exec("ROLLBACK")
	if err := <-results; err != nil {
		t.Errorf("closing one sink has ended the commit of another: %v", err)
	}
	d.ask("SELECT (SELECT count(*) FROM locked), (SELECT count(*) FROM second), (SELECT count(*) FROM free)", "0|1|1")
}

func TestMoreLockedTablesThanConnectionsStarveNoSink(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	free := d.opened(pooled("free", 10))
	var loads []*load
	for i := range 12 {
		loads = append(loads, loaded(t, d.opened(pooled(fmt.Sprint("t", i), 10)), orders0, values("a")))
	}
	d.exec("BEGIN")
	var running sync.WaitGroup
	for i, l := range loads {
		d.exec(fmt.Sprint("LOCK t", i))
		running.Go(func() {
			if _, err := l.Commit(t.Context(), noReport(t)); err != nil {
				t.Error(err)
			}
		})
	}
	d.awaitLockWaits(5)
	restarted := d.sink(pooled("t0", 10))
	running.Go(func() {
		if err := restarted.Open(t.Context()); err != nil {
			t.Error(err)
		}
	})
	commits(t, loaded(t, free, orders0, values("a")))
	commits(t, loaded(t, d.opened(pooled("added", 10)), orders0, values("a")))
	d.exec("ROLLBACK")
	running.Wait()
	for i := range loads {
		d.ask(fmt.Sprint("SELECT count(*) FROM t", i), "1")
	}
}

func TestReadersMayStartOtherSessions(t *testing.T) {
	t.Parallel()
	s := newDatabase(t, server).opened(pooled("orders", 3))
	commits(t, loaded(t, s, orders0, values("a")))
	var read func(depth int)
	var covered record.SpanSet
	reached := 0
	read = func(depth int) {
		var err error
		if covered, err = s.Coverage(t.Context(), orders0); err != nil {
			t.Fatal(err)
		}
		if reached = depth; depth == 4 {
			return
		}
		for _, err := range s.ReadRows(t.Context(), orders0, covered) {
			if err != nil {
				t.Fatal(err)
			}
			read(depth + 1)
		}
	}
	read(0)
	if idle := len(s.pool.shared.mu.idle); reached != 4 || idle != 3 {
		t.Errorf("%d nested reads have left %d connections, want 4 and 3", reached, idle)
	}
}

func TestSessionStateDoesNotReachTheNextSink(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, server)
	role := d.sql.Config().Database + "_writer"
	d.exec("CREATE ROLE " + quote(role) + " SUPERUSER")
	d.dsn += "&role=" + role + "&timezone=Asia/Tokyo"
	first, next := d.opened(pooled("first", 3)), d.opened(pooled("next", 3))
	d.exec(`CREATE FUNCTION litter() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			SET timezone = 'UTC'; SET app.tenant = 'first'; SET ROLE NONE; CREATE TEMP TABLE leftover (); RETURN NEW; END $$;
		CREATE TRIGGER litter BEFORE INSERT ON first FOR EACH ROW EXECUTE FUNCTION litter();
		ALTER TABLE next ADD seen text DEFAULT concat_ws(',', current_setting('application_name'), current_user,
			current_setting('timezone'), current_setting('app.tenant', true), to_regclass('leftover'))`)
	commits(t, loaded(t, first, orders0, values("a")))
	commits(t, loaded(t, next, orders0, values("a")))
	d.ask("SELECT seen FROM next", "twgd/s/next,"+role+",Asia/Tokyo,")
	if n := next.Connections(); n != 1 {
		t.Errorf("%d connections, want 1", n)
	}
}
