package parquet

import (
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// collisionsOf returns the fields that need another name. Readers replace a column with the partition
// column of the same name, so these count as the oldest fields.
func collisionsOf(by filesink.Partitioning, shape *column.Shape) []parquetfile.Collision {
	all := &column.Shape{Fields: slices.Clone(shape.Fields)}
	for _, key := range by.Keys() {
		all.Fields = append(all.Fields, column.Field{ID: -1, Name: key})
	}
	return parquetfile.Collisions(all)
}

// rename returns the target that applies these collisions to a portable layout, and the footer entries
// that the encoder does not write itself.
func rename(shape *column.Shape, all []parquetfile.Collision) (target func([]string) parquetfile.Target, footer [][2]string) {
	known, names := parquetfile.Collisions(shape), map[int]string{}
	for _, c := range all {
		names[c.ID] = c.Unique
		if !slices.ContainsFunc(known, func(k parquetfile.Collision) bool { return k.ID == c.ID }) {
			footer = append(footer, [2]string{"twgd.field." + strconv.Itoa(c.ID), c.Name})
		}
	}
	if len(footer) == 0 {
		return nil, nil
	}
	return func(path []string) parquetfile.Target {
		f := column.Field{Type: column.Type{Fields: shape.Fields}}
		for _, name := range path {
			i := slices.IndexFunc(f.Type.Fields, func(f column.Field) bool { return f.Name == name })
			if i < 0 {
				return parquetfile.Target{ID: -1} // metadata
			}
			f = f.Type.Fields[i]
		}
		return parquetfile.Target{ID: f.ID, Name: names[f.ID]}
	}, footer
}
