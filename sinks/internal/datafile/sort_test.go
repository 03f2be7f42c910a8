package datafile

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

func TestKeysCompareAsValues(t *testing.T) {
	type text = iceberg.StringLiteral
	type double = iceberg.Float64Literal
	decimal := func(high int64, low uint64) iceberg.Literal {
		return iceberg.DecimalLiteral{Val: decimal128.New(high, low)}
	}
	for _, ascending := range [][]iceberg.Literal{
		{iceberg.BoolLiteral(false), iceberg.BoolLiteral(true)},
		{iceberg.Int32Literal(-1), iceberg.Int32Literal(0), iceberg.Int32Literal(256)},
		{iceberg.TimestampLiteral(math.MinInt64), iceberg.TimestampLiteral(-1), iceberg.TimestampLiteral(math.MaxInt64)},
		{double(math.Inf(-1)), double(-1), double(math.Copysign(0, -1)), double(0), double(0.5), double(math.Inf(1)), double(math.NaN())},
		{decimal(-2, 0), decimal(-1, 5), decimal(0, 1), decimal(0, 1<<63), decimal(1, 0)},
		{text(""), text("\x00"), text("\x00\x00"), text("a"), text("a\x00"), text("a\x01"), text("é"), text("\uffff"), text("😀")},
	} {
		for _, s := range []sortField{{}, {descending: true, nullsLast: true}} {
			values := append([]iceberg.Literal{nil}, ascending...)
			if s.descending {
				slices.Reverse(values)
			}
			for i := range values[1:] { // a later field must not decide
				if a, b := append(s.appendKey(nil, values[i]), 2, 0xff), s.appendKey(nil, values[i+1]); bytes.Compare(a, b) >= 0 {
					t.Errorf("%+v: %v does not come before %v", s, values[i], values[i+1])
				}
			}
		}
	}
}

func TestSortKeepsRowGroupsWithinItsMemory(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const rows, memory = 3000, 16 << 10
	var keys []int64
	var texts []parquet.ByteArray
	for i := range int64(rows) { // few keys, and the large rows have the same one
		keys, texts = append(keys, i*7%11), append(texts, fmt.Append(nil, i, strings.Repeat(" ", 400*int(1-min(i*7%11, 1)))))
	}
	root, err := schema.NewGroupNode("table", parquet.Repetitions.Required, schema.FieldList{
		schema.NewInt64Node("key", parquet.Repetitions.Required, 1), schema.NewByteArrayNode("text", parquet.Repetitions.Required, 2)}, -1)
	check(err)
	r, in := Rewriter{Dir: t.TempDir(), SortMemory: memory}, &Spool{Dir: t.TempDir()}
	defer in.Close()
	w := file.NewParquetWriter(writeOnly{in}, root)
	g, err := w.AppendRowGroupChecked()
	check(err)
	c, err := g.NextColumn()
	check(err)
	check(writeLevels(c, &parquetfile.Levels[int64]{Values: keys, Defs: make([]int16, rows)}))
	c, err = g.NextColumn()
	check(err)
	check(writeLevels(c, &parquetfile.Levels[parquet.ByteArray]{Values: texts, Defs: make([]int16, rows)}))
	check(w.Close())

	var got, want []string
	positions := make([]int, rows)
	for i := range positions {
		positions[i] = i
	}
	slices.SortStableFunc(positions, func(a, b int) int { return cmp.Compare(keys[a], keys[b]) })
	for _, i := range positions {
		want = append(want, string(texts[i]))
	}
	order := Order{{source: iceberg.Int64Type{}, transform: iceberg.IdentityTransform{}}}
	check(r.Sort(t.Context(), in, order, func(sorted *Spool) error {
		f, err := sorted.Open(t.Context(), "sorted")
		check(err)
		check(f.Groups(func(g *file.RowGroupReader) error {
			if size := g.ByteSize() + g.NumRows()*valueOverhead; size > memory {
				t.Errorf("a row group needs %d bytes", size)
			}
			cells, err := Cells[parquet.ByteArray](g, 1)
			for _, cell := range cells {
				got = append(got, string(*cell))
			}
			return err
		}))
		return r.Sort(t.Context(), sorted, order, func(again *Spool) error {
			if again != sorted {
				t.Error("a sorted file was copied")
			}
			return nil
		})
	}))
	if !slices.Equal(got, want) {
		t.Errorf("got %d rows, which are not the %d in a stable order", len(got), len(want))
	}
}
