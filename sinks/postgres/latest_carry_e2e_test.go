//go:build e2e

package postgres

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// rekey returns the events of an update that changes an id, from an offset on.
func rekey(offset, from, to int64, pairs ...string) []event {
	deleted, created := remove(offset, from), put(offset+1, to, pairs...)
	deleted.other, created.other = to, from
	return []event{deleted, created}
}

func TestChangeOfTheKeyMovesValuesOfAnyType(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(`CREATE TABLE orders (id integer PRIMARY KEY, tags text[], image bytea, doc jsonb, exact numeric, mine text);
		INSERT INTO orders VALUES (1, '{"a b",NULL}', '\x00ff', '{"a": [1]}', 1.50, 'mine'), (5, NULL, NULL, NULL, 5, NULL)`)
	s, shape := d.opened(latestSink), changeShape("tags", "image", "doc", "exact")
	unchanged := []string{"tags", "unchanged", "image", "unchanged", "doc", "unchanged", "exact", "unchanged"}
	for _, e := range rekey(0, 1, 2, unchanged...) {
		commits(t, changeLoad(t, s, shape, e))
	}
	unnamed := rekey(2, 5, 6, "exact", "unchanged")
	unnamed[0].other = 0
	commits(t, changeLoad(t, s, shape, unnamed...))
	d.ask("SELECT id, tags::text, image::text, doc::text, exact::text, mine FROM orders ORDER BY id", `2|{"a b",NULL}|\x00ff|{"a": [1]}|1.50|<nil>`, "6|<nil>|<nil>|<nil>|5|<nil>")
	d.ask("SELECT format FROM _twg_latest", "2")
}

func TestUnchangedValueThatCannotBeStoredIsNotReplacedByAnOlderOne(t *testing.T) {
	d := newDatabase(t, server)
	s, shape := d.opened(latestSink), changeShape("a", "b")
	commits(t, changeLoad(t, s, shape, put(0, 1, "a", "old", "b", "old")))
	d.ask("SELECT format FROM _twg_latest", "1")
	commits(t, changeLoad(t, s, shape, put(1, 1, "a", "x\x00", "b", "new")), "1: 22021 character_not_in_repertoire, column a")
	d.ask("SELECT a, b FROM orders", "old|old")
	commits(t, changeLoad(t, s, shape, put(2, 1, "a", "unchanged", "b", "unchanged")))
	d.ask("SELECT a, b FROM orders", "<nil>|new")
}

func TestEraseRemovesHeldAndMovedValues(t *testing.T) {
	d := newDatabase(t, server)
	s, shape := d.opened(latestSink), changeShape("a", "b")
	events := append([]event{put(0, 1, "a", "secret"), put(1, 3, "a", "secret", "b", "\x00"), put(2, 4, "a", "older than raw", "b", "\x00"),
		put(3, 5, "a", "stays", "b", "\x00")}, rekey(4, 1, 2, "a", "unchanged")...)
	if _, err := changeLoad(t, s, shape, events...).Commit(t.Context(), new(rejects).report); err != nil {
		t.Fatal(err)
	}
	const held = "SELECT value FROM _twg_carried WHERE name = 'a' ORDER BY 1"
	d.ask("SELECT id, a FROM orders", "2|secret")
	d.ask(held, "older than raw", "secret", "stays")
	var erased []sinks.Erased
	for _, e := range events[:2] {
		erased = append(erased, sinks.Erased{Offset: e.offset, ID: e.batch(t, shape).IDs[0]})
	}
	if _, err := s.Erase(t.Context(), orders0, erased); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Search(t.Context(), orders0, sinks.Query{Filter: sinks.NewFilter([]byte("4")), Below: 4, Erase: true}); err != nil {
		t.Fatal(err)
	}
	commits(t, changeLoad(t, s, shape, events[4:]...))
	d.ask("SELECT id, a FROM orders", "2|<nil>")
	d.ask(held, "stays")
}

func TestLatestWorksWithoutPrivilegesForHeldValues(t *testing.T) {
	d := newDatabase(t, server)
	shape, role := changeShape("a", "b"), fmt.Sprintf("writer_%x", rand.Uint64())
	commits(t, changeLoad(t, d.opened(latestSink), shape, put(0, 1, "a", "0")))
	d.exec("CREATE ROLE " + role + " LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON orders, _twg_coverage, _twg_latest, _twg_deleted TO " + role)
	t.Cleanup(func() { d.sql.Exec(context.Background(), "DROP OWNED BY "+role+"; DROP ROLE "+role) })
	for n, prepare := range []string{"REVOKE CREATE ON SCHEMA public FROM PUBLIC", "DROP TABLE _twg_carried"} {
		d.exec(prepare)
		var log strings.Builder
		s := d.opened(func(o *Options) {
			latestSink(o)
			o.DSN, o.Log = strings.Replace(o.DSN, "postgres@", role+"@", 1), slog.New(slog.NewTextHandler(&log, nil))
		})
		at := int64(2*n + 1)
		commits(t, changeLoad(t, s, shape, put(at, 2, "a", "\x00"), put(at+1, 1, "a", "unchanged", "b", fmt.Sprint(n))), fmt.Sprint(at, ": 22021 character_not_in_repertoire, column a"))
		d.ask("SELECT id, a, b FROM orders", fmt.Sprint("1|0|", n))
		if !strings.Contains(log.String(), "cannot use _twg_carried") {
			t.Errorf("after %s, the log is %q", prepare, log.String())
		}
	}
}

func TestNULIsReplaced(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(`CREATE TABLE orders (id integer PRIMARY KEY, a varchar(3), doc jsonb, tags text[], image bytea, _extra jsonb, _twg_record_id uuid,
		__kafka_topic text, __kafka_partition int, __kafka_offset bigint, __kafka_tombstone boolean, _twg_version bytea, _twg_unchanged jsonb)`)
	s := d.opened(func(o *Options) { latestSink(o); o.Create, o.KeyOnly, o.ReplaceNUL = false, true, true })
	commits(t, changeLoad(t, s, changeShape("a", "doc", "tags", "image", "loose"),
		put(0, 1, "a", "a\x00b", "doc", "\\u0000\\\x00", "tags", "{\x00}", "image", `\x00`, "loose", "\x00")))
	d.ask("SELECT a, doc #>> '{}', tags[1], image::text, _extra->>'loose' FROM orders", "a\ufffdb|\\u0000\\\ufffd|\ufffd|\\x00|\ufffd")
}

func TestKeysThatNeverFitBlockTheirTopic(t *testing.T) {
	d := newDatabase(t, server)
	d.exec("CREATE TABLE orders (id integer PRIMARY KEY, n text)")
	s, shape := d.opened(latestSink), changeShape("n")
	const reject, advice = ": 23502 not_null_violation: the record has no key, which keep: latest needs", "give the source table a primary key"
	blocks := func(s *Sink, events ...event) {
		t.Helper()
		_, err := changeLoad(t, s, shape, events...).Commit(t.Context(), noReport(t))
		fails(t, err, sinks.Blocked, advice)
	}
	blocks(s, put(0, 0))
	commits(t, changeLoad(t, s, shape, put(0, 0), put(1, 1), remove(2, 1)), "0"+reject)

	s = d.opened(latestSink) // as after a restart
	commits(t, changeLoad(t, s, shape, put(3, 0)), "3"+reject)
	commits(t, changeLoad(t, s, shape, put(4, 0)), "4"+reject)
	blocks(s, put(5, 0))
	blocks(d.opened(latestSink), put(5, 2), put(6, 0), put(7, 0), put(8, 0))
	if set, err := s.Coverage(t.Context(), orders0); err != nil || !slices.Equal(set.Spans(), []record.Span{{To: 5}}) {
		t.Errorf("the coverage is %v, %v; want the offsets before the block", set, err)
	}
}

func TestReplacementCountsUnchangedValuesOlderThanRaw(t *testing.T) {
	d := newDatabase(t, server)
	d.exec("CREATE TABLE orders (id integer PRIMARY KEY, a text); INSERT INTO orders VALUES (3, 'taken over')")
	s, shape := d.opened(latestSink), changeShape("a")
	for _, e := range []event{put(0, 1, "a", "large"), put(1, 1, "a", "unchanged"), put(2, 2, "a", "unchanged"), put(3, 3, "a", "unchanged")} {
		commits(t, changeLoad(t, s, shape, e))
	}
	for first, want := range []string{"1 row with unchanged values", "2 rows with unchanged values"} {
		c, err := s.Inspect(t.Context(), ability.Goal{Partitions: []record.Partition{orders0}, Rekeyed: true,
			InRaw: func(context.Context, record.Partition) (record.SpanSet, error) {
				return record.NewSpanSet(record.Span{From: int64(first), To: 4}), nil
			}})
		if err != nil || len(c.Losses) != 1 || !strings.Contains(c.Losses[0], want) {
			t.Errorf("with raw from offset %d: %+v, %v; want %q", first, c, err, want)
		}
	}
}
