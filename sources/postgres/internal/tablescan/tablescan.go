// Package tablescan reads a table's values for an audit. The server renders them as JSON, so that a fault in
// package envelope, which parses their text form, cannot repeat itself here.
package tablescan

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
)

// kinds has the built-in types that are not compared as text, by OID.
var kinds = map[uint32]datum.Kind{
	16: datum.Bool, 17: datum.Bytes, 20: datum.Number, 21: datum.Number, 23: datum.Number, 26: datum.Number, 114: datum.JSON,
	700: datum.Float32, 701: datum.Float64, 1082: datum.Date, 1083: datum.Time, 1114: datum.LocalTimestamp, 1184: datum.Timestamp,
	1700: datum.Number, 2950: datum.UUID, 3802: datum.JSON,
}

const oidBpchar = 1042

// Scan reads the published rows and columns of one table.
type Scan struct {
	sources.Table
	from  *catalog.Table
	types []envelope.Type
}

// New describes a table. asText reports whether the stream reads a column as text.
func New(ctx context.Context, db *catalog.DB, t *catalog.Table, asText func(column string) bool) (*Scan, error) {
	columns := t.Relation().Columns
	types, err := db.Types(ctx, columns)
	if err != nil {
		return nil, err
	}
	s := &Scan{Table: sources.Table{Topic: t.Name}, from: t, types: types}
	for i, c := range columns {
		if asText(c.Name) {
			types[i] = envelope.Type{}
		}
		column := sources.TableColumn{Name: c.Name, Kind: kindOf(types[i]), Key: slices.Contains(t.Key, c.Name), Padded: types[i].OID == oidBpchar}
		if types[i].Array {
			column.Items = column.Kind
			column.Kind = datum.List
		}
		s.Columns = append(s.Columns, column)
	}
	return s, nil
}

func kindOf(t envelope.Type) datum.Kind {
	if kind, ok := kinds[t.OID]; ok {
		return kind
	}
	return datum.Text
}

// expression returns the SQL for column i. A cast to text would differ from the output of some types.
func (s *Scan) expression(i int) string {
	name, kind := "t."+catalog.Identifier(s.Columns[i].Name), kindOf(s.types[i])
	switch text := kind == datum.Text || kind == datum.JSON; {
	case !text:
		return "to_json(" + name + ")"
	case s.types[i].Array:
		return fmt.Sprintf(`CASE WHEN num_nulls(%[1]s) = 0 THEN to_json(ARRAY(
			SELECT CASE WHEN num_nulls(u.item) = 0 THEN format('%%s', u.item) END FROM (SELECT unnest(%[1]s) AS item) u)) END`, name)
	}
	return name
}

func (s *Scan) query() string {
	var selected, keys []string
	for i, c := range s.Columns {
		if selected = append(selected, s.expression(i)); c.Key {
			keys = append(keys, "t."+catalog.Identifier(c.Name))
		}
	}
	return "SELECT " + strings.Join(append(selected, keys...), ", ") + " FROM (" + s.from.Select() + ") t"
}

// Read calls f with the values of each row, and with the text of its key columns. It streams the result of
// one query. After an error of f, the connection is closed.
func (s *Scan) Read(ctx context.Context, db *catalog.DB, f func(values []datum.Value, key [][]byte) error) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	values, results := make([]datum.Value, len(s.Columns)), db.Conn.Exec(ctx, s.query())
	for err == nil && results.NextResult() {
		for rows := results.ResultReader(); err == nil && rows.NextRow(); {
			if err = s.parse(values, rows.Values()); err == nil {
				err = f(values, rows.Values()[len(values):])
			}
		}
	}
	if err != nil {
		cancel() // otherwise Close would read all remaining rows
	}
	if closeErr := results.Close(); err == nil {
		err = closeErr
	}
	return err
}

func (s *Scan) parse(values []datum.Value, cells [][]byte) error {
	for i, c := range s.Columns {
		switch {
		case cells[i] == nil:
			values[i] = datum.Value{}
		case c.Kind == datum.Text || c.Kind == datum.JSON:
			values[i] = datum.Value{Kind: c.Kind, Text: string(cells[i])}
		default:
			v, err := datum.ParseJSON(string(cells[i]))
			if err != nil {
				return fmt.Errorf("column %s: %w", c.Name, err)
			}
			values[i] = restore(kindOf(s.types[i]), v)
		}
	}
	return nil
}

// restore gives a JSON value, or the items of an array, their kind. Values such as infinity in a date stay text.
func restore(kind datum.Kind, v datum.Value) datum.Value {
	if v.Kind == datum.List {
		for i, item := range v.Items {
			v.Items[i] = restore(kind, item)
		}
		return datum.Value{Kind: datum.List, Items: v.Items}
	}
	if typed, ok := parseScalar(kind, v.Text); ok && v.Kind != datum.Null {
		return typed
	}
	return v
}

func parseScalar(kind datum.Kind, text string) (datum.Value, bool) {
	switch kind {
	case datum.Float32, datum.Float64:
		bits := 64
		if kind == datum.Float32 {
			bits = 32
		}
		f, err := strconv.ParseFloat(text, bits)
		return datum.OfFloat(kind, f), err == nil
	case datum.Bytes, datum.UUID:
		b, err := hex.DecodeString(strings.ReplaceAll(strings.TrimPrefix(text, `\x`), "-", ""))
		return datum.Value{Kind: kind, Text: string(b)}, err == nil && (kind == datum.Bytes || len(b) == 16)
	case datum.Date, datum.Time, datum.Timestamp, datum.LocalTimestamp:
		return datum.ParseTime(kind, text)
	}
	return datum.Value{Kind: kind, Text: text}, kind == datum.JSON
}
