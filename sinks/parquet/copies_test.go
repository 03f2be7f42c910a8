package parquet

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func TestCopies(t *testing.T) {
	s := newSink(t, openFaulty(t, memURL(t)), Options{})
	if _, err := loadOf(t, s, rowsOf(partition, 0, 2, record.Record{Key: []byte("a")}, record.Record{Offset: 1, Key: []byte("b")})).Commit(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	body, err := s.options.Bucket.Read(t.Context(), s.key(partition, record.Span{To: 2}))
	if err != nil {
		t.Fatal(err)
	}
	folder := s.options.Stream + "/dt=2026-12-25/"
	for name, body := range map[string][]byte{"000000_0": body, "_SUCCESS": []byte("{}"), "torn.parquet": []byte("PAR1")} {
		if err := s.options.Bucket.Create(t.Context(), folder+name, body); err != nil {
			t.Fatal(err)
		}
	}
	other, both := partition, record.NewSpanSet(record.Span{To: 2})
	other.Number++
	for name, c := range map[string]struct {
		sought sinks.Sought
		rows   int64
	}{
		"by offset":              {sinks.Sought{Offsets: both}, 2},
		"by key":                 {sinks.Sought{Below: 2}, 1},
		"newer than the request": {sinks.Sought{Below: 1}, 0},
	} {
		want := []sinks.OthersFile{{Key: folder + "000000_0", Rows: c.rows}, {Key: folder + "torn.parquet", Rows: -1}}
		if c.rows == 0 {
			want = want[1:]
		}
		got, err := s.Copies(t.Context(), sinks.NewFilter([]byte("b")), map[record.Partition]sinks.Sought{partition: c.sought, other: {Offsets: both}})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", name, got, err, want)
		}
	}
}

// hugeRowGroup returns a small file whose 34 million cells do not fit into memory. All rows have the offset 0.
func hugeRowGroup(t *testing.T) []byte {
	fields := schema.FieldList{schema.NewInt64Node("__kafka_offset", parquet.Repetitions.Required, -1)}
	for i := range 340 {
		fields = append(fields, schema.NewInt64Node(fmt.Sprint("null", i), parquet.Repetitions.Optional, -1))
	}
	var body bytes.Buffer
	w := file.NewParquetWriter(&body, schema.MustGroup(schema.NewGroupNode("schema", parquet.Repetitions.Required, fields, -1)))
	group, err := w.AppendRowGroupChecked()
	if err != nil {
		t.Fatal(err)
	}
	values, levels := make([]int64, 100_000), make([]int16, 100_000)
	for range fields {
		column, err := group.NextColumn()
		if err == nil {
			_, err = column.(*file.Int64ColumnChunkWriter).WriteBatch(values, levels, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(group.Close(), w.Close()); err != nil {
		t.Fatal(err)
	}
	return body.Bytes()
}

func TestCopyThatIsTooLargeToDecodeIsReportedIfItHasOldRows(t *testing.T) {
	s := newSink(t, openFaulty(t, memURL(t)), Options{})
	if err := s.options.Bucket.Create(t.Context(), s.options.Stream+"/merged.parquet", hugeRowGroup(t)); err != nil {
		t.Fatal(err)
	}
	for older, files := range map[int64]int{0: 0, 5: 1} {
		got, err := s.SearchCopies(t.Context(), sinks.SweepQuery{
			Filter: sinks.NewFilter(), Partial: true,
			Rows:   map[record.Partition]sinks.Sought{partition: {Below: older, Older: older}},
			Decide: func(record.Partition, sinks.StoredRow) (bool, bool, error) { return false, true, nil },
		})
		if err != nil || !got.Unread || len(got.Files) != files {
			t.Errorf("raw begins at %d: got %+v, %v, want Unread and %d files", older, got, err, files)
		}
	}
}
