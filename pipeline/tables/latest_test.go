package tables

import (
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// keyed is the options of a sink with keep: latest.
type keyed struct {
	sinks.Config
	keying sinks.Keying
}

func (keyed) KeepsLatest() bool      { return true }
func (k keyed) Keying() sinks.Keying { return k.keying }

func TestLatestRefusesWhatCannotBeRight(t *testing.T) {
	const hidden = "does not select the key column id"
	byID := sinks.Keying{Columns: []string{"id"}, FromValue: true}
	byValue := sinks.Keying{Columns: []string{"id"}, FromValue: true, IgnoreDeletes: true}
	for _, c := range []struct {
		query  string
		keying sinks.Keying
		want   string
	}{
		{"select * from s where n > 0", sinks.Keying{}, ""},
		{"select id from s", byValue, ""},
		{"select e from s, unnest(list) as e", sinks.Keying{}, "unnest"},
		{"select id from (select * from s where n > 0) as r", byValue, "deletes: ignore prevents"},
		{"select * from s where n > 0", sinks.Keying{IgnoreDeletes: true}, "deletes: ignore prevents"},
		{"select id + 1 as id from s", byValue, ""},
		{"select * from s where op <> 'D'", byID, ""},
		{"select r.k as ID from (select n as k from s where op <> 'D') as r", byID, ""},
		{"select * rename (n as id) from s where op <> 'D'", byID, ""},
		{"select * exclude (id), n as id from s where op <> 'D'", byID, ""},
		{"select n from s where op <> 'D'", byID, hidden},
		{"select id::text from s where op <> 'D'", byID, hidden},
		{"select * from (select lower(id) as id from s) as r", byID, hidden},
		{"select (data).id from s where op <> 'D'", byID, hidden},
		{"select __kafka_offset as id from s where op <> 'D'", byID, hidden},
		{"select * replace (id + 1 as id) from s where op <> 'D'", byID, hidden},
		{"select * rename (id as n) from s where op <> 'D'", byID, hidden},
	} {
		traits, err := Definitions{Stream: "s", Tables: []Config{{Name: "t", SQL: c.query}}}.TraitsOf("t")
		if got := traits.RefuseLatest(keyed{keying: c.keying}); err != nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s with %+v: %q, %v; want %q", c.query, c.keying, got, err, c.want)
		}
	}
}

// changeOf returns what a query makes of an update of key 1 that leaves bio and a field without a column unchanged.
func changeOf(t *testing.T, query string, rules map[string]string) (string, error) {
	t.Helper()
	text := column.Type{Kind: column.Text}
	shape := &column.Shape{Fields: []column.Field{{ID: 1, Name: "id", Type: text}, {ID: 2, Name: "bio", Type: text},
		{ID: 3, Name: column.Extra, Type: column.Type{Kind: column.JSON}},
		{ID: column.FirstAddedID, Name: column.Key, Type: column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "id", Type: text}}}},
		{ID: column.FirstAddedID + 1, Name: column.Unchanged, Type: column.ListOf(text)}, {ID: column.FirstAddedID + 2, Name: column.Refusal, Type: text}}}
	b := &sinks.Batch{Span: record.Span{To: 1}, Records: []record.Record{{Key: []byte("1"), Value: []byte("{}")}}, IDs: make([]record.ID, 1), Values: column.NewBatch(shape)}
	b.Values.Column(0).AppendBytes([]byte("1"))
	b.Values.Column(3).Child(0).AppendBytes([]byte("1"))
	b.Values.Column(3).End()
	appendList(b.Values.Column(4), []string{"bio", "loose"})
	for _, i := range []int{1, 2, 5} {
		b.Values.Column(i).AppendNull()
	}
	tap, err := New(Definitions{Stream: "s"}, nil, true).Try(Config{Name: "t", SQL: query, Expect: rules})
	if err = errors.Join(err, b.Values.EndRow()); err != nil {
		t.Fatal(err)
	}
	tap.KeepLatest(keyed{})
	s, err := tap.Worker(false).derive(t.Context(), tap.plan, b, Decoding{Decode: func(b *sinks.Batch) (Slice, bool) { return Slice{Rows: b}, true }}, false)
	if err != nil || s.Rows.Records[0].Value == nil {
		return "deleted", err
	}
	return textAt(addedColumn(s.Rows.Values, column.Refusal), 0) + strings.Join(unchangedFields(addedColumn(s.Rows.Values, column.Unchanged), 0), " "), nil
}

func TestUnchangedValuesMayOnlyBeSelected(t *testing.T) {
	const refused = "the update leaves out the unchanged value of"
	for _, c := range []struct{ query, rule, want string }{
		{"select * from s", "", "bio loose"},
		{"select id from s", "", ""},
		{"select bio as a, bio as b, 'x' as bio from s", "", "a b"},
		{"select about as c from (select bio as about from s) as r", "", "c"},
		{"select * from s where id = '2'", "", "deleted"},
		{"select case when id = '2' then bio end as b from s", "", ""},
		{"select id from s where bio is null", "", refused},
		{"select length(about) as n from (select bio as about from s) as r", "", refused},
		{"select try_cast(bio as int) as n from s", "", refused},
		{"select _extra ->> 'loose' as v from s", "", refused},
		{"select bio as about from s", "about is null", refused},
	} {
		var rules map[string]string
		if c.rule != "" {
			rules = map[string]string{"r": c.rule}
		}
		if got, err := changeOf(t, c.query, rules); err != nil || got != c.want && (c.want != refused || !strings.Contains(got, refused)) {
			t.Errorf("%s: %q, %v; want %q", c.query, got, err, c.want)
		}
	}
}

func TestQueryCannotComputeAKeyColumn(t *testing.T) {
	if _, err := changeOf(t, "select md5(id) as id from s", nil); !errors.As(err, new(*TableError)) || !strings.Contains(err.Error(), "from the record's key") {
		t.Errorf("got %v", err)
	}
}
