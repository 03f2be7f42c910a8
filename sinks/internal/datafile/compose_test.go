package datafile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

func withID(id int, name string, t arrow.DataType, nullable bool) arrow.Field {
	return arrow.Field{Name: name, Type: t, Nullable: nullable, Metadata: arrow.MetadataFrom(map[string]string{"PARQUET:field_id": fmt.Sprint(id)})}
}

// writtenByArrow returns a file with two rows in each row group.
func writtenByArrow(t *testing.T, rows string, fields ...arrow.Field) *parquetfile.File {
	t.Helper()
	table, err := array.TableFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), []string{rows})
	if err != nil {
		t.Fatal(err)
	}
	spool := &Spool{Dir: t.TempDir()}
	t.Cleanup(spool.Close)
	if err := pqarrow.WriteTable(table, writeOnly{spool}, 2, parquet.NewWriterProperties(parquet.WithStoreDecimalAsInteger(true)), pqarrow.DefaultWriterProps()); err != nil {
		t.Fatal(err)
	}
	f, err := spool.Open(t.Context(), "test")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestComposerJoinsRowsOfDifferentSchemas(t *testing.T) {
	items := func(members ...arrow.Field) arrow.DataType {
		return arrow.ListOfField(withID(3, "element", arrow.StructOf(members...), true))
	}
	tags := func(id int) arrow.Field {
		return withID(id, "tags", arrow.ListOfField(withID(id+1, "element", arrow.BinaryTypes.String, true)), true)
	}
	old := writtenByArrow(t, `[{"n": -1, "items": [{"tags": ["a", null, ""], "q": 1.5}, null, {"q": 2}], "price": "-1.25", "dropped": "x"},
		{"n": 0}, {"n": 2, "items": []}, {"n": 3, "items": [{"q": 0}]}, {"n": 4, "price": "7.00"}]`,
		withID(1, "n", arrow.PrimitiveTypes.Int32, false), withID(2, "items", items(tags(4), withID(6, "q", arrow.PrimitiveTypes.Float32, false)), true),
		withID(7, "price", &arrow.Decimal128Type{Precision: 5, Scale: 2}, true), withID(8, "dropped", arrow.BinaryTypes.String, true))
	current := writtenByArrow(t, `[{"count": 5000000000, "items": [{"ok": true}], "note": "new"}]`,
		withID(1, "count", arrow.PrimitiveTypes.Int64, true), withID(2, "items", items(withID(9, "ok", arrow.FixedWidthTypes.Boolean, true), withID(6, "q", arrow.PrimitiveTypes.Float64, true)), true),
		withID(7, "price", &arrow.Decimal128Type{Precision: 30, Scale: 2}, true), withID(10, "note", arrow.BinaryTypes.String, true))
	union, err := Union([]*schema.Schema{current.MetaData().Schema, old.MetaData().Schema}, func(n schema.Node) bool { return n.FieldID() != 8 })
	if err != nil {
		t.Fatal(err)
	}
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	c, all := Rewriter{Dir: t.TempDir()}.NewComposer(union), func(int) bool { return true }
	defer c.Close()
	olds, err := c.Read(t.Context(), old, []int64{0, 2, 4}, all)
	check(err)
	news, err := c.Read(t.Context(), current, []int64{0}, all)
	check(err)
	for i, p := range append(olds, news...) {
		row, err := c.Cells(p)
		check(err)
		if i == 1 {
			row[3] = c.OfText(3, []byte("set"))
		}
		check(c.Add(row))
	}
	spool, err := c.Finish()
	check(err)
	f, err := spool.Open(t.Context(), "test")
	check(err)
	reader, err := pqarrow.NewFileReader(f.Reader, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)
	check(err)
	table, err := reader.ReadTable(t.Context())
	check(err)
	rows, got := array.NewTableReader(table, -1), new(strings.Builder)
	for rows.Next() {
		check(array.RecordToJSON(rows.RecordBatch(), got))
	}
	const want = `{"count":-1,"items":[{"ok":null,"q":1.5,"tags":["a",null,""]},null,{"ok":null,"q":2,"tags":null}],"note":null,"price":"-1.25"}
{"count":2,"items":[],"note":"set","price":null}
{"count":4,"items":null,"note":null,"price":"7"}
{"count":5000000000,"items":[{"ok":true,"q":null,"tags":null}],"note":"new","price":null}
`
	if got.String() != want {
		t.Errorf("Arrow reads\n%swant\n%s", got, want)
	}
	text := writtenByArrow(t, `[{"n": "1"}]`, withID(1, "n", arrow.BinaryTypes.String, true))
	if _, err := Union([]*schema.Schema{old.MetaData().Schema, text.MetaData().Schema}, nil); err == nil {
		t.Error("a column is both a number and text")
	}
}
