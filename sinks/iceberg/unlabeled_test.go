package iceberg

import (
	"os"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

func TestOrphansWithoutMetadataAreReportedUnlessTheyArePositionDeletes(t *testing.T) {
	l := newLake(t, startFake(t))
	s := l.sink()
	l.write(s, rows(p0, 0, 3))
	store := func(text, number string) {
		schema := arrow.NewSchema([]arrow.Field{{Name: text, Type: arrow.BinaryTypes.String}, {Name: number, Type: arrow.PrimitiveTypes.Int64}}, nil)
		table := must(array.TableFromJSON(memory.DefaultAllocator, schema, []string{`[{"` + text + `":"a","` + number + `":1}]`}))
		defer table.Release()
		file := must(os.Create(local(l.meta().DataPath() + text + ".parquet")))
		must(0, pqarrow.WriteTable(table, file, 1, nil, pqarrow.DefaultWriterProps()))
	}
	store("file_path", "pos")
	l.names(l.forget(s, 0))
	store("email", "id")
	l.names(l.forget(s, 1), l.meta().DataPath()+"email.parquet")
}
