//go:build e2e

package postgres

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

func latestSink(o *Options) { o.ValueAs, o.Latest = Typed, &Latest{} }

// event is a change of the row with an id. A field that is not in values is null.
type event struct {
	partition    int32
	offset, time int64
	id           int64 // 0 is a null key
	op           string
	values       map[string]string
	unchanged    []string
	other        int64 // the id that a change of the key deletes or creates besides id
}

func (e event) record() record.Record {
	r := record.Record{Offset: e.offset, Timestamp: e.time, ProducerID: -1}
	if e.id != 0 {
		r.Key = fmt.Append(nil, e.id)
	}
	if e.op != "d" {
		r.Value = []byte("secret")
	}
	if name := map[bool]string{true: newKeyHeader, false: oldKeyHeader}[e.op == "d"]; e.other != 0 {
		r.Headers = []record.Header{{Key: name, Value: fmt.Appendf(nil, `{"id":%d}`, e.other)}}
	}
	return r
}

// changeShape has text fields, the key's id, and the decoder's columns for a change.
func changeShape(names ...string) *column.Shape {
	s := &column.Shape{}
	for i, name := range names {
		s.Fields = append(s.Fields, column.Field{ID: i + 1, Name: name, Type: column.Type{Kind: column.Text}})
	}
	s.Fields = append(s.Fields,
		column.Field{ID: column.FirstAddedID, Name: column.Key, Type: column.Type{Kind: column.Struct, Fields: []column.Field{field("id", column.Int64)}}},
		column.Field{ID: column.FirstAddedID + 1, Name: column.Operation, Type: column.Type{Kind: column.Text}},
		column.Field{ID: column.FirstAddedID + 2, Name: column.Unchanged, Type: column.ListOf(column.Type{Kind: column.Text})})
	return s
}

func (e event) batch(t *testing.T, s *column.Shape) *sinks.Batch {
	t.Helper()
	p := orders0
	p.Number = e.partition
	b := batchOf(p, e.offset, e.offset+1, []record.Record{e.record()})
	b.Values = column.NewBatch(s)
	for i, f := range s.Fields {
		switch c := b.Values.Column(i); {
		case f.Name == column.Key && e.id != 0:
			c.Child(0).AppendInt64(e.id)
			c.End()
		case f.Name == column.Operation:
			c.AppendBytes([]byte(e.op))
		case f.Name == column.Unchanged && len(e.unchanged) > 0:
			for _, name := range e.unchanged {
				c.Child(0).AppendBytes([]byte(name))
			}
			c.End()
		case e.values[f.Name] != "":
			c.AppendBytes([]byte(e.values[f.Name]))
		default:
			c.AppendNull()
		}
	}
	if err := b.Values.EndRow(); err != nil {
		t.Fatal(err)
	}
	return b
}

func changeLoad(t *testing.T, s *Sink, shape *column.Shape, events ...event) *load {
	t.Helper()
	var batches []*sinks.Batch
	for _, e := range events {
		batches = append(batches, e.batch(t, shape))
	}
	return typedLoad(t, s, batches...)
}

func put(offset, id int64, pairs ...string) event {
	e := event{offset: offset, time: offset, id: id, op: "u", values: map[string]string{}}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] == "unchanged" {
			e.unchanged = append(e.unchanged, pairs[i])
		} else {
			e.values[pairs[i]] = pairs[i+1]
		}
	}
	return e
}

func remove(offset, id int64) event { return event{offset: offset, time: offset, id: id, op: "d"} }

func TestMistypedKeyBlocksInsteadOfRejecting(t *testing.T) {
	for _, c := range []struct {
		ddl    string
		latest Latest
		want   string
	}{
		{"", Latest{Key: []string{"idd"}}, "no record key has the fields (idd)"},
		{"", Latest{Key: []string{"bdoy"}, FromValue: true, IgnoreDeletes: true}, "no record value has the fields (bdoy)"},
		{"CREATE TABLE orders (id bigint PRIMARY KEY, body text UNIQUE)", Latest{Key: []string{"body"}}, "the record key has no field for key column body"},
	} {
		d := newDatabase(t, server)
		if c.ddl != "" {
			d.exec(c.ddl)
		}
		s := d.opened(func(o *Options) { o.ValueAs, o.Latest = Typed, &c.latest })
		_, err := changeLoad(t, s, changeShape("body"), put(0, 1, "body", "a")).Commit(t.Context(), noReport(t))
		fails(t, err, sinks.Blocked, c.want)

		commits(t, changeLoad(t, d.opened(latestSink), changeShape("body"), put(0, 1, "body", "a")))
		d.ask("SELECT id, body FROM orders", "1|a")
	}
}

func TestLatestBytes(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(func(o *Options) { o.Latest = &Latest{} })
	rs := values("a1", "b1", "a2", "", "c1", "x")
	for i, key := range "ababc" {
		rs[i].Key = []byte{byte(key)}
	}
	rs[3].Value, rs[5].Key = nil, nil
	commits(t, loaded(t, s, orders0, rs[2:]), "5: 23502 not_null_violation: the record has no key, which keep: latest needs")
	commits(t, loaded(t, s, orders0, rs[:2]))
	d.ask("SELECT __kafka_value, __kafka_offset FROM orders ORDER BY 1", "a2|2", "c1|4")
	d.ask("SELECT spans::text FROM _twg_coverage", `{"[0,6)"}`)
	if _, err := s.Count(t.Context(), orders0, []record.Span{{To: 6}}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("Count: %v, want ErrUnsupported", err)
	}
	fails(t, d.sink(nil).Open(t.Context()), sinks.Blocked, "has one row per key")
	d.opened(func(o *Options) { o.Table, o.Sink = "events", "events" })
	fails(t, d.sink(func(o *Options) { o.Table, o.Sink, o.Latest = "events", "events", &Latest{} }).Open(t.Context()), sinks.Blocked, "has a row for each record")
}

// The table is defined as the JDBC sink's PostgreSQL dialect does with pk.mode=record_key.
func TestLatestTakesOverTable(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(`CREATE TABLE "orders" ("id" INT NOT NULL, "Body" TEXT NOT NULL CHECK ("Body" <> 'bad'), "state" TEXT DEFAULT 'new', "note" TEXT NULL, PRIMARY KEY("id"));
		INSERT INTO orders VALUES (1, 'one', 'old', 'mine'), (2, 'two', 'old', 'mine'), (3, 'three', 'old', 'mine')`)
	fails(t, d.sink(func(o *Options) { latestSink(o); o.Create = false }).Open(t.Context()), sinks.Blocked, `ADD COLUMN IF NOT EXISTS "_twg_version" bytea`)
	fails(t, d.sink(func(o *Options) { latestSink(o); o.Latest.Key = []string{"state"} }).Open(t.Context()), sinks.Blocked, "has the primary key (id), but key is (state)")
	if err := d.sink(func(o *Options) { latestSink(o); o.ReadOnly = true }).Open(t.Context()); !errors.Is(err, sinks.ErrNotCreated) {
		t.Errorf("read-only Open: %v, want ErrNotCreated", err)
	}
	d.ask("SELECT count(*) FROM information_schema.columns WHERE table_schema = 'public' AND table_name <> '_twg_coverage'", "4")

	s, shape := d.opened(latestSink), changeShape("Body", "state")
	if err := s.CheckAccess(t.Context()); err != nil {
		t.Error(err)
	}
	commits(t, changeLoad(t, s, shape, put(10, 1, "Body", "unchanged", "state", "paid"), remove(11, 2), put(12, 4, "Body", "unchanged"),
		put(13, 5, "Body", "five"), put(14, 5, "Body", "bad"), put(15, 1<<40, "Body", "x")),
		"14: 23514 check_violation, constraint orders_Body_check",
		"15: 22003 numeric_value_out_of_range, column id: the value is out of range")
	const query = `SELECT id, "Body", state, note FROM orders ORDER BY id`
	d.ask(query, "1|one|paid|mine", "3|three|old|mine", "4||<nil>|<nil>", "5|five|<nil>|<nil>")
	commits(t, changeLoad(t, s, shape, put(8, 4, "Body", "four", "state", "stale"), put(9, 2, "Body", "stale")))
	d.ask(query, "1|one|paid|mine", "3|three|old|mine", "4|four|<nil>|<nil>", "5|five|<nil>|<nil>")

	found, err := s.Search(t.Context(), orders0, sinks.Query{Filter: sinks.NewFilter([]byte("3")), Below: 8})
	if err != nil || found.Unsearched.Empty() {
		t.Errorf("Search: %+v, %v; want the rows without metadata to be reported", found, err)
	}
}

func TestLatestClearsColumnsOfOtherShapes(t *testing.T) {
	d := newDatabase(t, server)
	old, other := d.opened(latestSink), d.opened(latestSink)
	commits(t, changeLoad(t, old, changeShape("a"), put(0, 1, "a", "0")))
	commits(t, changeLoad(t, other, changeShape("a", "b"), put(1, 1, "a", "1", "b", "1")))
	commits(t, changeLoad(t, old, changeShape("a"), put(2, 1, "a", "2"), put(4, 2, "late", "unchanged")))
	commits(t, changeLoad(t, other, changeShape("a", "b", "late"), put(3, 2, "late", "3")))
	d.ask("SELECT id, a, b, late FROM orders ORDER BY id", "1|2|<nil>|<nil>", "2|<nil>|<nil>|3")
}

func TestLatestKeyFromValue(t *testing.T) {
	d := newDatabase(t, server)
	s := d.opened(func(o *Options) {
		o.ValueAs, o.Latest = Typed, &Latest{Key: []string{"Shop", "sku"}, FromValue: true, IgnoreDeletes: true}
	})
	commits(t, changeLoad(t, s, changeShape("Shop", "sku", "n"), put(0, 0, "Shop", "a", "sku", "x", "n", "1"), put(1, 7, "Shop", "a", "sku", "x", "n", "2"),
		put(2, 7, "Shop", "ax", "n", "3"), remove(3, 7), put(4, 7, "Shop", "b", "sku", "x", "n", "4")),
		"2: 23502 not_null_violation, column sku: the record has no value for it")
	d.ask("SELECT shop, sku, n FROM orders ORDER BY 1", "a|x|2", "b|x|4")
}

func TestLatestRejectsUndecodedObjectAsKeyField(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(`CREATE TABLE orders (id text PRIMARY KEY, n text)`)
	shape := changeShape("n")
	shape.Fields = shape.Fields[:1]
	var batches []*sinks.Batch
	for offset, key := range []string{"a", `{"ID": "b"}`, `{"sku": "c"}`} {
		e := put(int64(offset), 1, "n", "1")
		r := e.record()
		r.Key = []byte(key)
		b := batchOf(orders0, e.offset, e.offset+1, []record.Record{r})
		b.Values = e.batch(t, shape).Values
		batches = append(batches, b)
	}
	commits(t, typedLoad(t, d.opened(latestSink), batches...),
		"1: 23502 not_null_violation, column id: the record key is a JSON object with this field; set decode.key, or the column would get the whole object")
	d.ask(`SELECT id FROM orders ORDER BY __kafka_offset`, "a", `{"sku": "c"}`)
}

func TestLatestErase(t *testing.T) {
	d := newDatabase(t, server)
	s, shape := d.opened(latestSink), changeShape("a", "b")
	events := []event{put(0, 1, "a", "old"), put(1, 1, "a", "secret"), put(2, 2, "a", "secret", "b", "x"), put(3, 2, "a", "unchanged", "b", "y")}
	commits(t, changeLoad(t, s, shape, events...))
	var erased []sinks.Erased
	for _, e := range events[1:3] {
		erased = append(erased, sinks.Erased{Offset: e.offset, ID: e.batch(t, shape).IDs[0]})
	}
	if got, err := s.Erase(t.Context(), orders0, erased); err != nil || got.Rows != 1 {
		t.Fatalf("Erase: %+v, %v; want one row", got, err)
	}
	commits(t, changeLoad(t, s, shape, events[0], events[3]))
	d.ask("SELECT id, a, b FROM orders", "2|<nil>|y")
	err := s.Snapshot(t.Context(), func(v sinks.Snapshot) error {
		if old, other := events[0].record(), events[3].record(); !v.DeletedAfter(orders0, &old) || v.DeletedAfter(orders0, &other) {
			t.Error("the snapshot must know that key 1 was erased, and key 2 not")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	commits(t, changeLoad(t, s, shape, put(4, 1, "a", "new")))
	d.ask("SELECT id, a FROM orders ORDER BY id", "1|new", "2|<nil>")
}

func TestLatestRewrite(t *testing.T) {
	d := newDatabase(t, server)
	s, shape := d.opened(latestSink), changeShape("a", "b")
	events := []event{put(0, 1, "a", "0", "b", "0"), put(1, 1, "a", "unchanged", "b", "1"), put(2, 2, "a", "2"), remove(3, 2)}
	commits(t, changeLoad(t, s, shape, events...))
	d.exec("UPDATE orders SET a = 'wrong', b = 'wrong'")
	for _, e := range events {
		l := changeLoad(t, s, shape, e)
		l.rewrite = (*writer).updateSQL
		commits(t, l)
	}
	d.ask("SELECT id, a, b FROM orders", "1|0|1")
}
