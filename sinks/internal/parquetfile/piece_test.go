package parquetfile

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// generator makes random types and values. Each value is also returned as text, in the notation of describe.
type generator struct {
	*rand.Rand
	nulls float64 // share of the values
}

func (g generator) fields(depth int) (fields []column.Field) {
	for i := range 1 + g.IntN(4) {
		fields = append(fields, column.Field{Name: fmt.Sprint("f", i), Type: g.anyType(depth)})
	}
	return fields
}

func (g generator) anyType(depth int) column.Type {
	scalars := []column.Kind{column.Bool, column.Int32, column.Int64, column.Float64, column.Text}
	if depth == 0 || g.IntN(2) == 0 {
		return column.Type{Kind: scalars[g.IntN(len(scalars))]}
	}
	switch g.IntN(3) {
	case 0:
		return column.ListOf(g.anyType(depth - 1))
	case 1:
		key := column.Field{Name: "key", Type: column.Type{Kind: column.Text}}
		return column.Type{Kind: column.Map, Fields: []column.Field{key, {Name: "value", Type: g.anyType(depth - 1)}}}
	}
	return column.Type{Kind: column.Struct, Fields: g.fields(depth - 1)}
}

func (g generator) appendNullable(c *column.Column) string {
	if g.Float64() < g.nulls {
		c.AppendNull()
		return "null"
	}
	return g.appendValue(c)
}

func (g generator) appendValue(c *column.Column) string {
	n := g.IntN(1000)
	var parts []string
	switch c.Type().Kind {
	case column.Bool:
		c.AppendBool(n%2 == 0)
		return strconv.FormatBool(n%2 == 0)
	case column.Int32:
		c.AppendInt32(int32(n))
	case column.Int64:
		c.AppendInt64(int64(n))
	case column.Float64:
		c.AppendFloat64(float64(n))
	case column.Text:
		text := strings.Repeat(strconv.Itoa(n), n%40)
		c.AppendBytes([]byte(text))
		return text
	case column.Struct:
		for i := range c.Type().Fields {
			parts = append(parts, g.appendNullable(c.Child(i)))
		}
		c.End()
		return fmt.Sprint(parts)
	case column.List:
		for range n % 4 {
			parts = append(parts, g.appendNullable(c.Child(0)))
		}
		c.End()
		return fmt.Sprint(parts)
	case column.Map:
		for range n % 3 {
			parts = append(parts, fmt.Sprint([]string{g.appendValue(c.Child(0)), g.appendNullable(c.Child(1))}))
		}
		c.End()
		return fmt.Sprint(parts)
	}
	return strconv.Itoa(n)
}

// batch returns n rows, and the text of each: whether it is a tombstone, and its fields.
func (g generator) batch(shape *column.Shape, n int) (b *sinks.Batch, rows []string) {
	b = &sinks.Batch{Values: column.NewBatch(shape), Records: make([]record.Record, n), IDs: make([]record.ID, n)}
	for range n {
		tombstone := g.IntN(20) == 0
		row := []string{strconv.FormatBool(tombstone)}
		for i := range shape.Fields {
			row = append(row, g.appendNullable(b.Values.Column(i)))
		}
		if tombstone {
			must(0, b.Values.EndNullRow())
		} else {
			must(0, b.Values.EndRow())
		}
		rows = append(rows, fmt.Sprint(row))
	}
	return b, rows
}

// describe returns the text of a value that Arrow has read.
func describe(a arrow.Array, i int) string {
	if a.IsNull(i) {
		return "null"
	}
	var parts []string
	switch a := a.(type) {
	case *array.Struct:
		for k := range a.NumField() {
			parts = append(parts, describe(a.Field(k), i))
		}
	case array.ListLike:
		from, to := a.ValueOffsets(i)
		for e := from; e < to; e++ {
			parts = append(parts, describe(a.ListValues(), int(e)))
		}
	default:
		return a.ValueStr(i)
	}
	return fmt.Sprint(parts)
}

// describeFile returns the text of each row, from the column of tombstones on.
func describeFile(t *testing.T, m *memoryFile) (rows []string) {
	f := must(Open(t.Context(), m, "file", m.Tell()))
	table := must(must(pqarrow.NewFileReader(f.Reader, pqarrow.ArrowReadProperties{BatchSize: 1000}, memory.DefaultAllocator)).ReadTable(t.Context()))
	defer table.Release()
	first := table.Schema().FieldIndices(Tombstone)[0]
	reader := array.NewTableReader(table, 0)
	defer reader.Release()
	for reader.Next() {
		batch := reader.RecordBatch()
		for i := range int(batch.NumRows()) {
			var row []string
			for _, c := range batch.Columns()[first:] {
				row = append(row, describe(c, i))
			}
			rows = append(rows, fmt.Sprint(row))
		}
	}
	return rows
}

func TestRandomRowsWithNullsAreReadBack(t *testing.T) {
	for seed := range uint64(60) {
		g := generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		shape := &column.Shape{Fields: g.fields(3)}
		layout := must(NewLayout(shape, Options{Types: Types(1 + seed%3), PageSize: 4 << 10, Compression: "snappy"}))
		var out memoryFile
		rowGroup := []int64{1, 100 << 10, 8 << 20, 8 << 20}[seed%4] // with 1, each row is written alone
		w := NewWriter(layout, &out, rowGroup, new(Ratio))
		var want []string
		for range 10 {
			g.nulls = []float64{0, 0.02, 0.5, 0.98, 1}[g.IntN(5)]
			n := 1 + g.IntN(int(min(2*rowGroup, 400)))
			b, rows := g.batch(shape, n)
			if g.IntN(2) == 0 {
				from := g.IntN(n)
				w.Add(b, from, n, new(Rejects))
				want = append(want, rows[from:]...)
				continue
			}
			var taken []int32
			for i, row := range rows {
				if g.IntN(3) > 0 {
					taken = append(taken, int32(i))
					want = append(want, row)
				}
			}
			w.Take(b, taken)
		}
		must(w.Finish(nil))
		got := describeFile(t, &out)
		if len(got) != len(want) {
			t.Fatalf("seed %d: %d rows, want %d", seed, len(got), len(want))
		}
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("seed %d, row %d:\n got %s\nwant %s", seed, i, got[i], want[i])
			}
		}
	}
}

// sparseBatch returns rows of 1,000 integers, of which each row has 20.
func sparseBatch(rows int) *sinks.Batch {
	shape := new(column.Shape)
	for i := range 1000 {
		shape.Fields = append(shape.Fields, column.Field{Name: fmt.Sprint("f", i), Type: column.Type{Kind: column.Int64}})
	}
	b := &sinks.Batch{Values: column.NewBatch(shape), Records: make([]record.Record, rows), IDs: make([]record.ID, rows)}
	for i := range shape.Fields {
		for row := range rows {
			if (row+i)%50 == 0 {
				b.Values.Column(i).AppendInt64(int64(row))
			} else {
				b.Values.Column(i).AppendNull()
			}
		}
	}
	b.Values.EndRows(rows)
	return b
}

func TestNullsTakeNoMemoryAndOnlyTheirNumberEndsARowGroup(t *testing.T) {
	const batchRows = 250
	b := sparseBatch(batchRows)
	layout := must(NewLayout(b.Values.Shape(), Options{}))
	w := NewWriter(layout, new(memoryFile), 8<<20, new(Ratio))
	var mostHeld int64
	for range 40 {
		w.Add(b, 0, batchRows, new(Rejects))
		_, held := w.Buffered()
		mostHeld = max(mostHeld, held)
	}
	var groups []int64
	for _, g := range must(w.Finish(nil)).RowGroups {
		groups = append(groups, g.NumRows)
	}
	full := int64((MaxCells/layout.Schema().NumColumns()/batchRows + 1) * batchRows)
	if want := []int64{full, 40*batchRows - full}; !slices.Equal(groups, want) {
		t.Errorf("the row groups have %v rows, want %v", groups, want)
	}
	if perRow := mostHeld / full; perRow > 500 { // the values of a row take 160 bytes, and its placeholders would take 9,000
		t.Errorf("the writer holds %d bytes per row", perRow)
	}
}
