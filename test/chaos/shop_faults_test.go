//go:build linux && e2e

package chaos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// takeTable reserves a table until the fault ends. The producer continues to write to it.
func (f *fault) takeTable(t *shopTable) bool {
	return f.take(fmt.Sprintf("%stable %d of %s", maintenance, slices.Index(f.shop.tables(), t), shopStream))
}

// until waits without a limit, since other faults can delay twgd for long. heal reports a fault that never ends.
func (f *fault) until(what string, look func() (seen string, ok bool)) {
	var logged string
	for sleep(f.ctx, time.Second) {
		seen, ok := look()
		if ok {
			return
		}
		if seen != logged {
			f.logf("waiting for %s: %s", what, seen)
			logged = seen
		}
	}
}

// marker returns a key that only this fault writes.
func (f *fault) marker() string { return fmt.Sprintf("fault-%d", f.number) }

// afterUnreadChanges commits the statements that alter adds, in a transaction that first changes some rows. Often twgd is
// also disconnected for the transactions before it, and so finds the altered catalog before it reads any of them.
// The caller holds t.mu.
func (f *fault) afterUnreadChanges(t *shopTable, alter func()) {
	if f.dice.IntN(2) == 0 && f.take(database) {
		f.logf("connections are reset")
		defer f.release(database)
		defer f.hidden.begin(database)()
		harness.Must(f.t, f.bed.database.Set(servers.TCPReset))
		defer func() { harness.Must(f.t, f.bed.database.Set(servers.TCPPass)) }()
	}
	for range 3 {
		t.changeRows()
		t.commit(t.writer)
	}
	if t == &f.shop.moving && f.dice.IntN(3) == 0 {
		t.truncate(t.writer)
	}
	t.changeRows()
	alter()
	t.commit(t.writer)
}

// renameTable ends when the table has been copied under its new name. The producer does not wait for that.
func (f *fault) renameTable() {
	t := &f.shop.moving
	if !f.takeTable(t) {
		return
	}
	f.begin("%s", t.name)
	name := fmt.Sprintf("shop_renamed_%d", f.number)
	t.mu.Lock()
	f.afterUnreadChanges(t, func() {
		t.put(t.writer, f.marker()) // only the copy can bring it to the new topic
		t.add("ALTER TABLE %[1]s RENAME TO " + name)
		t.name = name
		t.writer.note(entry{Event: "named", Name: name})
		if f.dice.IntN(2) == 0 {
			t.changeRows()
		}
	})
	t.mu.Unlock()
	f.until("the copy of "+name, func() (string, bool) {
		if seen, ok := f.replicated(name, f.marker()); !ok {
			return seen, false
		}
		return "the status does not show its end", slices.ContainsFunc(f.partitions(shopStream), func(p partitionStatus) bool {
			return p.Topic == "public."+name && p.Copy == nil
		})
	})
}

// dropTable replaces the table with a new one, which gets no changes until twgd has listed it.
func (f *fault) dropTable() {
	t := &f.shop.moving
	if !f.takeTable(t) {
		return
	}
	f.begin("%s", t.name)
	t.mu.Lock()
	defer t.mu.Unlock()
	f.afterUnreadChanges(t, func() {
		t.add("DROP TABLE %[1]s")
		t.writer.note(entry{Event: "dropped"})
	})
	t.create(t.writer, fmt.Sprintf("shop_created_%d", f.number), "")
	f.until("twgd to list "+t.name, func() (string, bool) { return f.follows(shopStream, t.name) })
}

// expirePartition removes the rows of a table's older partition, which PostgreSQL does not publish, and adds a partition.
func (f *fault) expirePartition() {
	t := pick(f.dice, []*shopTable{&f.shop.expiring, &f.shop.kept})
	if !f.takeTable(t) {
		return
	}
	oldest := t.newest - 1
	sql := pick(f.dice, []string{"DROP TABLE ", "TRUNCATE ", "ALTER TABLE %[1]s DETACH PARTITION "}) + partitionName(oldest)
	f.begin(sql, t.name)
	t.mu.Lock()
	defer t.mu.Unlock()
	f.afterUnreadChanges(t, func() {
		t.put(t.writer, keyPrefix(oldest)+f.marker())
		for _, key := range t.keys() {
			switch {
			case !strings.HasPrefix(key, keyPrefix(oldest)):
			case t.name == keptName:
				t.writer.note(entry{Event: "kept", Key: key})
			default:
				t.removed(t.writer, key, opExpired)
			}
		}
		t.add(sql)
		t.add(t.nextPartition())
	})
}

// lockTable holds an ACCESS EXCLUSIVE lock for several rounds of discovery, and then until a later change of another
// table has reached its replica. Sometimes it requests a copy of the locked table.
func (f *fault) lockTable() {
	t := pick(f.dice, []*shopTable{&f.shop.moving, &f.shop.expiring, &f.shop.kept})
	if !f.take(maintenance+"a lock") || !f.takeTable(t) {
		return
	}
	f.begin("%s", t.name)
	t.mu.Lock()
	defer t.mu.Unlock()
	lock := tableLock{fault: f, table: t.name}
	defer lock.release()
	lock.hold()
	if t.name != keptName && f.dice.IntN(2) == 0 { // the checker allows no copy of that one
		f.insist(nil, "source", "copy", shopStream, "public."+t.name)
	}
	for seconds := 10 + f.dice.IntN(20); seconds > 0 && sleep(f.ctx, time.Second); seconds-- {
		lock.hold()
	}
	f.shop.steady.mark(f.marker())
	f.eventually("other tables to continue while "+t.name+" is locked", func() (string, bool) {
		lock.hold()
		return f.replicated(steadyName, f.marker())
	})
}

// tableLock is a session that locks a table of the source.
type tableLock struct {
	fault *fault
	table string
	conn  *pgx.Conn // nil without the lock
}

// hold takes the lock, unless the session still has it. A restart of the server ends the session.
func (l *tableLock) hold() {
	ctx := l.fault.ctx
	if l.conn != nil && l.conn.Ping(ctx) == nil {
		return
	}
	l.release()
	conn, err := pgx.Connect(ctx, l.fault.bed.sourceDSN)
	if err == nil {
		l.conn = conn
		_, err = conn.Exec(ctx, "BEGIN; LOCK TABLE "+l.table+" IN ACCESS EXCLUSIVE MODE")
	}
	if err != nil {
		l.fault.logf("cannot take the lock: %v", err)
		l.release()
	}
}

func (l *tableLock) release() {
	if l.conn != nil {
		l.conn.Close(l.fault.ctx)
		l.conn = nil
	}
}

// databaseRestart does what `pg_ctl stop -m fast` does, while twgd has changes that it can neither store nor confirm.
// Raw stays unavailable until the server has stopped.
func (f *fault) databaseRestart() {
	if !f.take(store, database) || !f.suspensions.TryLock() {
		return
	}
	defer f.suspensions.Unlock()
	f.begin("fast shutdown during an outage of raw")
	defer f.hidden.begin(store)()
	defer f.hidden.begin(database)()
	f.bed.store.Add(servers.S3Fault{S3Match: servers.S3Match{Key: "raw/"}, Times: -1, Do: servers.Unavailable()})
	defer f.bed.store.Clear()
	f.shop.steady.mark(f.marker())
	sleep(f.ctx, between(f.dice, time.Second, 8*time.Second))
	began := time.Now()
	if err := f.bed.postgres.Stop(); err != nil {
		f.report(finding{Kind: "stalled server", Where: database, Text: err.Error()})
		f.abort()
		return
	}
	f.logf("the server stopped after %v", time.Since(began).Round(time.Millisecond))
	harness.Must(f.t, f.bed.postgres.Start(f.t.Context()))
	sleep(f.ctx, between(f.dice, 0, 3*time.Second))
}
