//go:build e2e

package e2e

import (
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// sampleLake is a stream's folder with the rows that every reader must find in it.
type sampleLake struct {
	Name  string
	Want  []canonicalRow
	Reads []lakeRead

	folder string
	grown  bool // later files have more columns, so readers must merge the schemas
}

func TestPortableParquet_Long(t *testing.T) {
	t.Parallel()
	lakes := sampleLakes(t, 1700)
	for _, l := range lakes {
		if l.Reads = lakeReads(l.folder, "plain_duckdb", "plain_pyarrow", "plain_polars"); l.grown {
			l.Reads = lakeReads(l.folder, "duckdb", "pyarrow", "polars")
		}
	}
	compareLakes(t, lakes)
}

func TestSparkReadsPortableParquet(t *testing.T) {
	lakes := sampleLakes(t, 4200) // Spark decodes 4,096 rows at a time
	var folders []string
	for _, l := range lakes {
		folders = append(folders, l.folder)
	}
	reads := sparkReads(t, folders...)
	for _, l := range lakes {
		l.Reads = reads[l.folder]
	}
	compareLakes(t, lakes)

	sales := salesFiles(t).folder()
	for _, version := range servers.SparkVersions {
		harness.Must(t, servers.Spark(t.Context(), version, sparkSums, sales))
	}
}

func compareLakes(t *testing.T, lakes []*sampleLake) {
	t.Helper()
	const compare = `
print(json.dumps([d for lake in json.load(sys.stdin) for r in lake["Reads"]
    for d in differences(lake["Name"] + ", " + r["Label"], canonical(lake_rows(r["Reader"], r["Folder"])), lake["Want"])]))
`
	var differences []string
	harness.Must(t, servers.PythonJSON(t.Context(), lakeReaders+compare, lakes, &differences))
	for _, d := range differences {
		t.Error(d)
	}
}

func sampleLakes(t *testing.T, rows int) []*sampleLake {
	dir := t.TempDir()
	bytes := &sampleLake{Name: "bytes", folder: filepath.Join(dir, "orders")}
	for _, r := range writeParquet(t, dir, "zstd") {
		bytes.Want = append(bytes.Want, canonicalRecord(&r))
	}
	return []*sampleLake{bytes, everyTypeLake(t, rows), widenedLake(t), grownLake(t)}
}

// everyTypeLake also has a file of nulls, a file with an erased row, and one with all rows erased.
func everyTypeLake(t *testing.T, rows int) *sampleLake {
	w := newLakeWriter(t, "every type", "zstd")
	values := typedRows(t, rows)
	w.shape = values.Shape()
	w.commit(values)
	w.write(3, func(c *column.Column, _ int) { c.AppendNull() })
	w.write(2, appendExtreme)
	w.write(30, w.appendRandom)
	w.write(1, w.appendRandom)
	last := int64(len(w.Want) - 1)
	_, err := w.sink.Erase(t.Context(), parquetPartition, []sinks.Erased{{Offset: last - 1}, {Offset: last}})
	harness.Must(t, err)
	w.Want = w.Want[:last-1]
	return w.sampleLake
}

func widenedLake(t *testing.T) *sampleLake {
	w := newLakeWriter(t, "widened", "snappy")
	for _, types := range [][3]column.Type{
		{{Kind: column.Int32}, {Kind: column.Float32}, {Kind: column.Decimal, Precision: 9, Scale: 2}},
		{{Kind: column.Int64}, {Kind: column.Float64}, {Kind: column.Decimal, Precision: 36, Scale: 2}},
	} {
		fields := []column.Field{{Name: "count", Type: types[0]}, {Name: "ratio", Type: types[1]}, {Name: "price", Type: types[2]}}
		w.grow(append(fields, column.Field{Name: "items", Type: column.ListOf(structType(fields...))})...)
		w.write(50, w.appendRandom)
		w.write(2, appendExtreme)
	}
	return w.sampleLake
}

// grownLake has new columns, unusual names, and empty structs of which one later gains a field.
func grownLake(t *testing.T) *sampleLake {
	w := newLakeWriter(t, "grown", "none")
	w.grown, w.renamed = true, map[string]string{"T": "T__2", "osv": "osv__2", "__KAFKA_OFFSET": "__KAFKA_OFFSET__2"}
	for i, names := range [][]string{{"T", "t", "Osv", "unit price", "a.b", "größe"}, {"osv", "added"}} {
		var fields []column.Field
		for _, name := range names {
			fields = append(fields, column.Field{Name: name, Type: column.Type{Kind: column.Int32}})
		}
		state := structType(column.Field{Name: "Granted", Type: structType()}, column.Field{Name: "Revoked", Type: structType(fields[1 : 1+i]...)})
		w.grow(slices.Concat(fields, []column.Field{{Name: "trades", Type: column.ListOf(structType(fields...))}, {Name: "state", Type: state},
			{Name: "marks", Type: column.ListOf(structType())}, {Name: "__KAFKA_OFFSET", Type: column.Type{Kind: column.Text}}})...)
		w.write(50, w.appendRandom)
	}
	return w.sampleLake
}

func structType(fields ...column.Field) column.Type {
	return column.Type{Kind: column.Struct, Fields: fields}
}

// appendExtreme appends the lowest value in row 0 and the highest in row 1.
func appendExtreme(c *column.Column, row int) {
	at := []time.Time{time.Date(1, 1, 2, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 30, 23, 59, 59, 999_999_000, time.UTC)}[row]
	switch c.Type().Kind {
	case column.Int32:
		c.AppendInt32([]int32{math.MinInt32, math.MaxInt32}[row])
	case column.Int64:
		c.AppendInt64([]int64{math.MinInt64, math.MaxInt64}[row])
	case column.Float64:
		c.AppendFloat64([]float64{math.Inf(-1), math.NaN()}[row])
	case column.Decimal:
		var nines column.Int128
		for range row * c.Type().Precision {
			nines = nines.Shift(9)
		}
		c.AppendDecimal(nines)
	case column.Date:
		c.AppendInt32(int32(at.Unix() / 86400))
	case column.Timestamp, column.LocalTimestamp:
		c.AppendInt64(at.UnixMicro())
	case column.Text, column.Bytes:
		c.AppendBytes(nil)
	default:
		c.AppendNull()
	}
}

// lakeWriter writes typed files through a new sink with default types.
type lakeWriter struct {
	*sampleLake
	t       *testing.T
	sink    *parquet.Sink
	shape   *column.Shape
	renamed map[string]string
	random  *rand.Rand
}

func newLakeWriter(t *testing.T, name, codec string) *lakeWriter {
	dir := t.TempDir()
	bucket, err := objstore.Open(t.Context(), "file://"+dir, objstore.Options{})
	harness.Must(t, err)
	sink, err := parquet.New(parquet.Options{Bucket: bucket, Stream: "orders", Compression: codec, Typed: true})
	harness.Must(t, err)
	t.Cleanup(func() { sink.Close() })
	harness.Must(t, sink.Open(t.Context()))
	return &lakeWriter{sampleLake: &sampleLake{Name: name, folder: filepath.Join(dir, "orders")}, t: t, sink: sink,
		shape: &column.Shape{}, random: rand.New(rand.NewPCG(1, 1))}
}

func (w *lakeWriter) grow(fields ...column.Field) {
	var misfits []column.Misfit
	if w.shape, misfits = w.shape.Grow(fields, column.Rules{}); len(misfits) > 0 {
		w.t.Fatal(misfits)
	}
}

func (w *lakeWriter) appendRandom(c *column.Column, row int) { appendTyped(w.random, c, 20*row, true) }

func (w *lakeWriter) write(rows int, fill func(c *column.Column, row int)) {
	values := column.NewBatch(w.shape)
	for row := range rows {
		for i := range w.shape.Fields {
			fill(values.Column(i), row)
		}
		harness.Must(w.t, values.EndRow())
	}
	w.commit(values)
}

func (w *lakeWriter) commit(values *column.Batch) {
	from := int64(len(w.Want))
	b := &sinks.Batch{Partition: parquetPartition, Span: record.Span{From: from, To: from + int64(values.Rows())}, Values: values}
	for i := range values.Rows() {
		b.Records = append(b.Records, record.Record{Offset: from + int64(i)})
		row := canonicalRecord(&b.Records[i]).withFields(values.Row(i), w.renamed)
		row["__kafka_tombstone"] = values.Row(i).Null()
		w.Want = append(w.Want, row)
	}
	b.IDs = record.NewHasher(parquetPartition).IDs(nil, b.Records)
	load, err := w.sink.Begin()
	harness.Must(w.t, err)
	defer load.Discard()
	harness.Must(w.t, load.Add(b))
	_, err = load.Commit(w.t.Context(), nil)
	harness.Must(w.t, err)
}
