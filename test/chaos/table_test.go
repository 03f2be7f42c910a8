//go:build linux && e2e

package chaos

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
)

// sourceTable is a table that the Postgres source reads. Each version of a row is a record in the journal,
// and each removed row a tombstone.
type sourceTable struct {
	name  string
	notes map[string]any // of the current rows, by key

	// The transaction that is being prepared.
	statements []statement
	ids        []int64
}

type statement struct {
	sql  string // %[1]s is the table
	args []any
}

const (
	createTable = `CREATE TABLE %[1]s (id bigint, person text PRIMARY KEY, amount numeric(12, 2), at timestamptz, note text, items jsonb);
		ALTER TABLE %[1]s ALTER note SET STORAGE EXTERNAL;
		CREATE TABLE %[1]s_progress AS SELECT 0::bigint AS id`
	putRow = `INSERT INTO %[1]s SELECT * FROM jsonb_populate_record(NULL::%[1]s, $1)
		ON CONFLICT (person) DO UPDATE SET (id, amount, at, note, items) = (excluded.id, excluded.amount, excluded.at, excluded.note, excluded.items)`
	// updateRow leaves the note unchanged, so the WAL omits a long one.
	updateRow = `UPDATE %[1]s SET (id, person, amount, at, items) = (SELECT id, person, amount, at, items FROM jsonb_populate_record(NULL::%[1]s, $1))
		WHERE person = $2`
)

func (s *soak) postgresSource(name string) source {
	harness.Exec(s.t, s.bed.sourceDSN, fmt.Sprintf(createTable, name))
	dsn := s.bed.viaProxy(s.t, s.bed.sourceDSN)
	table := &sourceTable{name: name, notes: map[string]any{}}
	return source{seed: table.seed, send: table.send, notice: 5 * time.Second, server: database,
		config: object{"postgres": object{"dsn": dsn, "slot": name, "publication": name, "tables": []string{"public." + name}, "discover": "3s"}}}
}

// seed inserts the rows that the source must copy.
func (t *sourceTable) seed(p *producer) {
	for i := range 40 {
		t.put(p, fmt.Sprintf("early-%d", i))
	}
	t.commit(p)
}

// send commits a transaction. Like a rebuild, a truncate would hide mistakes, so the last third of a run has none.
func (t *sourceTable) send(p *producer) {
	if p.dice.IntN(150) == 0 && !p.inLastThird() {
		for _, key := range slices.Sorted(maps.Keys(t.notes)) {
			t.removed(p, key)
		}
		t.add("TRUNCATE %[1]s")
	}
	for range 1 + p.dice.IntN(3) {
		t.change(p)
	}
	t.commit(p)
}

func (t *sourceTable) change(p *producer) {
	key, other := p.stream.people.next(p.dice), regular(p.dice)
	isRegular := p.dice.IntN(3) == 0
	if isRegular {
		key = regular(p.dice)
	}
	note, exists := t.notes[key]
	_, taken := t.notes[other]
	switch choice := p.dice.IntN(8); {
	case !exists || choice < 2:
		t.put(p, key)
	case choice == 2:
		t.removed(p, key)
		t.add("DELETE FROM %[1]s WHERE person = $1", key)
	case isRegular && !taken: // only these keys change, because an erasure also clears the values that came from its key
		t.removed(p, key)
		t.add(updateRow, t.written(p, other, note), key)
	default:
		t.add(updateRow, t.written(p, key, note), key)
	}
}

func (t *sourceTable) put(p *producer, key string) {
	note := pick(p.dice, notes)
	if p.dice.IntN(2) == 0 {
		note = strings.Repeat(fmt.Sprintf("%08d", p.count), 400) // a TOAST value
	}
	t.add(putRow, t.written(p, key, note))
}

// written journals a new version of a row, and returns it as JSON.
func (t *sourceTable) written(p *producer, key string, note any) string {
	r := p.nextWithNote(key, note)
	t.notes[key] = note
	t.journal(p, r)
	return *r.Value
}

// removed journals the end of a row.
func (t *sourceTable) removed(p *producer, key string) {
	p.count++
	delete(t.notes, key)
	t.journal(p, record{ID: p.count, Key: key})
}

func (t *sourceTable) journal(p *producer, r record) {
	p.note(entry{Event: "sent", Record: &r})
	t.ids = append(t.ids, r.ID)
}

func (t *sourceTable) add(sql string, args ...any) {
	t.statements = append(t.statements, statement{sql, args})
}

// commit repeats the transaction until it succeeds, since the server may crash.
func (t *sourceTable) commit(p *producer) {
	for {
		err := t.attempt(p.ctx, p.bed.sourceDSN, p.count)
		if err == nil {
			break
		}
		if p.journal.logf("a transaction on %s failed: %v", t.name, err); !sleep(p.ctx, time.Second) {
			return
		}
	}
	p.note(entry{Event: "acknowledged", IDs: t.ids})
	t.statements, t.ids = nil, nil
}

// attempt does nothing if an earlier attempt has committed without a reply.
func (t *sourceTable) attempt(ctx context.Context, dsn string, lastID int64) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		advanced, err := tx.Exec(ctx, "UPDATE "+t.name+"_progress SET id = $1 WHERE id < $1", lastID)
		if err != nil || advanced.RowsAffected() == 0 {
			return err
		}
		for _, s := range t.statements {
			if _, err := tx.Exec(ctx, fmt.Sprintf(s.sql, t.name), s.args...); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitSlot waits until a slot has passed the server's current position. It returns false if the run is aborted.
func (s *soak) awaitSlot(name string) bool {
	var position *string
	for passed := false; !passed; {
		if !sleep(s.ctx, time.Second) {
			return false
		}
		conn, err := pgx.Connect(s.ctx, s.bed.sourceDSN)
		if err == nil {
			err = conn.QueryRow(s.ctx, `SELECT p::text, confirmed_flush_lsn >= p FROM pg_replication_slots, coalesce($1::text::pg_lsn, pg_current_wal_lsn()) p
				WHERE slot_name = $2`, position, name).Scan(&position, &passed)
			conn.Close(s.ctx)
		}
		if err != nil {
			s.journal.logf("cannot read slot %s: %v", name, err)
		}
	}
	return true
}
