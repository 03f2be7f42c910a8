//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	fillOrders = `INSERT INTO orders SELECT i, i % 9973, 'new', i % 100000 / 100.0, i % 977 / 8.0, false, clock_timestamp(), current_date + 30, md5(i::text)::uuid,
		'city ' || i % 500, md5(i || 'note'), jsonb_build_object('items', i % 7, 'gift', i % 2 = 0) FROM generate_series($1::int8, $2::int8) i`
	// Each write updates rowsPerWrite adjacent rows.
	rowsPerWrite = 50
	writeEvery   = 50 * time.Millisecond
)

// copiedTable is the table orders, of which each run makes a first copy.
type copiedTable struct {
	*bench
	db   *pgx.Conn
	dsn  string
	rows int
}

// copyCost describes one copy.
type copyCost struct {
	used
	retained int64 // the most bytes of WAL
	changes  int64
	offsets  int64 // in raw
}

// measurePostgresCopy is the first copy of a table under writes, beside Debezium's snapshot.
func measurePostgresCopy(ctx context.Context, b *bench) (err error) {
	// Images of whole pages would make the WAL of the same writes depend on the table's size.
	server, err := servers.Postgres(ctx, servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off", "full_page_writes": "off", "autovacuum": "off"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	t := copiedTable{bench: b}
	if t.dsn, err = server.NewDatabase(ctx); err != nil {
		return err
	}
	if t.db, err = pgx.Connect(ctx, t.dsn); err != nil {
		return err
	}
	defer t.db.Close(ctx)
	if _, err := t.db.Exec(ctx, changedOrders); err != nil {
		return err
	}
	var small, large, killed copyCost
	for _, run := range []struct {
		rows int
		cost *copyCost
	}{{b.copyRows / 10, &small}, {b.copyRows, &large}, {b.copyRows, &killed}} {
		b.say("copying %d rows", run.rows)
		if err := t.reset(ctx, run.rows); err != nil {
			return err
		}
		if err := b.inScratch(func(dir string) error { return t.copy(ctx, dir, run.cost == &killed, run.cost) }); err != nil {
			return err
		}
	}
	ours := []float64{float64(t.rows) / large.cpu.Seconds()}
	b.report.add("twgd", "rows/CPU-s", ours)
	b.report.add("peak RSS", "MiB", []float64{float64(large.peak) / (1 << 20)}, aim{AtMost: 512})
	b.report.add("rows stored again after a kill", "%", []float64{100 * float64(killed.offsets-killed.changes-int64(t.rows)) / float64(t.rows)}, aim{AtMost: 5})
	b.report.add("CPU when killed and resumed / uninterrupted", "ratio", []float64{killed.cpu.Seconds() / large.cpu.Seconds()})
	b.report.add("most retained WAL", "MiB", []float64{float64(large.retained) / (1 << 20)})
	b.report.add("most retained WAL / at a tenth of the rows", "ratio", []float64{float64(large.retained) / float64(small.retained)}, aim{AtMost: 1})
	b.say("starting Kafka and Debezium")
	cpu, err := t.snapshot(ctx)
	if err != nil {
		return err
	}
	theirs := []float64{float64(t.rows) / cpu.Seconds()}
	b.report.add("Debezium", "rows/CPU-s", theirs)
	b.report.addLead("Postgres copy", "Debezium", ratios(ours, theirs), 3)
	return nil
}

// reset drops the slot of the last run, and extends the table.
func (t *copiedTable) reset(ctx context.Context, rows int) error {
	_, err := t.db.Exec(ctx, "SELECT pg_terminate_backend(active_pid, 60000), pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
	if err == nil {
		_, err = t.db.Exec(ctx, fillOrders, t.rows+1, rows)
	}
	if err == nil {
		_, err = t.db.Exec(ctx, "VACUUM ANALYZE orders")
	}
	t.rows = rows
	return err
}

// writeUntil updates rows at a steady rate and watches the slot, until done holds.
func (t *copiedTable) writeUntil(ctx context.Context, n *node, c *copyCost, done func() bool) error {
	for next := time.Now(); !done(); next = next.Add(writeEvery) {
		if err := n.sleep(ctx, time.Until(next)); err != nil {
			return err
		}
		updated, err := t.db.Exec(ctx, "UPDATE orders SET paid = NOT paid WHERE id > $1 AND id <= $1 + $2", c.changes*7919%int64(t.rows), rowsPerWrite)
		if err != nil {
			return err
		}
		c.changes += updated.RowsAffected()
		if err := t.db.QueryRow(ctx, "SELECT greatest($1, max(pg_current_wal_lsn() - restart_lsn)::int8) FROM pg_replication_slots", c.retained).Scan(&c.retained); err != nil {
			return err
		}
	}
	return nil
}

// copy copies the table into raw in dir. With kill, the node is killed and started again halfway.
func (t *copiedTable) copy(ctx context.Context, dir string, kill bool, c *copyCost) (err error) {
	began := time.Now()
	n, err := t.readOrders(t.dsn, dir)
	if err != nil {
		return err
	}
	defer n.kill()
	for !strings.Contains(n.printed(), "copying a table") { // raw gets all later changes
		if err := n.sleep(ctx, writeEvery); err != nil {
			return err
		}
	}
	copied := func() bool { return strings.Contains(n.printed(), "copied a table") }
	if kill {
		if err := t.writeUntil(ctx, n, c, func() bool { return rawEnd(n)-c.changes > int64(t.rows/2) }); err != nil {
			return err
		}
		c.cpu = cpuOf(procFile(n.cmd.Process.Pid, "stat"))
		if err := n.kill(); err != nil || copied() {
			return errors.Join(err, errors.New("the kill has not interrupted the copy; raise -copy-rows"))
		}
		if n, err = t.readOrders(t.dsn, dir); err != nil {
			return err
		}
		defer n.kill()
	}
	// The slot advances in steps, so a short copy is watched for several of them.
	if err := t.writeUntil(ctx, n, c, func() bool { return copied() && time.Since(began) > 6*time.Duration(t.seconds)*time.Second }); err != nil {
		return err
	}
	if err := t.awaitSlot(ctx, n); err != nil {
		return err
	}
	c.offsets = rawEnd(n)
	u, err := n.stop()
	c.cpu, c.peak = c.cpu+u.cpu, u.peak
	if c.offsets < int64(t.rows) {
		err = errors.Join(err, wantRows(int(c.offsets), t.rows))
	}
	return err
}

// awaitSlot waits until raw has all changes.
func (t *copiedTable) awaitSlot(ctx context.Context, n *node) error {
	var end string
	err := t.db.QueryRow(ctx, "SELECT pg_current_wal_lsn()::text").Scan(&end)
	for reached := false; err == nil && !reached; {
		err = errors.Join(n.sleep(ctx, time.Second), t.db.QueryRow(ctx, "SELECT confirmed_flush_lsn >= $1::text::pg_lsn FROM pg_replication_slots", end).Scan(&reached))
	}
	return err
}

// rawEnd returns the number of offsets in raw, or 0 if the node does not tell.
func rawEnd(n *node) (sum int64) {
	resp, err := http.Get(n.url + "/status")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	var status struct {
		Streams []struct {
			Partitions []struct {
				Next int64 `json:"raw_next"`
			}
		}
	}
	if json.NewDecoder(resp.Body).Decode(&status) != nil {
		return 0
	}
	for _, s := range status.Streams {
		for _, p := range s.Partitions {
			sum += p.Next
		}
	}
	return sum
}

// snapshot returns the CPU time of Debezium's snapshot, without that of its start.
func (t *copiedTable) snapshot(ctx context.Context) (time.Duration, error) {
	run := func(mode string, rows int) (_ time.Duration, err error) {
		var closers []func() error
		defer func() {
			for _, end := range slices.Backward(closers) {
				err = errors.Join(err, end())
			}
		}()
		if err := t.reset(ctx, t.rows); err != nil {
			return 0, err
		}
		f, err := startDebezium(ctx, t.dsn, &closers, "snapshot.mode="+mode)
		if err == nil {
			err = f.await(rows)
		}
		return cpuOf(procFile(f.pid, "stat")), err
	}
	start, err := run("no_data", 0)
	if err != nil {
		return 0, err
	}
	whole, err := run("initial", t.rows)
	return whole - start, err
}
