//go:build e2e

package e2e

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed typed_read.py
var readTyped string

// typedFields are a column of each kind, and those with others below them, with what pyarrow and
// DuckDB call their types.
var typedFields = []struct {
	name string
	column.Type
	arrow, duck string
}{
	{"bool", column.Type{Kind: column.Bool}, "bool", "BOOLEAN"},
	{"int", column.Type{Kind: column.Int32}, "int32", "INTEGER"},
	{"long", column.Type{Kind: column.Int64}, "int64", "BIGINT"},
	{"float", column.Type{Kind: column.Float32}, "float", "FLOAT"},
	{"double", column.Type{Kind: column.Float64}, "double", "DOUBLE"},
	{"price", column.Type{Kind: column.Decimal, Precision: 12, Scale: 2}, "decimal128(12, 2)", "DECIMAL(12,2)"},
	{"huge", column.Type{Kind: column.Decimal, Precision: 38, Scale: 5}, "decimal128(38, 5)", "DECIMAL(38,5)"},
	{"bytes", column.Type{Kind: column.Bytes}, "binary", "BLOB"},
	{"text", column.Type{Kind: column.Text}, "string", "VARCHAR"},
	{"uuid", column.Type{Kind: column.UUID}, "extension<arrow.uuid>", "UUID"},
	{"date", column.Type{Kind: column.Date}, "date32[day]", "DATE"},
	{"time", column.Type{Kind: column.Time}, "time64[us]", "TIME"},
	{"instant", column.Type{Kind: column.Timestamp}, "timestamp[us, tz=UTC]", "TIMESTAMP WITH TIME ZONE"},
	{"local", column.Type{Kind: column.LocalTimestamp}, "timestamp[us]", "TIMESTAMP"},
	{"json", column.Type{Kind: column.JSON}, "string", "VARCHAR"},
	{"items", column.ListOf(column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "sku", Type: column.Type{Kind: column.Text}}, {Name: "tags", Type: column.ListOf(column.Type{Kind: column.Int32})}}}),
		"list<element: struct<sku: string, tags: list<element: int32>>>", "STRUCT(sku VARCHAR, tags INTEGER[])[]"},
	{"labels", column.MapOf(column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "n", Type: column.Type{Kind: column.Int64}}}}),
		"map<string, struct<n: int64> ('labels')>", "MAP(VARCHAR, STRUCT(n BIGINT))"},
}

// appendTyped appends a value that grows with the row, so that row groups have different bounds.
func appendTyped(r *rand.Rand, c *column.Column, row int, nulls bool) {
	if nulls && r.IntN(4) == 0 {
		c.AppendNull()
		return
	}
	n := int64(row) + r.Int64N(50) - 500
	switch c.Type().Kind {
	case column.Bool:
		c.AppendBool(n > 0)
	case column.Int32, column.Date:
		c.AppendInt32(int32(n))
	case column.Int64:
		c.AppendInt64(n << 40)
	case column.Time:
		c.AppendInt64((n + 500) * 20_000_001)
	case column.Timestamp, column.LocalTimestamp:
		c.AppendInt64(n * 1_000_000_000_001)
	case column.Float32:
		c.AppendFloat32(float32(n) / 7)
	case column.Float64:
		v := float64(n/25) / 3
		if row > 1500 && r.IntN(100) == 0 {
			v = []float64{math.NaN(), math.Inf(1), math.Inf(-1), math.Copysign(0, -1)}[r.IntN(4)]
		}
		c.AppendFloat64(v)
	case column.Decimal:
		v := column.Int128From(n)
		if c.Type().Precision > 18 && n > 0 {
			for range 30 {
				v = v.Shift(byte(n % 10))
			}
		}
		c.AppendDecimal(v)
	case column.UUID:
		c.AppendUUID([16]byte{0: byte(n >> 8), 1: byte(n), 15: byte(r.Uint32())})
	case column.JSON:
		c.AppendBytes(fmt.Appendf(nil, `{"n":%d}`, n))
	case column.Bytes:
		c.AppendBytes([]byte{byte(n >> 8), byte(n)})
	case column.Text:
		c.AppendBytes(fmt.Appendf(nil, "%05d ä", n+500))
	case column.Struct:
		for i := range c.Type().Fields {
			appendTyped(r, c.Child(i), row, true)
		}
		c.End()
	case column.List:
		for range r.IntN(4) {
			appendTyped(r, c.Child(0), row, true)
		}
		c.End()
	case column.Map:
		for k := range r.IntN(4) {
			c.Child(0).AppendBytes(fmt.Appendf(nil, "k%d", k))
			appendTyped(r, c.Child(1), row, true)
		}
		c.End()
	}
}

func typedRows(t *testing.T, rows int) *column.Batch {
	t.Helper()
	var fields []column.Field
	for _, f := range typedFields {
		fields = append(fields, column.Field{Name: f.name, Type: f.Type})
	}
	shape, misfits := (&column.Shape{}).Grow(fields, column.Rules{})
	if len(misfits) > 0 {
		t.Fatal(misfits)
	}
	r := rand.New(rand.NewPCG(1, 1))
	b := column.NewBatch(shape)
	for i := range rows {
		nulls := i > rows/2 // pyarrow passes over no row group that has a null
		if nulls && i%100 == 0 {
			b.AppendNull()
			continue
		}
		for k := range fields {
			appendTyped(r, b.Column(k), i, nulls)
		}
		if err := b.EndRow(); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// TestTypedParquetByOtherReaders_Long writes decoded values in several row groups. pyarrow and DuckDB have
// to read what went in, and to find with the statistics what they find without.
func TestTypedParquetByOtherReaders_Long(t *testing.T) {
	t.Parallel()
	values := typedRows(t, 3000)
	rows := make([]json.RawMessage, values.Rows())
	b := &sinks.Batch{Partition: parquetPartition, Span: record.Span{From: 0, To: int64(len(rows))}, Values: values}
	for i := range rows {
		rows[i] = values.Row(i).AppendJSON(nil)
		b.Records = append(b.Records, record.Record{Offset: int64(i)})
	}
	b.IDs = record.NewHasher(parquetPartition).IDs(nil, b.Records)
	for _, codec := range []string{"zstd", "snappy", "none"} {
		t.Run(codec, func(t *testing.T) {
			dir := t.TempDir()
			commitTyped(t, dir, codec, b)
			var got struct {
				Asked, Skipped int
				Wrong          []string
				ArrowTypes     map[string]string `json:"arrow_types"`
				DuckTypes      map[string]string `json:"duck_types"`
			}
			if err := servers.PythonJSON(t.Context(), readTyped, rows, &got, dir); err != nil {
				t.Fatal(err)
			}
			if got.Asked < 200 || got.Skipped < 100 || len(got.Wrong) > 0 {
				t.Errorf("%d filters passed over %d row groups; wrong: %q", got.Asked, got.Skipped, got.Wrong)
			}
			for _, f := range typedFields {
				if a, d := got.ArrowTypes[f.name], got.DuckTypes[f.name]; a != f.arrow || d != f.duck {
					t.Errorf("%s is %q to pyarrow and %q to DuckDB, want %q and %q", f.name, a, d, f.arrow, f.duck)
				}
			}
		})
	}
}

func commitTyped(t *testing.T, dir, codec string, b *sinks.Batch) {
	t.Helper()
	bucket, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := parquet.New(parquet.Options{Bucket: bucket, Stream: "orders", Compression: codec, RowGroup: 100 << 10, Typed: true, Types: "native"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	l, err := s.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Discard()
	if err := l.Add(b); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Commit(t.Context(), func(context.Context, []sinks.Reject) error { return nil }); err != nil {
		t.Fatal(err)
	}
}
