package datafile

import (
	"fmt"

	"github.com/apache/arrow-go/v18/parquet/file"
)

// Walk calls visit for each entry of a column chunk, without holding its decoded values. value has the encoding of
// Parquet's statistics, is nil unless def is the column's highest level, and is valid until visit returns. If leaf
// is -1, each row has one null.
func Walk(g *file.RowGroupReader, leaf int, visit func(def, rep int16, value []byte)) error {
	if leaf >= 0 {
		return accessTo(g, leaf).walk(g, leaf, visit)
	}
	for range g.NumRows() {
		visit(0, 0, nil)
	}
	return nil
}

func (encode physical[T]) walk(g *file.RowGroupReader, leaf int, visit func(def, rep int16, value []byte)) error {
	c, err := g.Column(leaf)
	if err != nil {
		return err
	}
	typed, ok := c.(interface {
		ReadBatch(int64, []T, []int16, []int16) (int64, int, error)
	})
	if !ok {
		return fmt.Errorf("column %s has an unexpected type", c.Descriptor().Path())
	}
	batch := min(max(g.NumRows(), 64), 1024) // a commit to a quiet table has few rows
	values, defs, reps := make([]T, batch), make([]int16, batch), make([]int16, batch)
	present, rows, value := c.Descriptor().MaxDefinitionLevel(), int64(0), []byte{}
	for {
		n, _, err := typed.ReadBatch(batch, values, defs, reps)
		if err != nil {
			return err
		} else if n == 0 && rows == g.NumRows() {
			return c.Err()
		} else if n == 0 {
			return errRows
		}
		next := 0
		for i, def := range defs[:n] {
			if reps[i] == 0 {
				rows++
			}
			switch {
			case rows == 0 || rows > g.NumRows():
				return errRows
			case def == present:
				value, next = encode(value[:0], values[next]), next+1
				visit(def, reps[i], value)
			default:
				visit(def, reps[i], nil)
			}
		}
	}
}
