package parquetfile

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// largeBatch returns rows of which one column alone is large enough for several workers.
func largeBatch() *sinks.Batch {
	text, number := column.Type{Kind: column.Text}, column.Type{Kind: column.Int64}
	item := column.Type{Kind: column.Struct, Fields: []column.Field{{ID: 5, Name: "n", Type: number}, {ID: 6, Name: "kind", Type: text}}}
	values := column.NewBatch(&column.Shape{Fields: []column.Field{
		{ID: 1, Name: "items", Type: column.Type{Kind: column.List, Fields: []column.Field{{ID: 4, Name: "element", Type: item}}}},
		{ID: 2, Name: "text", Type: text}, {ID: 3, Name: "price", Type: column.Type{Kind: column.Decimal, Precision: 30}}}})
	b := &sinks.Batch{Values: values}
	for i := range int64(6000) {
		value := bytes.Repeat(fmt.Appendf(nil, "%09d ", i*i), 100)
		element := values.Column(0).Child(0)
		for n := range i % 3 {
			element.Child(0).AppendInt64(i + n)
			element.Child(1).AppendBytes([]byte{'a' + byte(n)})
			element.End()
		}
		values.Column(0).End()
		if i%10 == 0 {
			values.Column(1).AppendNull()
		} else {
			values.Column(1).AppendBytes(value)
		}
		values.Column(2).AppendDecimal(column.Int128From(i))
		must(0, values.EndRow())
		b.Records = append(b.Records, record.Record{Offset: i, Value: value, Headers: []record.Header{{Key: "h", Value: value[:9]}}})
		b.IDs = append(b.IDs, record.ID{byte(i), byte(i >> 8)})
	}
	return b
}

func TestFileIsTheSameWithAnyNumberOfWorkers(t *testing.T) {
	b := largeBatch()
	for _, shape := range []*column.Shape{nil, b.Values.Shape()} {
		for _, o := range []Options{{}, {Compression: "snappy", Types: Iceberg, Metadata: metacol.Layout{Last: shape != nil}}, {Compression: "none", PageSize: 50_000}} {
			write := func(workers int) *memoryFile {
				out := new(memoryFile)
				w := NewWriter(must(NewLayout(shape, o)), out, 5<<20, new(Ratio))
				w.workers = workers
				w.Add(b, 0, len(b.Records), new(Rejects))
				must(w.Finish(nil))
				return out
			}
			if !bytes.Equal(write(1).Bytes(), write(8).Bytes()) {
				t.Errorf("typed: %t, options %+v: the files differ", shape != nil, o)
			}
		}
	}
}

func TestPanicOfAWorkerBecomesAnError(t *testing.T) {
	err := encodeInOrder(2, []int{1, 0, 2}, func(n int) (int, error) { return 1 / n, nil }, func(int, int) error { return nil })
	if !strings.Contains(fmt.Sprint(err), "divide by zero") {
		t.Errorf("the error is %v", err)
	}
}
