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
)

// sourceTable is a table that the Postgres source reads. Each version of a row is a record in the journal,
// and each removed row a tombstone.
type sourceTable struct {
	name     string
	progress string         // the table that has the last committed id
	notes    map[string]any // of the current rows, by key

	// The transaction that is being prepared.
	statements []statement
	ids        []int64
}

type statement struct {
	sql  string
	args []any
}

// The operations of a table's records. The first four are those of change events.
const (
	opCreate    = "c"
	opUpdate    = "u"
	opDelete    = "d"
	opTruncate  = "t"
	opTruncated = "truncated" // a row that the following truncate removes
	opExpired   = "expired"   // a row that is removed with its partition
)

const (
	createTable = `CREATE TABLE %[1]s (id bigint, person text PRIMARY KEY, amount numeric(12, 2), at timestamptz, note text, items jsonb) %[3]s;
		ALTER TABLE %[1]s ALTER note SET STORAGE EXTERNAL;
		CREATE TABLE %[2]s AS SELECT 0::bigint AS id`
	putRow = `INSERT INTO %[1]s SELECT * FROM jsonb_populate_record(NULL::%[1]s, $1)
		ON CONFLICT (person) DO UPDATE SET (id, amount, at, note, items) = (excluded.id, excluded.amount, excluded.at, excluded.note, excluded.items)`
	// updateRow leaves the note unchanged, so the WAL omits a long one.
	updateRow = `UPDATE %[1]s SET (id, person, amount, at, items) = (SELECT id, person, amount, at, items FROM jsonb_populate_record(NULL::%[1]s, $1))
		WHERE person = $2`
)

// postgresSource reads one table, which has the name of the stream.
func (s *soak) postgresSource(name string) source {
	table := s.createTable(name, "")
	src := s.slotSource(name, "public."+name)
	src.seed = table.seed
	src.send = table.send
	src.ready = func() (string, bool) { return s.follows(name, name) }
	return src
}

// slotSource returns a Postgres source without a producer.
func (s *soak) slotSource(stream, pattern string) source {
	dsn := s.bed.viaProxy(s.t, s.bed.sourceDSN)
	return source{notice: 5 * time.Second, server: database,
		config: object{"postgres": object{"dsn": dsn, "slot": stream, "publication": stream, "tables": []string{pattern}, "discover": "3s"}}}
}

// createTable tries until the table exists, since the server may crash. options follow the columns in CREATE TABLE.
func (s *soak) createTable(name, options string) *sourceTable {
	t := &sourceTable{name: name, progress: "progress_of_" + name, notes: map[string]any{}}
	s.eventually("the creation of "+name, func() (string, bool) {
		s.returnsRows(s.bed.sourceDSN, fmt.Sprintf(createTable, name, t.progress, options))
		return "see the failed statements in faults.log", s.returnsRows(s.bed.sourceDSN, "SELECT FROM "+t.progress)
	})
	return t
}

// seed inserts the rows that the source must copy.
func (t *sourceTable) seed(p *producer) {
	for i := range 40 {
		t.put(p, fmt.Sprintf("early-%d", i))
	}
	t.commit(p)
	p.note(entry{Event: "gap", IDs: p.sentIDs()}) // the slot does not exist yet
}

// send commits a transaction. Like a rebuild, a truncate would hide mistakes, so the last third of a run has none.
func (t *sourceTable) send(p *producer) {
	if p.dice.IntN(150) == 0 && !p.inLastThird() {
		t.truncate(p)
	}
	for range 1 + p.dice.IntN(3) {
		t.change(p)
	}
	t.commit(p)
}

func (t *sourceTable) keys() []string { return slices.Sorted(maps.Keys(t.notes)) }

func (t *sourceTable) truncate(p *producer) {
	for _, key := range t.keys() {
		t.removed(p, key, opTruncated)
	}
	t.removed(p, "", opTruncate)
	t.add("TRUNCATE %[1]s")
}

// change gives only regular rows another key, because an erasure also clears the values that came from its key.
func (t *sourceTable) change(p *producer) {
	key := p.stream.people.next(p.dice)
	if p.dice.IntN(3) == 0 {
		t.changeRow(p, regular(p.dice), regular(p.dice))
	} else {
		t.changeRow(p, key, key)
	}
}

// changeRow inserts, updates or deletes the row of a key. An update gives it the key other, if that is free.
func (t *sourceTable) changeRow(p *producer, key, other string) {
	note, exists := t.notes[key]
	_, taken := t.notes[other]
	switch choice := p.dice.IntN(8); {
	case !exists || choice < 2:
		t.put(p, key)
	case choice == 2:
		t.removed(p, key, opDelete)
		t.add("DELETE FROM %[1]s WHERE person = $1", key)
	case !taken:
		t.removed(p, key, opDelete)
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
	r.Op = opCreate
	if _, exists := t.notes[key]; exists {
		r.Op = opUpdate
	}
	t.notes[key] = note
	t.journal(p, r)
	return *r.Value
}

// removed journals the end of a row.
func (t *sourceTable) removed(p *producer, key, op string) {
	p.count++
	delete(t.notes, key)
	t.journal(p, record{ID: p.count, Key: key, Op: op})
}

func (t *sourceTable) journal(p *producer, r record) {
	p.note(entry{Event: "sent", Record: &r})
	t.ids = append(t.ids, r.ID)
}

// add appends a statement to the transaction. %[1]s is the table.
func (t *sourceTable) add(sql string, args ...any) {
	t.statements = append(t.statements, statement{fmt.Sprintf(sql, t.name), args})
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
		advanced, err := tx.Exec(ctx, "UPDATE "+t.progress+" SET id = $1 WHERE id < $1", lastID)
		if err != nil || advanced.RowsAffected() == 0 {
			return err
		}
		for _, s := range t.statements {
			if _, err := tx.Exec(ctx, s.sql, s.args...); err != nil {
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
