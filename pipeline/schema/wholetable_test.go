package schema

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestReplicaMarksTheBoundsOfSnapshotsWithAndWithoutASchema(t *testing.T) {
	const withSource = `{"type":"struct","fields":[{"type":"struct","field":"after","fields":[{"type":"int32","field":"id"}]},
		{"type":"struct","field":"source","fields":[{"type":"string","field":"db"},{"type":"string","field":"snapshot"}]},{"type":"string","field":"op"}]}`
	for _, schema := range []string{"null", withSource} {
		var pairs []string
		for _, mark := range []string{`"first"`, `"true"`, `"last_in_data_collection"`, `"incremental"`, `"first_in_data_collection"`, `"last"`, `null`} {
			pairs = append(pairs, "", enveloped(schema, `{"after":{"id":1},"source":{"db":"first","snapshot":`+mark+`},"op":"r"}`))
		}
		const row, declared = `id=1 _op="r"`, `format: json, unwrap: debezium, columns: {id: bigint}`
		const first, last = row + ` _twg_snapshot="b"`, row + ` _twg_snapshot="e"`
		replacing := valuesOf(t, `{value: {snapshots: replace, `+declared+`}}`)
		same(t, cells(t, replacing.ForReplica(nil).Decoder(false), keyed(pairs...)), first, row, last, row, first, last, row)
		same(t, cells(t, replacing.Decoder(false), keyed(pairs...)), slices.Repeat([]string{row}, 7)...)

		keeping := valuesOf(t, `{value: {`+declared+`}}`).ForReplica(nil).Decoder(false)
		same(t, cells(t, keeping, keyed(pairs...)), slices.Repeat([]string{row}, 7)...)
		if rows := keeping.UnappliedSnapshots(); !slices.Equal(rows, []int{0, 4}) {
			t.Errorf("snapshots begin at the rows %v", rows)
		}
	}
}

func TestReplicaRefusesATruncateIfARouterHasExtendedTheKeys(t *testing.T) {
	const applied = `_op="t"`
	refused := applied + ` _refusal=` + strconv.Quote(mergedTruncateRefusal)
	for _, c := range []struct{ key, truncates, want string }{
		{`{"id":1,"__dbz__physicalTableIdentifier":"sh1"}`, "apply", refused},
		{`{"id":1,"shard":"sh1"}`, "apply", refused},
		{`{"id":1,"shard":"sh1"}`, "force", applied},
		{`{"id":1,"Day":2}`, "apply", applied},
		{`{"_id":1}`, "apply", applied},
	} {
		v := valuesOf(t, `{key: {format: json}, value: {format: json, unwrap: debezium, truncates: `+c.truncates+`}}`).ForReplica(nil)
		cells(t, v.Decoder(false), keyed(c.key, event("c", `{"id":1,"day":2}`)))
		same(t, cells(t, v.Decoder(false), keyed("", `{"op":"t"}`)), c.want) // as after a restart
	}
}

func TestOnlyFlattenedEventsThatMayBeOfASnapshotNeedItsMark(t *testing.T) {
	for row, warns := range map[string]bool{`{"id":1,"__op":"u","__source_snapshot":null}`: false, `{"id":1,"__op":"r"}`: true, `{"id":1}`: true} {
		v := valuesOf(t, `{value: {format: json, snapshots: replace, unwrap: connect}}`)
		log := logged(v)
		cells(t, v.ForReplica(nil).Decoder(false), keyed("", row))
		if strings.Contains(log.String(), "no effect") != warns {
			t.Errorf("for %s, the log has %q", row, log)
		}
	}
}

func TestReplicaMarksTheBoundsOfSnapshotsInFlattenedEvents(t *testing.T) {
	const withFields = `{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"string","field":"__op"},{"type":"string","field":"__source_snapshot"}]}`
	for name, c := range map[string]struct{ options, schema, field string }{
		"with a schema":     {", unwrap: connect", withFields, "__source_snapshot"},
		"inferred columns":  {", unwrap: connect", "null", "__snapshot"},
		"columns of JSON":   {", others: json", "", "__source_snapshot"},
		"members of _extra": {", columns: {id: bigint}", "", "__source_snapshot"},
	} {
		var pairs []string
		for _, event := range [][2]string{{"r", "first"}, {"r", "true"}, {"r", "last_in_data_collection"}, {"r", "incremental"}, {"u", "last"}} {
			row := fmt.Sprintf(`{"id":1,"__op":%q,%q:%q}`, event[0], c.field, event[1])
			if c.schema != "" {
				row = enveloped(c.schema, row)
			}
			pairs = append(pairs, "", row)
		}
		replacing := valuesOf(t, `{value: {format: json, snapshots: replace`+c.options+`}}`)
		log := logged(replacing)
		var bounds []string
		for _, row := range cells(t, replacing.ForReplica(nil).Decoder(false), keyed(pairs...)) {
			_, bound, _ := strings.Cut(row, "_twg_snapshot=")
			bounds = append(bounds, bound)
		}
		if !slices.Equal(bounds, []string{`"b"`, "", `"e"`, "", ""}) || strings.Contains(log.String(), "no effect") {
			t.Errorf("%s: the bounds are %q, and the log has %s", name, bounds, log)
		}

		keeping := valuesOf(t, `{value: {format: json`+c.options+`}}`).ForReplica(nil).Decoder(false)
		cells(t, keeping, keyed(pairs...))
		if rows := keeping.UnappliedSnapshots(); !slices.Equal(rows, []int{0}) {
			t.Errorf("%s: snapshots begin at the rows %v", name, rows)
		}
	}
}

func TestReplacingOnSnapshotsWarnsOfRecordsWithoutMarks(t *testing.T) {
	v := valuesOf(t, `{value: {format: json, unwrap: connect, snapshots: replace}}`)
	log := logged(v)
	cells(t, v.ForReplica(nil).Decoder(false), keyed("", `{"id":1,"__op":"r"}`))
	if !strings.Contains(log.String(), "add.fields=op,table,source.snapshot") {
		t.Errorf("the log has %s", log)
	}
}
