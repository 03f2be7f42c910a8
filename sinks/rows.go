package sinks

import (
	"context"
	"iter"
	"time"
)

// RowReader is implemented by sinks whose rows an audit can compare with raw.
type RowReader interface {
	// ReadRows yields the rows of p within offsets, in offset order, as any other reader of the
	// destination would see them. It must not depend on how the sink maps fields to columns, and
	// its memory must not grow with the number of rows.
	//
	// An error ends the sequence. It is Blocked if the destination is corrupt or denies access.
	ReadRows(ctx context.Context, p Partition, offsets SpanSet) iter.Seq2[StoredRow, error]
}

// StoredRow is a row that was read back from a destination. The audit finds its columns by name:
// _twg_record_id, __kafka_topic, __kafka_partition and __kafka_offset are required. If the layout is not
// Typed, so are all other columns of RecordRow. A typed row has __kafka_tombstone and one column per field
// instead of __kafka_value. It may omit the other metadata, and then also __kafka_tombstone unless it is true,
// and _twg_record_id.
type StoredRow struct {
	Offset int64
	Layout *RowLayout
	Values []Value // one for each column of Layout; valid until the next row is requested

	// Missing names the columns of a table with one row per key whose values the row's record leaves
	// unchanged, and for which the table has received no earlier record.
	Missing []string

	// Timestamp is that of the row's record, if a table with one row per key stores it apart from the
	// columns. Otherwise it is 0.
	Timestamp int64
}

// RowLayout describes the table or file that a row was read from.
type RowLayout struct {
	File    string // empty for a table
	Columns []StoredColumn
	Typed   bool // fields have columns; otherwise the value is in __kafka_value

	// UserDefined marks a table that users may design: it can lack columns for some fields, have
	// columns of its own, and use a field's name in lower case.
	UserDefined bool
	// Foreign marks a file that another program has put into a file sink's folder. An Eraser leaves its rows.
	Foreign bool
	// Shared means that the rows may belong to another topic of the same name. Only their ids differ.
	Shared bool
	// ReplacesNUL means that text may have U+FFFD in place of U+0000.
	ReplacesNUL bool
	// Converted means that values may have been converted to the types of an existing table: an instant to its time
	// in UTC, base64 to bytes, and an object to a struct whose names differ in case. The row of a delete may have
	// the fields of its key.
	Converted bool
	// OmitsFields means that the sink is configured to leave out the fields, and the members of structs, that have no column.
	OmitsFields bool
	// Renamed pairs the names that one column, or one member of a struct, has had. Its field may have any of them.
	Renamed [][2]string
	// Periods has the table's columns that hold the period of another column. They are not among Columns.
	Periods []StoredPeriod
}

// StoredPeriod is a partition column such as Delta's _twg_day, which has one value for all rows of a file.
type StoredPeriod struct {
	Name   string
	Of     string // the column with the date or time; empty if the table no longer has it
	Format string // of the period in UTC, as a layout of package time
	Text   string // the stored value; empty for null
}

// TextFor returns the Text that a row should have, given its value in the column Of. It returns false if that is no
// date or time, and not null.
func (p StoredPeriod) TextFor(v Value) (string, bool) {
	var at time.Time
	switch v.Kind {
	case ValueNull:
		return "", true
	case ValueDate:
		at = time.Unix(v.Int*24*60*60, 0).UTC()
	case ValueTimestamp, ValueLocalTimestamp:
		at = time.Unix(v.Int, 0).UTC()
	default:
		return "", false
	}
	if at.Year() < 1 || at.Year() > 9999 {
		return "", true
	}
	return at.Format(p.Format), true
}

// StoredColumn is a top-level column, including those for metadata.
type StoredColumn struct {
	Name       string
	HasDefault bool // the destination supplies a value if the record has none

	// Normalize, if not nil, returns v as the destination would print it in this column, for example
	// "01:30:00" for the interval "90 minutes". It returns null if v has no such form.
	Normalize func(ctx context.Context, v Value) (Value, error)
}

// recordLayout lists the columns of RecordRow.
var recordLayout = &RowLayout{Columns: []StoredColumn{
	{Name: "_twg_record_id"}, {Name: "__kafka_topic"}, {Name: "__kafka_partition"}, {Name: "__kafka_offset"},
	{Name: "__kafka_timestamp"}, {Name: "__kafka_timestamp_type"}, {Name: "__kafka_leader_epoch"},
	{Name: "__kafka_producer_id"}, {Name: "__kafka_producer_epoch"},
	{Name: "__kafka_headers"}, {Name: "__kafka_key"}, {Name: "__kafka_value"},
}}

// RecordRow returns the StoredRow for a record that was read back from a sink that is not typed. The row
// has a column for the id, the partition, and each part of the record. All rows share one layout, which
// the caller must not modify.
func RecordRow(p Partition, id RecordID, r *Record) StoredRow {
	var timestamp Value
	if r.TimestampType != TimestampNone {
		timestamp = ValueOfEpoch(ValueTimestamp, r.Timestamp, time.Millisecond)
	}
	headers := Value{Kind: ValueList}
	for _, h := range r.Headers {
		headers.Items = append(headers.Items, ValueOfMembers([]Value{ValueOfText(h.Key).Named("key"), ValueOfBytes(h.Value).Named("value")}))
	}
	return StoredRow{Offset: r.Offset, Layout: recordLayout, Values: []Value{
		ValueOfUUID(id), ValueOfText(p.Topic), ValueOfInt(int64(p.Number)), ValueOfInt(r.Offset),
		timestamp, ValueOfInt(int64(r.TimestampType)), ValueOfInt(int64(r.LeaderEpoch)),
		ValueOfInt(r.ProducerID), ValueOfInt(int64(r.ProducerEpoch)),
		headers, ValueOfBytes(r.Key), ValueOfBytes(r.Value),
	}}
}
