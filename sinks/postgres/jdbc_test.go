package postgres

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestNewColumnsAreThoseOfAJDBCSink(t *testing.T) {
	small := column.Type{Kind: column.Int32, Origin: "int16"}
	shape := &column.Shape{Fields: []column.Field{
		{Name: "giftNote", Type: column.Type{Kind: column.Text, Default: `"it's new"`}},
		{Name: "XMin", Type: column.Type{Kind: column.Int32, Default: "3"}},
		{Name: "levels", Type: column.ListOf(small)},
		{Name: "at", Type: column.Type{Kind: column.Timestamp}},
		{Name: "span", Type: column.Type{Kind: column.Int64, Origin: "io.debezium.time.MicroDuration", Default: "5"}},
	}}
	const jdbc = ` text DEFAULT E'it''s new', xmin_ integer DEFAULT E'3', levels smallint[], at timestamp without time zone, span interval DEFAULT E'5 microseconds'`
	for style, want := range map[jdbcStyle]string{
		notJDBC:    "giftnote text, xmin_ bigint, levels jsonb, at timestamp with time zone, span bigint",
		jdbcFolded: "giftnote" + jdbc,
		jdbcQuoted: "giftNote" + jdbc,
	} {
		empty := &table{source: sourceColumns{jdbc: style}}
		var added []string
		for _, c := range empty.planFor([]*column.Shape{shape}, true).missing {
			added = append(added, c.name+" "+c.sqlType)
		}
		if got := strings.Join(added, ", "); got != want {
			t.Errorf("style %d adds %s, want %s", style, got, want)
		}
	}
}

func TestAppendingJDBCTableBlocksOnAColumnThatCanNeverFit(t *testing.T) {
	shape := &column.Shape{Fields: []column.Field{{Name: "at", Type: column.Type{Kind: column.Timestamp}}, {Name: column.Extra, Type: column.Type{Kind: column.JSON}}}}
	for receive, want := range map[string]string{"timestamp_recv": "", "date_recv": "column at is its type, expected timestamp with time zone"} {
		at := found{name: "at", sqlType: "its type", insert: true, typ: newValueType(receive, -1)}
		at.typ.assumeUTC()
		taken := &table{source: sourceColumns{jdbc: jdbcFolded}, others: map[string]found{"at": at}}
		if got := strings.Join(taken.planFor([]*column.Shape{shape}, true).faults, "; "); got != want {
			t.Errorf("with %s, the faults are %q, want %q", receive, got, want)
		}
	}
}

func TestColumnOfAConnectorsTableKeepsATypeThatServes(t *testing.T) {
	number := column.Type{Kind: column.Text, Numeric: true}
	for _, c := range []struct {
		receive string
		field   column.Type
		serves  bool
	}{
		{"timestamp_recv", column.Type{Kind: column.Timestamp, Origin: "io.debezium.time.ZonedTimestamp"}, true},
		{"float8recv", number, true},
		{"int8recv", column.Type{Kind: column.Int32}, true},
		{"int8recv", number, false},
		{"int8recv", column.Type{Kind: column.Float64}, false},
		{"int8recv", column.Type{Kind: column.Text}, false},
		{"date_recv", column.Type{Kind: column.Timestamp}, false},
	} {
		if got := (found{sqlType: "its type", receive: c.receive}).servesJDBC(c.field); got != c.serves {
			t.Errorf("a column with %s serves %v: %v", c.receive, c.field, got)
		}
	}
}
