package schema

import (
	"bytes"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// This file finds the bounds of snapshots in change events that ExtractNewRecordState has flattened.

var boundsByMark = map[string]codec.SnapshotBound{
	"first": codec.FirstOfSnapshot, "first_in_data_collection": codec.FirstOfSnapshot,
	"last": codec.LastOfSnapshot, "last_in_data_collection": codec.LastOfSnapshot,
}

const unmarkedWarning = "decode.value.snapshots: replace has no effect on records without the fields __op and __source_snapshot; " +
	"set add.fields=op,table,source.snapshot in ExtractNewRecordState, and declare both fields if decode.value.others is ignore"

// findFlattenedBounds adds the bounds to the changes of the last Decode, whose rows are values.
func (d *BatchDecoder) findFlattenedBounds(t *topic, values *column.Batch) {
	operations := textsOf(values, "__op")
	marks := textsOf(values, "__source_snapshot", "__snapshot") // add.fields accepts the field with and without its struct
	if operations != nil && marks != nil && len(d.changes) > 0 {
		for i, c := range d.changes {
			if c.row < values.Rows() && string(operations[c.row]) == "r" {
				d.changes[i].Snapshot = boundsByMark[string(marks[c.row])]
			}
		}
		return
	}
	isRead := func(op []byte) bool { return string(op) == "r" }
	mayBeSnapshot := operations == nil || slices.ContainsFunc(operations, isRead) // the mark of any other event is null
	if d.Unwrap.ReplacesOnSnapshot && mayBeSnapshot && hasRow(values) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.warn(t, unmarkedWarning, "option", "decode.value.snapshots")
	}
}

func hasRow(b *column.Batch) bool {
	for row := range b.Rows() {
		if !b.Row(row).Null() {
			return true
		}
	}
	return false
}

// textsOf returns, by row, the text of a top-level field that has one of some names, from its column or from _extra. It returns
// nil if no row has such a field.
func textsOf(b *column.Batch, names ...string) (texts [][]byte) {
	set := func(row int, text []byte) {
		if texts == nil {
			texts = make([][]byte, b.Rows())
		}
		texts[row] = text
	}
	for i, f := range b.Shape().Fields {
		isField := slices.Contains(names, f.Name) && (f.Type.Kind == column.Text || f.Type.Kind == column.JSON)
		if !isField && f.Name != column.Extra {
			continue
		}
		for row := range b.Rows() {
			v := b.Column(i).Value(row)
			switch {
			case v.Null():
			case isField:
				set(row, bytes.Trim(v.Bytes(), `"`))
			case bytes.Contains(v.Bytes(), []byte(`"__`)): // spares most rows the parsing
				for name, member := range json.Members(v.Bytes()) {
					if slices.Contains(names, string(name)) {
						set(row, bytes.Trim(member, `"`))
					}
				}
			}
		}
	}
	return texts
}
