//go:build e2e

package postgres

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
)

func TestDerivedTables(t *testing.T) {
	sinktest.RunDerived(t, func(t *testing.T) sinktest.DerivedFixture {
		d := newDatabase(t, server)
		return sinktest.DerivedFixture{Topic: "orders", BadText: "\x00",
			Sink: func(_ *testing.T, indexed bool) sinks.Sink {
				return d.sink(func(o *Options) { o.ValueAs, o.Derived, o.Indexed = Typed, true, indexed })
			},
			Spoil: func(r *record.Record) { r.Headers = []record.Header{{Key: "\x00"}} }}
	})
}

func unnested(o *Options) { o.ValueAs, o.KeyOnly, o.Derived, o.Indexed = Typed, true, true, true }

const keyColumnsDDL = `CREATE TABLE orders (_twg_record_id uuid, __kafka_topic text, __kafka_partition integer, __kafka_offset bigint, __kafka_tombstone boolean, `

// quantities returns a load with a record for each list, and a row for each number. 0 is null.
func quantities(t *testing.T, s *Sink, records ...[]int64) *load {
	v := column.NewBatch(&column.Shape{Fields: []column.Field{{Name: "qty", Type: column.Type{Kind: column.Int64}}, {Name: column.RowIndex, Type: column.Type{Kind: column.Int32}}}})
	var rs []record.Record
	for offset, list := range records {
		for i, qty := range list {
			rs = append(rs, record.Record{Offset: int64(offset), Value: []byte("v")})
			if v.Column(1).AppendInt32(int32(i)); qty == 0 {
				v.Column(0).AppendNull()
			} else {
				v.Column(0).AppendInt64(qty)
			}
		}
	}
	v.EndRows(len(rs))
	b := batchOf(orders0, 0, int64(len(records)), rs)
	b.Values = v
	l := newLoad(s, s.table().layout)
	t.Cleanup(l.Discard)
	if err := l.Add(b); err != nil {
		t.Fatal(err)
	}
	return l
}

// Rows that need the default are sent in another COPY than their siblings.
func TestRecordIsRejectedAcrossStatements(t *testing.T) {
	d := newDatabase(t, server)
	d.exec(keyColumnsDDL + `_twg_index bigint NOT NULL, qty smallint NOT NULL DEFAULT 7 CONSTRAINT positive CHECK (qty > 0),
		CONSTRAINT early_default CHECK (qty <> 7 OR _twg_index < 2), UNIQUE (_twg_index, _twg_record_id))`)
	s := d.opened(unnested)
	for range 2 { // the second commit merges
		r := commits(t, quantities(t, s, []int64{1, 0}, []int64{0, 2, -1, -1}, []int64{0, 3}, []int64{4, 5, 0}, []int64{6, 1 << 20, 6}, []int64{8}),
			"1: 23514 check_violation, constraint positive", "3: 23514 check_violation, constraint early_default", "4: "+outOfRange.in("qty").String())
		if r.Rows != 5 || r.Rejected != 3 {
			t.Errorf("the receipt says %d rows and %d rejected, want 5 and 3", r.Rows, r.Rejected)
		}
		d.ask("SELECT __kafka_offset, _twg_index, qty FROM orders ORDER BY 1, 2", "0|0|1", "0|1|7", "2|0|7", "2|1|3", "5|0|8")
	}
}

func TestRewriteKeepsTheUsersColumns(t *testing.T) {
	d := newDatabase(t, server)
	commits(t, quantities(t, d.opened(unnested), []int64{1, 2}))
	d.exec("ALTER TABLE orders ADD note text; UPDATE orders SET note = 'checked'")
	l := quantities(t, d.opened(unnested), []int64{3})
	l.rewrite = (*writer).updateSQL
	commits(t, l)
	d.ask("SELECT _twg_index, qty, note FROM orders", "0|3|checked")
}

func TestOnlyDerivedColumnsGetAComment(t *testing.T) {
	const comment = "SELECT col_description(attrelid, attnum) FROM pg_attribute WHERE attrelid = 'orders'::regclass AND attname = 'qty'"
	d := newDatabase(t, server)
	commits(t, quantities(t, d.opened(unnested), []int64{1}))
	d.ask(comment, addedComment)

	d = newDatabase(t, server)
	s := d.opened(func(o *Options) { o.ValueAs = Typed })
	d.exec("ALTER TABLE orders ADD qty bigint; COMMENT ON COLUMN orders.qty IS 'pieces'")
	b := batchOf(orders0, 0, 1, []record.Record{{Value: []byte("v")}})
	b.Values = column.NewBatch(&column.Shape{Fields: []column.Field{{Name: "qty", Type: column.Type{Kind: column.Int64}}}})
	b.Values.Column(0).AppendInt64(5)
	b.Values.EndRows(1)
	l := newLoad(s, s.table().layout)
	t.Cleanup(l.Discard)
	if err := l.Add(b); err != nil {
		t.Fatal(err)
	}
	commits(t, l)
	d.ask("SELECT qty FROM orders", "5")
	d.ask(comment, "pieces")
}

func TestUnnestedRowsNeedTheirKey(t *testing.T) {
	d := newDatabase(t, server)
	const noIndex = "no unique index on exactly (_twg_record_id, _twg_index)"
	for columns, want := range map[string]string{
		"qty integer":        "column missing: _twg_index",
		"_twg_index text":    "column _twg_index is text, expected integer",
		"_twg_index integer": noIndex,
		"_twg_index integer, qty integer, UNIQUE (_twg_record_id, _twg_index, qty)":               noIndex,
		"_twg_index integer, qty integer, UNIQUE (_twg_record_id, qty), UNIQUE (_twg_index, qty)": noIndex,
		"_twg_index integer, UNIQUE (_twg_record_id, _twg_index) DEFERRABLE":                      noIndex,
		"_twg_index integer, UNIQUE (_twg_record_id, _twg_index), UNIQUE (_twg_record_id)":        "is unique on _twg_record_id",
	} {
		d.exec(keyColumnsDDL + columns + ")")
		fails(t, d.sink(unnested).Open(t.Context()), sinks.Blocked, want)
		d.exec("DROP TABLE orders")
	}
	d.opened(unnested)
	d.ask("SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'orders'::regclass AND contype = 'p'", "PRIMARY KEY (_twg_record_id, _twg_index)")
}
