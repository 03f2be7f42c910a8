package datafile

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// maxValues bounds the memory for one column chunk, whose size comes from an untrusted footer.
const maxValues = 1 << 26

// readChunk reads a whole column chunk. It also returns the definition level of a value.
func readChunk[T any](g *file.RowGroupReader, leaf int) (out parquetfile.Levels[T], present int16, err error) {
	meta, err := g.MetaData().ColumnChunk(leaf)
	if err != nil {
		return out, 0, err
	}
	c, err := g.Column(leaf)
	if err != nil {
		return out, 0, err
	}
	typed, ok := c.(interface {
		ReadBatch(int64, []T, []int16, []int16) (int64, int, error)
	})
	if !ok || meta.NumValues() > maxValues {
		return out, 0, fmt.Errorf("column %s has an unexpected type or more than %d values in a row group", c.Descriptor().Path(), maxValues)
	}
	out, err = parquetfile.ReadLevels(meta.NumValues(), typed.ReadBatch)
	return out, c.Descriptor().MaxDefinitionLevel(), err
}

// Cells reads a column that does not repeat, with nil for null. If leaf is -1, all cells are null.
func Cells[T any](g *file.RowGroupReader, leaf int) ([]*T, error) {
	if g.NumRows() > maxValues {
		return nil, fmt.Errorf("a row group has more than %d rows", maxValues)
	}
	cells := make([]*T, g.NumRows())
	if leaf < 0 {
		return cells, nil
	}
	c, present, err := readChunk[T](g, leaf)
	if err != nil {
		return nil, err
	}
	if len(c.Defs) != len(cells) {
		return nil, errRows
	}
	for i := range cells {
		cells[i] = c.Next(i, present)
	}
	return cells, nil
}

var errRows = errors.New("the number of rows does not match the footer")

// HasValue reports whether the top-level column with this leaf is not null in one of the rows at these
// positions, which must ascend.
func HasValue(f *parquetfile.File, leaf int, positions []int64) (found bool, err error) {
	if f.MetaData().Schema.ColumnRoot(leaf).RepetitionType() == parquet.Repetitions.Required {
		return len(positions) > 0, nil
	}
	row := int64(-1)
	err = f.Groups(func(g *file.RowGroupReader) error {
		defs, reps, err := accessTo(g, leaf).levels(g, leaf)
		for i, def := range defs {
			if reps[i] == 0 {
				row++
			}
			if def > 0 && !found {
				_, found = slices.BinarySearch(positions, row)
			}
		}
		return err
	})
	return found, err
}

// FirstNull returns the path of the first of these columns that has a null, or "".
func FirstNull(f *parquetfile.File, columns []mapping.NotNull) (path string, err error) {
	err = f.Groups(func(g *file.RowGroupReader) error {
		for _, c := range columns {
			if stats := statisticsOf(g.MetaData(), c.Leaf); path != "" || stats.nulls == 0 {
				continue
			}
			defs, _, err := accessTo(g, c.Leaf).levels(g, c.Leaf)
			if err != nil {
				return err
			}
			if slices.Contains(defs, c.Level) {
				path = c.Path
			}
		}
		return nil
	})
	return path, err
}
