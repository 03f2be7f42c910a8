// Package lookup converts the rows of a reference file to the form that is stored with a plan, and opens that
// form for queries. It does no I/O.
//
// The stored form has typed values, so its rows do not depend on how a later release reads files.
package lookup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// Limits of a lookup.
const (
	MaxFile   = 16 << 20 // bytes
	MaxStored = 32 << 20 // bytes of the rows as JSON
	MaxRows   = 200_000
	MaxCells  = 4_000_000 // rows times columns
)

const version = 1

// header is the first line of the stored form. Each further line is a row, as a JSON object.
type header struct {
	Version int            `json:"version"`
	Key     []string       `json:"key"`
	Columns []storedColumn `json:"columns"`
}

type storedColumn struct {
	Name string `json:"name"`
	Type string `json:"type"` // as in decode.value.columns
}

// ParseType returns the type of a lookup's column by its name.
func ParseType(name string) (column.Type, error) {
	t, err := schema.ParseType(name)
	if err == nil && len(t.Fields) > 0 {
		err = errors.New("a lookup has no lists or structs; use json")
	}
	if t.Origin == column.Interval {
		err = errors.New("a lookup has no intervals; use text")
	}
	return t, err
}

// Open returns the lookup whose stored form is body.
func Open(name string, body []byte) (*sql.Lookup, error) {
	first, rest, _ := bytes.Cut(body, []byte("\n"))
	var h header
	if err := json.Unmarshal(first, &h); err != nil {
		return nil, err
	} else if h.Version != version {
		return nil, errors.New("it needs a newer version of twgd")
	}
	var format jsoncodec.Format
	for _, c := range h.Columns {
		t, err := ParseType(c.Type)
		if err != nil {
			return nil, err
		}
		format.Columns = append(format.Columns, column.Field{Name: c.Name, Type: t})
	}
	d, err := newDecoder(format, bytes.Count(rest, []byte("\n")))
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(rest) {
		if err := d.add(line); err != nil {
			return nil, err
		}
	}
	l, refused, err := d.index(name, h.Key)
	if len(refused) > 0 {
		return nil, errors.New("its keys are not unique")
	}
	return l, err
}

// decoder collects JSON objects in columns, and refuses any value that does not fit.
type decoder struct {
	fields  []column.Field
	program codec.Program
	rows    *column.Batch // its last column is column.Extra
}

func newDecoder(format jsoncodec.Format, rows int) (*decoder, error) {
	if rows*len(format.Columns) > MaxCells {
		return nil, fmt.Errorf("%d rows of %d columns are more than %d values; remove the columns that no query needs", rows, len(format.Columns), MaxCells)
	}
	format.Others = jsoncodec.Extra
	shape := &column.Shape{Fields: append(slices.Clip(format.Columns), column.Field{Name: column.Extra, Type: column.Type{Kind: column.JSON}})}
	program, err := format.Compile(codec.Schema{}, shape)
	return &decoder{format.Columns, program, column.NewBatch(shape)}, err
}

func (d *decoder) add(object []byte) error {
	if err := d.program.Append(d.rows, object); err != nil {
		return err
	}
	if !d.rows.Column(len(d.fields)).Value(d.rows.Rows() - 1).Null() {
		return errors.New("it has a field that no column can hold")
	}
	return nil
}

// index returns the rows as a lookup, and those whose key is null or not unique.
func (d *decoder) index(name string, key []string) (*sql.Lookup, []sql.KeyError, error) {
	rows, places := column.NewBatch(&column.Shape{Fields: d.fields}), []int{}
	for _, k := range key {
		i := rows.Shape().Index(k)
		if i < 0 {
			return nil, nil, fmt.Errorf("it has no column %.60q for its key; %s", k, listed(d.fields))
		} else if d.fields[i].Type.Kind == column.JSON {
			return nil, nil, fmt.Errorf("the key %.60q has the type json; set another type in columns", k)
		}
		places = append(places, i)
	}
	for i := range d.fields {
		if err := rows.Column(i).Join([]*column.Column{d.rows.Column(i)}); err != nil {
			return nil, nil, err
		}
	}
	rows.EndRows(d.rows.Rows())
	l, refused := sql.NewLookup(name, rows, places)
	return l, refused, nil
}

func listed(fields []column.Field) string {
	if len(fields) == 0 {
		return "a file without rows needs columns"
	}
	var names []string
	for _, f := range fields[:min(len(fields), 20)] {
		names = append(names, f.Name)
	}
	return fmt.Sprintf("there are %.60q", names)
}
