package definition

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// statsTree mirrors the structs of a table. A leaf has only a value.
type statsTree struct {
	value    json.RawMessage
	children map[string]*statsTree
}

func (t *statsTree) set(path []string, value json.RawMessage) {
	for _, name := range path {
		if t.children == nil {
			t.children = map[string]*statsTree{}
		}
		t.children[name] = cmp.Or(t.children[name], &statsTree{})
		t = t.children[name]
	}
	t.value = value
}

// MarshalJSON implements json.Marshaler.
func (t *statsTree) MarshalJSON() ([]byte, error) {
	switch {
	case t.value != nil:
		return t.value, nil
	case t.children == nil:
		return []byte("{}"), nil
	}
	return json.Marshal(t.children)
}

const offsetColumn = "__kafka_offset"

// Stats returns the statistics of a data file, for the columns that the table indexes and for the offset.
//
// The default reader of the Python package deltalake skips a file that has bounds, but none for the top-level column in
// a filter. Text therefore always gets bounds. If another column has none, the file gets none at all.
func (d *Definition) Stats(file *parquetfile.File) (string, error) {
	meta := file.MetaData()
	stats := struct {
		Rows  int64      `json:"numRecords"`
		Least *statsTree `json:"minValues,omitempty"`
		Most  *statsTree `json:"maxValues,omitempty"`
		Nulls *statsTree `json:"nullCount"`
	}{meta.NumRows, &statsTree{}, &statsTree{}, &statsTree{}}
	indexed, bounded := d.indexed(), true
	for leaf := range meta.Schema.NumColumns() {
		stored := meta.Schema.Column(leaf)
		c, ok := d.Columns.ColumnOf(stored.SchemaNode())
		if !ok || !indexed[c.ID] || stored.MaxRepetitionLevel() > 0 {
			continue
		}
		nulls, least, most, err := datafile.Measure(file, leaf, c.Type)
		if err != nil {
			return "", err
		}
		if nulls >= 0 {
			stats.Nulls.set(stored.ColumnPath(), strconv.AppendInt(nil, nulls, 10))
		}
		lower, upper := bound(least, c.Type), bound(most, c.Type)
		if lower == nil || upper == nil {
			if nulls == meta.NumRows || len(stored.ColumnPath()) > 1 || c.Type.Equals(iceberg.BinaryType{}) {
				continue
			}
			if !c.Type.Equals(iceberg.StringType{}) {
				bounded = false
				continue
			}
			lower, upper = quoted(""), quoted(lastText)
		}
		stats.Least.set(stored.ColumnPath(), lower)
		stats.Most.set(stored.ColumnPath(), upper)
	}
	if !bounded {
		stats.Least, stats.Most = nil, nil
	}
	text, err := json.Marshal(stats)
	return string(text), err
}

// bound returns nil for a value that some reader cannot take.
func bound(l iceberg.Literal, t iceberg.Type) json.RawMessage {
	if l == nil {
		return nil
	}
	switch text := format(l.Any(), t, "T"); l.(type) {
	case iceberg.StringLiteral:
		if utf8.ValidString(text) {
			return quoted(text)
		}
	case iceberg.DateLiteral, iceberg.TimestampLiteral:
		if text != "" {
			return quoted(text)
		}
	default:
		if json.Valid([]byte(text)) {
			return json.RawMessage(text)
		} else if strings.HasSuffix(text, "Infinity") { // as Spark writes it
			return quoted(text)
		}
	}
	return nil
}

// lastText bounds text that is too long for a file's footer. Like Spark's, it uses the last code point, which is not a character.
var lastText = strings.Repeat(string(utf8.MaxRune), 8)

// indexed returns the ids of the columns that get statistics.
func (d *Definition) indexed() map[int]bool {
	left, err := strconv.Atoi(d.Metadata.Properties["delta.dataSkippingNumIndexedCols"])
	if err != nil {
		left = 32
	}
	named, ids := map[string]bool{offsetColumn: true}, map[int]bool{}
	if list, ok := d.Metadata.Properties[statsColumnsKey]; ok {
		left = 0
		for _, entry := range statsEntry.FindAllString(list, -1) {
			named[strings.ToLower(strings.Join(statsNames(entry), "."))] = true
		}
	}
	var visit func(columns []iceberg.NestedField, parent string, all bool)
	visit = func(columns []iceberg.NestedField, parent string, all bool) {
		for _, c := range columns {
			path := parent + strings.ToLower(c.Name)
			if s, ok := c.Type.(*iceberg.StructType); ok {
				visit(s.FieldList, path+".", all || named[path])
			} else if parent != "" || !slices.ContainsFunc(d.Metadata.PartitionColumns, func(name string) bool { return strings.EqualFold(name, c.Name) }) {
				ids[c.ID] = all || named[path] || left > 0
				left--
			}
		}
	}
	visit(d.Columns.Schema().Fields(), "", left < 0 || d.Has("clustering"))
	return ids
}

// Extent is what the statistics of a file say about its rows.
type Extent struct {
	Rows        int64 // including deleted ones; 0 if unknown
	Least, Most int64 // bounds of the offsets; Least is above Most if no row has one
}

// Extent reads the statistics of a file, which may be missing.
func (d *Definition) Extent(a *txlog.Add) Extent {
	var stats struct {
		NumRecords                      int64
		MinValues, MaxValues, NullCount map[string]json.RawMessage
	}
	if json.Unmarshal([]byte(a.Stats), &stats) != nil {
		return Extent{Most: math.MaxInt64}
	}
	c, exists := d.Columns.Column(offsetColumn)
	number := func(of map[string]json.RawMessage, unknown int64) int64 {
		if n, err := strconv.ParseInt(string(of[d.storage.Physical[c.ID]]), 10, 64); err == nil {
			return n
		}
		return unknown
	}
	if !exists || number(stats.NullCount, -1) == stats.NumRecords && stats.NumRecords > 0 {
		return Extent{stats.NumRecords, 0, -1}
	}
	return Extent{stats.NumRecords, number(stats.MinValues, 0), number(stats.MaxValues, math.MaxInt64)}
}

// OnlyNulls reports whether the statistics of a file show that a top-level column has no value.
func (d *Definition) OnlyNulls(a *txlog.Add, c iceberg.NestedField) bool {
	var stats struct {
		NumRecords int64
		NullCount  map[string]json.RawMessage
	}
	return json.Unmarshal([]byte(a.Stats), &stats) == nil && stats.NumRecords > 0 &&
		string(stats.NullCount[d.storage.Physical[c.ID]]) == strconv.FormatInt(stats.NumRecords, 10)
}

// WideStats returns statistics that are valid after rows of their file were deleted.
func WideStats(text string) string {
	var stats map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &stats) != nil || stats == nil {
		return text
	}
	stats["tightBounds"] = json.RawMessage("false")
	wide, _ := json.Marshal(stats) // its values were parsed
	return string(wide)
}
