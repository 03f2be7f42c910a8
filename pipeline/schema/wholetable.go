package schema

import (
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
)

// This file decides what a replica does with the change events that concern a whole source table: truncates, and the
// bounds of snapshots.

const truncateRefusal = sinks.ReasonContract + ": the source table was truncated; to remove the older rows, set decode.value.truncates: apply and run `twgd apply`"

const mergedTruncateRefusal = sinks.ReasonContract + ": a source table was truncated, but the keys show that the topic merges several tables, so all rows stay; " +
	"send tombstones for that table's rows, and then dismiss this event with `twgd quarantine dismiss`; if the topic has only one table, set decode.value.truncates: force and run `twgd apply`"

// routerField is the field that Debezium's ByLogicalTableRouter adds to keys by default, to keep merged tables apart.
const routerField = "__dbz__physicalTableIdentifier"

var boundField = column.Field{ID: column.FirstAddedID + 5, Name: tablecopy.BoundColumn, Type: column.Type{Kind: column.Text}}

// hasBounds reports whether rows have the tablecopy.BoundColumn.
func (u Unwrapping) hasBounds() bool { return u.Replica && u.ReplacesOnSnapshot }

// mergesTables reports whether a router has added a field to a topic's keys. Such a field has the router's default
// name, or accompanies the table's own key and is no column of the table. key is nil if keys stay bytes.
func (v *Values) mergesTables(value, key *column.Shape) bool {
	if key == nil || v.Unwrap.ForcesTruncates {
		return false
	}
	fields := slices.DeleteFunc(slices.Clone(key.Fields), func(f column.Field) bool { return f.Name == column.Extra || f.Name == column.RecordType })
	allHaveColumns := v.Others == json.Infer && v.Evolve != "extra"
	return slices.ContainsFunc(fields, func(f column.Field) bool {
		isColumn := slices.ContainsFunc(value.Fields, func(c column.Field) bool { return strings.EqualFold(c.Name, f.Name) })
		return f.Name == routerField || len(fields) > 1 && allHaveColumns && !isColumn
	})
}

// judgeWholeTableEvents refuses the truncates of the last Decode that a replica must not apply, and drops the bounds of
// snapshots if the topic merges several tables.
func (d *BatchDecoder) judgeWholeTableEvents(value, key *column.Shape) {
	for i := range d.changes {
		c := &d.changes[i]
		switch {
		case c.Snapshot != codec.NoBound && d.mergesTables(value, key):
			c.Snapshot = codec.NoBound
		case !c.truncates:
		case d.Unwrap.IgnoresTruncates:
			c.refusal = sinks.FilteredOut
		case !d.Unwrap.Truncates:
			c.refusal = truncateRefusal
		case d.mergesTables(value, key):
			c.refusal = mergedTruncateRefusal
		}
	}
}

// appendBound appends a value of the tablecopy.BoundColumn.
func appendBound(to *column.Column, b codec.SnapshotBound) {
	switch b {
	case codec.FirstOfSnapshot:
		to.AppendBytes([]byte(tablecopy.SnapshotBegins))
	case codec.LastOfSnapshot:
		to.AppendBytes([]byte(tablecopy.SnapshotEnds))
	default:
		to.AppendNull()
	}
}

// UnappliedSnapshots returns the rows of the last Decode that begin a snapshot of Debezium's, unless a replica removes
// the rows that such a snapshot lacks.
func (d *BatchDecoder) UnappliedSnapshots() (rows []int) {
	if !d.Unwrap.Replica || d.Unwrap.ReplacesOnSnapshot {
		return nil
	}
	for _, c := range d.changes {
		if c.Snapshot == codec.FirstOfSnapshot {
			rows = append(rows, c.row)
		}
	}
	return rows
}
