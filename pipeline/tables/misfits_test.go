package tables

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// decodeMisfits returns three rows. The second has a misfit in zip, under an alias, and one in its key. The
// third has one in note, and a field that belongs in _extra.
func decodeMisfits(b *sinks.Batch) (Slice, bool) {
	number, document := column.Type{Kind: column.Int64}, column.Type{Kind: column.JSON}
	key := column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "k", Type: number}, {Name: column.Extra, Type: document}}}
	rows := *b
	rows.Values = column.NewBatch(&column.Shape{Version: 1, Fields: []column.Field{{Name: "id", Type: number}, {Name: "zip", Type: number, Aliases: []string{"code"}},
		{Name: "note", Type: number}, {Name: column.Extra, Type: document}, {Name: column.Key, Type: key}}})
	v := rows.Values
	for i, extra := range []string{"", `{"code":"01067"}`, `{"note":"x","other":1,"zip":null}`} {
		v.Column(0).AppendInt64(int64(i))
		v.Column(2).AppendNull()
		if extra == "" {
			v.Column(3).AppendNull()
		} else {
			v.Column(3).AppendBytes([]byte(extra))
		}
		if v.Column(4).Child(0).AppendNull(); i == 1 {
			v.Column(1).AppendNull()
			v.Column(4).Child(1).AppendBytes([]byte(`{"k":"x"}`))
		} else {
			v.Column(1).AppendInt64(10115)
			v.Column(4).Child(1).AppendNull()
		}
		v.Column(4).End()
	}
	v.EndRows(3)
	return Slice{Rows: &rows, Misfits: []sinks.Misfit{{Topic: "orders", Field: "code", Values: 1}, {Topic: "orders", Field: "note", Values: 1}}}, true
}

// misfitOutcome runs queries of which each reads the one before, and describes the offsets with rows, the
// misfits and the rejects. The rule, if any, belongs to the last query.
func misfitOutcome(t *testing.T, option, rule string, queries ...string) string {
	t.Helper()
	d := Definitions{Stream: "t0", Misfits: option}
	for i, query := range queries {
		d.Tables = append(d.Tables, Config{Name: fmt.Sprint("t", i+1), SQL: query})
	}
	last := d.Tables[len(queries)-1]
	if rule != "" {
		last.Expect = map[string]string{"r": rule}
	}
	tap, err := New(d, nil, true).Try(last)
	if err != nil {
		t.Fatal(err)
	}
	w := tap.Worker(false)
	s, ok := w.Derive(t.Context(), offsetBatch(3), Decoding{Decode: decodeMisfits, Reject: func(_ *sinks.Batch, _ int, _, detail string) sinks.Reject { return sinks.Reject{Detail: detail} }})
	if !ok {
		t.Fatalf("%q does not run", queries)
	}
	out := "rows "
	for _, r := range s.Rows.Records {
		out += fmt.Sprint(r.Offset)
	}
	for _, m := range s.Misfits {
		out += fmt.Sprintf(", %s %d %s", m.Field, m.Values, map[bool]sinks.QueryOutcome{false: "extra", true: m.Query}[m.Dropped])
	}
	for _, r := range s.Rejects {
		detail, _, _ := strings.Cut(r.Detail, ";")
		out += ", " + detail
	}
	return out
}

func TestQueriesCountOrRejectTheMisfitsThatTheyRead(t *testing.T) {
	const unfit = `: the value of field "zip" does not fit its column`
	f := func(counted, rejected, rule string, queries ...string) {
		t.Helper()
		for option, want := range map[string]string{"count": counted, RejectMisfits: rejected} {
			if got := misfitOutcome(t, option, rule, queries...); got != want {
				t.Errorf("%q with %s:\n got: %s\nwant: %s", queries, option, got, want)
			}
		}
	}
	f("rows 012, zip 1 null", "rows 02, zip 1 rejected, table t1, column zip"+unfit, "", "select id, zip from t0")
	f("rows 02, zip 1 null", "rows 02, zip 1 rejected, table t1, where"+unfit, "", "select id from t0 where zip > 0")
	f("rows 012, zip 1 null", "rows 02, zip 1 rejected, table t1, column z"+unfit, "", "select try_cast(t0.zip as text) as z, zip is null as n from t0")
	f("rows 012, zip 1 null", "rows 02, zip 1 rejected, table t2, column zip"+unfit, "", "select * from t0", "select zip from t1")
	f("rows 012, zip 1 null", "rows 02, zip 1 rejected, table t1, column zip"+unfit, "", "select zip from t0", "select zip from t1")
	f("rows 012, zip 1 null, note 1 extra", "rows 02, zip 1 rejected, note 1 extra, table t1, rule r"+unfit, "coalesce(zip, 1) > 0", "select * from t0")
	f("rows 012, zip 1 null, note 1 extra", "rows 02, zip 1 rejected, note 1 extra, table t1, column z"+unfit, "", "select zip as z, _extra from t0")
	f("rows 001122, zip 1 null", "rows 0022, zip 1 rejected, table t1, column z"+unfit, "", "select zip + n as z from t0, unnest(json_elements('[1,2]')) with ordinality as u(e, n)")
	f("rows 012, _key 1 null", `rows 02, _key 1 rejected, table t1, column k: the value of field "_key" does not fit its column`, "", "select _key.k from t0")

	unaffected := func(want string, queries ...string) {
		t.Helper()
		f(want, want, "", queries...)
	}
	unaffected("rows 012", "select id, _key from t0")
	unaffected("rows 012", "select * from t0", "select id from t1")
	unaffected("rows 02", "select zip from t0 where id <> 1 and zip > 0")
	unaffected("rows 012", "select case when _extra ->> 'code' is null then zip::text else _extra ->> 'code' end as zip from t0")
	unaffected("rows 012, zip 1 extra, note 1 extra", "select * from t0")
	unaffected("rows 22, note 1 extra", "select t0.* from t0, unnest(json_elements('[1,2]')) as e where id = 2")
}
