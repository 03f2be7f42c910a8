package delta

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

var plain = txlog.Protocol{Reader: 1, Writer: 2}

func writerFeatures(names ...string) txlog.Protocol {
	return txlog.Protocol{Reader: 1, Writer: 7, WriterFeatures: names}
}

func TestUnsupportedTablesAreRefusedByName(t *testing.T) {
	for want, define := range map[string]func(*lake){
		"catalogManaged":   func(l *lake) { l.define(writerFeatures("catalogManaged"), nil, nil, "n:long") },
		"icebergCompatV2":  func(l *lake) { l.define(writerFeatures("icebergCompatV2"), nil, nil, "n:long") },
		"writer version 8": func(l *lake) { l.define(txlog.Protocol{Reader: 1, Writer: 8}, nil, nil, "n:long") },
		"invariants":       func(l *lake) { l.define(plain, nil, nil, `n:long "delta.invariants":"{}"`) },
		"generatedColumns": func(l *lake) { l.define(plain, nil, nil, `n:long "delta.generationExpression":"rand()"`) },
		"identityColumns":  func(l *lake) { l.define(plain, nil, nil, `n:long "delta.identity.start":1`) },
		"checkConstraints": func(l *lake) {
			l.define(plain, map[string]string{"delta.constraints.positive": "abs(n) > 0"}, nil, "n:long")
		},
		"the type binary": func(l *lake) { l.define(plain, nil, []string{"b"}, "n:long", "b:binary") },
	} {
		l := typedLake(t)
		running := l.sink()
		define(l)
		l.deps.ReadOnly = true
		l.fails(l.unopened().Open(t.Context()), sinks.Blocked, want)
		l.fails(l.try(running, typed(0, []column.Field{field("n", column.Int64)}, []any{-1})), sinks.Blocked, want)
		if files := l.stored(".parquet"); len(files) > 0 {
			t.Errorf("%s: rows were written", want)
		}
	}
}

func TestValuesThatAColumnCannotHoldGoToExtra(t *testing.T) {
	l := typedLake(t)
	l.define(plain, nil, []string{"region"}, "tiny:byte", "n:integer", `code:string "__CHAR_VARCHAR_TYPE_STRING":"varchar(2)"`, "region:string")
	fields := []column.Field{field("tiny", column.Int32), field("n", column.Int64), field("code", column.Text), field("region", column.Text)}
	l.write(l.sink(), typed(0, fields, []any{-128, 1, "éé", "a/b"}, []any{128, 1 << 40, "abc", ""}))
	l.has("tiny,n,code,region,_extra", "-128 1 éé a/b null", `null null null null {"tiny":128,"n":1099511627776,"code":"abc","region":""}`)
	l = typedLake(t)
	l.define(plain, nil, []string{"region"}, "n:integer", "region:string")
	l.write(l.sink(), typed(0, fields[3:], []any{"__HIVE_DEFAULT_PARTITION__"}))
	l.has("region,_extra", `null {"region":"__HIVE_DEFAULT_PARTITION__"}`)
}

func TestRowsAreConvertedAgainAfterAChangeOfColumns(t *testing.T) {
	l, region := typedLake(t), []column.Field{field("region", column.Text)}
	l.config.PartitionBy = []string{"region"}
	s := l.sink()
	l.fails(l.try(s, typed(0, []column.Field{field("n", column.Int64)}, []any{1})), sinks.Blocked, "declare the field")
	l.fails(l.try(s, typed(0, region, []any{""})), sinks.Fenced, "columns were changed")
	l.write(s, typed(0, region, []any{""}))
	l.has("region,_extra", `null {"region":""}`)

	l = typedLake(t)
	w := l.begin(l.sink(), typed(0, []column.Field{field("n", column.Int32)}, []any{300}))
	l.define(plain, nil, nil, "n:byte")
	_, err := w.Commit(t.Context(), noRejects)
	l.fails(err, sinks.Fenced, "columns were changed")
}

func TestNewColumnsHavePortableNamesAndTypes(t *testing.T) {
	l := typedLake(t)
	s := l.sink()
	l.write(s, typed(0, []column.Field{field("unit price", column.Int32), field("unit_price", column.Text)}, []any{1, "a"}))
	if v := l.view(); v.Protocol.Reader != 1 || !strings.HasPrefix(v.Metadata.Schema, `{"type":"struct","fields":[{"name":"unit_price","type":"long"`) {
		t.Errorf("got %+v and %s", v.Protocol, v.Metadata.Schema)
	}
	l.write(s, typed(1, []column.Field{field("unit price", column.Int64), field("at", column.LocalTimestamp)}, []any{1 << 40, 0}))
	l.has("unit price,unit_price,at", "1 a null", "1099511627776 null 1970-01-01T00:00:00")
	if got, want := fmt.Sprint(*l.view().Protocol), "{3 7 [timestampNtz] [appendOnly invariants timestampNtz]}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestColumnMappingFollowsARename(t *testing.T) {
	for _, mode := range []string{"name", "id"} {
		l := typedLake(t)
		l.define(txlog.Protocol{Reader: 2, Writer: 5}, map[string]string{"delta.columnMapping.mode": mode, "delta.columnMapping.maxColumnId": "5"}, []string{"n"},
			`n:long "delta.columnMapping.id":2,"delta.columnMapping.physicalName":"col-n"`)
		s, fields := l.sink(), []column.Field{field("n", column.Int64), field("added", column.Text)}
		l.write(s, typed(0, fields, []any{1, "a"}))
		m := *l.view().Metadata
		m.Schema = strings.Replace(m.Schema, `"name":"added"`, `"name":"renamed"`, 1)
		l.commit(txlog.Action{Metadata: &m})
		l.write(s, typed(1, fields, []any{2, "b"}))
		l.has("n,added", "1 a", "2 b")
		if v := l.view(); v.Metadata.Schema != m.Schema || len(l.objectsWith(`"partitionValues":{"col-n":`)) != 2 {
			t.Errorf("%s: a column was added, or partition values lack the physical name", mode)
		}
	}
}

func TestRowIDsAndCommitTimesIncrease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLake(t)
		l.define(writerFeatures("rowTracking", "domainMetadata", "inCommitTimestamp"), map[string]string{"delta.enableInCommitTimestamps": "true"}, nil, "n:long")
		other := l.sink()
		l.write(other, rows(p1, 0, 1))
		l.write(l.suspended(func() { l.write(other, rows(p1, 1, 3)) }), rows(p0, 0, 4))
		var got []string
		v := l.view()
		for _, a := range v.state.Files {
			got = append(got, fmt.Sprint(*a.BaseRowID, "@", *a.RowVersion))
		}
		if slices.Sort(got); fmt.Sprint(got) != "[0@2 1@3 3@4]" || v.state.Domains["delta.rowTracking"].Configuration != `{"rowIdHighWaterMark":6}` {
			t.Errorf("got the row ids %v", got)
		}
		if start := *v.Metadata.Created; v.state.InCommit < start+3 {
			t.Errorf("four commits from %d have reached only the time %d", start, v.state.InCommit)
		}
	})
}

func TestStatisticsBoundEveryColumnOrNone(t *testing.T) {
	const unbounded = `{"numRecords":2,"nullCount":{"__kafka_offset":0,"c":0}}`
	bounded := func(least, most string, nulls int) string {
		return fmt.Sprintf(`{"numRecords":2,"minValues":{"__kafka_offset":0,"c":%s},"maxValues":{"__kafka_offset":1,"c":%s},"nullCount":{"__kafka_offset":0,"c":%d}}`, least, most, nulls)
	}
	for _, c := range []struct {
		stored string
		kind   column.Kind
		a, b   any
		want   string
	}{
		{"long", column.Int64, -5, nil, bounded("-5", "-5", 1)},
		{"string", column.Text, "a", strings.Repeat("y", 70), bounded(`"a"`, `"`+strings.Repeat("y", 63)+`z"`, 0)},
		{"string", column.Text, "a", strings.Repeat("y", 300), bounded(`""`, `"`+strings.Repeat("\U0010ffff", 8)+`"`, 0)},
		{"boolean", column.Bool, true, false, bounded("false", "true", 0)},
		{"double", column.Float64, 0.5, math.Inf(1), bounded("0.5", `"Infinity"`, 0)},
		{"double", column.Float64, nil, -2.5, bounded("-2.5", "-2.5", 1)},
		{"double", column.Float64, 0.5, math.NaN(), unbounded},
		{"timestamp", column.Timestamp, 1, 1 << 62, unbounded},
	} {
		l := typedLake(t)
		l.define(plain, map[string]string{"delta.dataSkippingNumIndexedCols": "1"}, nil, "c:"+c.stored)
		l.write(l.sink(), typed(0, []column.Field{field("c", c.kind)}, []any{c.a}, []any{c.b}))
		v := l.view()
		written, copied := v.scan().adds, v.newUpload()
		must(0, copied.addCopy(t.Context(), written, [][]int64{nil}))
		if written[0].Stats != c.want || copied.files[0].Stats != c.want {
			t.Errorf("got %s, and %s for a copy; want %s", written[0].Stats, copied.files[0].Stats, c.want)
		}
	}
}

func TestRenamedPeriodColumnIsStillFilled(t *testing.T) {
	l, n := typedLake(t), []column.Field{field("n", column.Int64)}
	l.config.PartitionBy = []string{"day"}
	s := l.sink()
	m := *l.view().Metadata
	m.Schema, m.PartitionColumns = strings.Replace(m.Schema, `"name":"_twg_day"`, `"name":"day"`, 1), []string{"day"}
	l.commit(txlog.Action{Metadata: &m})
	l.write(s, typed(0, n, []any{1}))
	if v := l.view(); len(l.objectsWith(`"partitionValues":{"day":"2023-11-14"}`)) != 1 || !v.PartitionedBy(s.tableOf("").options.Terms) {
		t.Errorf("got the partition %v", v.scan().adds[0].Partition)
	}
	l.fails(l.try(s, typed(1, []column.Field{field("Day", column.Int64)}, []any{1})), sinks.Blocked, "rename that column")
}

func TestChangeDataFeedKeepsItsColumnNames(t *testing.T) {
	l := typedLake(t)
	l.define(txlog.Protocol{Reader: 1, Writer: 4}, map[string]string{"delta.enableChangeDataFeed": "true"}, nil, "n:long")
	l.fails(l.try(l.sink(), typed(0, []column.Field{field("_change_type", column.Text)}, []any{"insert"})), sinks.Blocked, "changeDataFeed reserves")
}
