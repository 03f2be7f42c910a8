package delta

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// rejects writes a batch, and checks the offset and the cause of each reject.
func (l *lake) rejects(s *Sink, b *sinks.Batch, want ...string) {
	l.t.Helper()
	var got []string
	must(l.begin(s, b).Commit(l.t.Context(), func(_ context.Context, rejects []sinks.Reject) error {
		for _, r := range rejects {
			got = append(got, fmt.Sprint(r.Offset, " ", r.Detail))
		}
		return nil
	}))
	if !slices.Equal(got, want) {
		l.t.Errorf("the rejects are %q, want %q", got, want)
	}
}

func generated(column, expression string) string {
	return fmt.Sprintf(`%s "delta.generationExpression":%q`, column, expression)
}

func withDefault(column, expression string) string {
	return fmt.Sprintf(`%s "CURRENT_DEFAULT":%q`, column, expression)
}

func constraint(expression string) map[string]string {
	return map[string]string{"delta.constraints.valid": expression}
}

func micros(text string) int { return int(must(time.Parse(time.RFC3339, text)).UnixMicro()) }

func TestGeneratedColumnsAreComputed(t *testing.T) {
	l, ts := typedLake(t), field("ts", column.Timestamp)
	l.define(plain, nil, []string{"day"}, "TS:timestamp", generated("day:date", "CAST(ts AS DATE)"), generated("y:long", "YEAR(`ts`)"), generated("h:integer", "hour(ts)"))
	s := l.sink()
	l.rejects(s, typed(0, []column.Field{ts}, []any{micros("2026-03-01T00:30:00+01:00")}, []any{-1}, []any{nil}, []any{1 << 60}),
		"3 column day is generated, and cannot hold the value")
	l.rejects(s, typed(4, []column.Field{ts, field("h", column.Int64)}, []any{0, 0}, []any{0, nil}, []any{0, 1}, []any{0, 1 << 40}, []any{nil, 0}),
		"6 column h is generated, and the record has another value for it", "7 column h is generated, and the record has another value for it",
		"8 column h is generated, and the record has another value for it")
	l.has("day,y,h", "2026-02-28 2026 23", "1969-12-31 1969 23", "null null null", "1970-01-01 1970 0", "1970-01-01 1970 0")
	if len(l.objectsWith(`"partitionValues":{"day":"1969-12-31"}`)) != 1 {
		t.Error("the log lacks the generated partition value")
	}
	for row, err := range s.ReadRows(t.Context(), p0, record.NewSpanSet(tablesink.AllOffsets)) {
		for _, c := range must(row, err).Layout.Columns {
			if c.HasDefault != slices.Contains([]string{"day", "y", "h"}, c.Name) {
				t.Errorf("an audit is told %+v", c)
			}
		}
	}
}

func TestDefaultsFillColumnsWithoutAField(t *testing.T) {
	l, n := typedLake(t), field("n", column.Int64)
	l.define(plain, constraint("state <> 'bad'"), []string{"state"}, "n:long", withDefault("state:string", "'new'"), withDefault("tiny:byte", "-1"),
		withDefault("price:decimal(5,2)", "1.5"), withDefault("since:timestamp", "TIMESTAMP '2026-01-02 03:04:05.000006'"), withDefault("none:long", "NULL"))
	s := l.sink()
	l.write(s, typed(0, []column.Field{n}, []any{1}))
	l.write(s, typed(1, []column.Field{n, field("tiny", column.Int32)}, []any{2, nil}))
	l.has("n,state,tiny,price,since,none", "1 new -1 1.50 2026-01-02T03:04:05.000006Z null", "2 new null 1.50 2026-01-02T03:04:05.000006Z null")

	l = typedLake(t)
	l.define(plain, nil, nil, "n:long", withDefault("at:timestamp", "current_timestamp()"))
	l.fails(l.try(l.sink(), typed(0, []column.Field{n}, []any{1})), sinks.Blocked, `cannot evaluate "current_timestamp()"`)
	l.write(l.sink(), typed(0, []column.Field{field("at", column.Timestamp)}, []any{0}))
	l.has("at", "1970-01-01T00:00:00Z")
}

func TestRebuildReplacesItsOwnDefaults(t *testing.T) {
	l, n := typedLake(t), []column.Field{field("n", column.Int64)}
	l.define(plain, nil, nil, "n:long", withDefault("state:string", "'new'"))
	s := l.sink()
	l.write(s, typed(0, n, []any{1}))
	rebuild := func(value int) error {
		w := must(s.Replace())
		defer w.Discard()
		must(0, w.Add(typed(0, n, []any{value})))
		_, err := w.Commit(t.Context(), noRejects)
		return err
	}
	must(0, rebuild(2))
	l.replace("updated.parquet")
	l.fails(rebuild(3), sinks.Blocked, "values in column state")
	l.has("n,state", "2 new")
}

func TestRowsThatViolateAConstraintAreRejected(t *testing.T) {
	l, n := typedLake(t), []column.Field{field("n", column.Int64)}
	l.define(plain, constraint("n > 0"), nil, `n:integer "delta.invariants":"{\"expression\":{\"expression\":\"n <> 7\"}}"`)
	const violation = ` the row violates the constraint "valid"`
	l.rejects(l.sink(), typed(0, n, []any{1}, []any{0}, []any{nil}, []any{1 << 40}, []any{7}),
		"1"+violation, "2"+violation, "3"+violation, `4 the row violates the invariant of column "n"`)
	l.has("n", "1")
	l.covers(5)
}

func TestRowsAreCheckedAgainAfterANewConstraint(t *testing.T) {
	l, n := typedLake(t), []column.Field{field("n", column.Int64)}
	l.define(plain, map[string]string{}, nil, "n:long")
	w := l.begin(l.sink(), typed(0, n, []any{-1}))
	l.setProperty("delta.constraints.valid", "n > 0")
	_, err := w.Commit(t.Context(), noRejects)
	l.fails(err, sinks.Fenced, "columns were changed")
}

func TestUncheckableRowsBlockTheSink(t *testing.T) {
	l := typedLake(t)
	l.define(plain, constraint("at > '2020-01-01'"), nil, "at:timestamp")
	l.fails(l.try(l.sink(), typed(0, []column.Field{field("at", column.Int64)}, []any{1})), sinks.Blocked, "cannot store the field's type")
	l.config.Rows = "bytes"
	l.fails(l.unopened().Open(t.Context()), sinks.Blocked, "only for typed rows")
}

func TestLatestRejectsUpdatesThatCannotBeChecked(t *testing.T) {
	l := newReplica(t)
	l.define(plain, constraint("body is null or body <> 'bad'"), nil, "body:string")
	l.rejects(l.sink(), changes(0, event{"u", 1, "a"}, event{"u", 2, "bad"}, event{"u", 1, "="}), `1 the row violates the constraint "valid"`,
		"2 the update leaves a field unchanged that a constraint or a generated column needs; set REPLICA IDENTITY FULL on the source table")
	l.shows("1 a")
}

func TestLatestKeepsDefaultsAndValuesOfRejectedRows(t *testing.T) {
	l := newReplica(t)
	l.define(plain, constraint("region = 'east'"), nil, "region:string", withDefault("state:string", "'new'"))
	s, first := l.sink(), changes(0, event{"u", 1, "a"}, event{"u", 2, "b"})
	s.RereadWith(func(_ context.Context, _ record.Partition, _ record.SpanSet, add func(*sinks.Batch) error) (record.SpanSet, error) {
		return record.SpanSet{}, add(first)
	})
	l.rejects(s, first, `1 the row violates the constraint "valid"`)
	l.write(s, changes(2, event{"u", 1, "="}, event{"d", 3, ""}, event{"u", 2, "="}))
	l.has("id,body,state", "1 a new", "2 b new")
}
