package datafile

import (
	"bytes"
	"fmt"
	"maps"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// CheckSpec returns an error if rows cannot be assigned to the partitions of a spec.
func CheckSpec(spec iceberg.PartitionSpec) error {
	for _, f := range spec.Fields() {
		if _, unknown := f.Transform.(iceberg.UnknownTransform); unknown || len(f.SourceIDs) > 1 {
			return fmt.Errorf("partition field %s uses the unsupported transform %s", f.Name, f.Transform)
		}
	}
	return nil
}

// Partitions returns the table partitions that have rows in a file, and the index of each row's
// partition. route is nil if the statistics show that there is only one.
func Partitions(f *parquetfile.File, table *iceberg.Schema, spec iceberg.PartitionSpec) (partitions []map[int]any, route []int32, err error) {
	partitions = []map[int]any{{}}
	for _, field := range spec.Fields() {
		s := splitter{field: field, leaf: mapping.LeafByID(f.MetaData().Schema, field.SourceID())}
		s.source, _ = table.FindTypeByID(field.SourceID())
		if value, same := s.uniform(f); same {
			for _, p := range partitions {
				p[field.FieldID] = valueOf(value)
			}
			continue
		}
		if route == nil {
			route = make([]int32, f.NumRows())
		}
		if partitions, err = s.split(f, partitions, route); err != nil {
			return nil, nil, err
		}
	}
	return partitions, route, nil
}

// splitter evaluates one partition field.
type splitter struct {
	field  iceberg.PartitionField
	source iceberg.Type
	leaf   int
}

// apply uses nil for null.
func apply(t iceberg.Transform, l iceberg.Literal) iceberg.Literal {
	if out := t.Apply(iceberg.Optional[iceberg.Literal]{Val: l, Valid: l != nil}); out.Valid {
		return out.Val
	}
	return nil
}

func valueOf(l iceberg.Literal) any {
	if l == nil {
		return nil
	}
	return l.Any()
}

// uniform returns the value of all rows, if the statistics prove that it is the same.
func (s splitter) uniform(f *parquetfile.File) (iceberg.Literal, bool) {
	if _, void := s.field.Transform.(iceberg.VoidTransform); void || s.leaf < 0 || s.source == nil {
		return nil, true
	}
	stats := summarize(f.MetaData(), s.leaf, s.source)
	if stats.nulls != 0 || stats.least == nil {
		return nil, stats.nulls == stats.values
	}
	same := func(a, b iceberg.Literal) bool { return a != nil && b != nil && bytes.Equal(encode(a), encode(b)) }
	value := apply(s.field.Transform, stats.least)
	return value, same(stats.least, stats.most) || s.field.Transform.PreservesOrder() && same(value, apply(s.field.Transform, stats.most))
}

// split subdivides the partitions by the field's value in each row, and updates route.
func (s splitter) split(f *parquetfile.File, before []map[int]any, route []int32) (after []map[int]any, err error) {
	type key struct {
		before int32
		null   bool
		value  string
	}
	index, physical := map[key]int32{}, f.MetaData().Schema.Column(s.leaf).PhysicalType()
	err = f.Groups(func(g *file.RowGroupReader) error {
		rows := route[:g.NumRows()]
		route = route[len(rows):]
		return accessTo(g, s.leaf).plain(g, s.leaf, func(row int, plain []byte) {
			var value iceberg.Literal
			if plain != nil {
				value = apply(s.field.Transform, literal(s.source, physical, plain))
			}
			k := key{before: rows[row], null: value == nil}
			if value != nil {
				k.value = string(encode(value))
			}
			i, ok := index[k]
			if !ok {
				p := maps.Clone(before[k.before])
				p[s.field.FieldID] = valueOf(value)
				i, after = int32(len(after)), append(after, p)
				index[k] = i
			}
			rows[row] = i
		})
	})
	return after, err
}
