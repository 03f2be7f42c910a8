package datafile

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Origin is what a row's columns say about its source partition.
type Origin struct {
	Topic     string
	Partition int32
}

// OriginOf returns the origin of the rows of p.
func OriginOf(p record.Partition) Origin { return Origin{p.Topic, p.Number} }

// Run is consecutive rows of a file with consecutive offsets.
type Run struct {
	record.Span
	Position int64 // of the first row in the file
}

// Index locates the rows of a file. Runs are in the order of the file. Rows without a topic, partition or
// offset, which other programs may have written, are left out.
type Index map[Origin][]Run

// ReadIndex reads the three columns that identify a row.
func ReadIndex(f *parquetfile.File, table *mapping.Table) (Index, error) {
	return Shared{}.ReadIndex(f, table)
}

// Shared is the parts of the origin that a table stores once for a whole file, as its partition values.
type Shared struct {
	Topic     *parquet.ByteArray
	Partition *int32
}

// Set takes a partition value if it is part of the origin.
func (s *Shared) Set(column, value string) {
	if n, err := strconv.ParseInt(value, 10, 32); column == "__kafka_partition" && err == nil {
		s.Partition = new(int32(n))
	} else if column == "__kafka_topic" && value != "" {
		s.Topic = new(parquet.ByteArray(value))
	}
}

// ReadIndex is the function ReadIndex for a file that may lack the shared columns.
func (s Shared) ReadIndex(f *parquetfile.File, table *mapping.Table) (Index, error) {
	leaf := func(name string) int { return table.Leaf(f.MetaData().Schema, name) }
	topic, partition, offset := leaf("__kafka_topic"), leaf("__kafka_partition"), leaf("__kafka_offset")
	index, position := Index{}, int64(0)
	err := f.Groups(func(g *file.RowGroupReader) error {
		topics, err := Cells[parquet.ByteArray](g, topic)
		if err != nil {
			return err
		}
		partitions, err := readIntegers(g, partition)
		if err != nil {
			return err
		}
		offsets, err := Cells[int64](g, offset)
		if err != nil {
			return err
		}
		var o Origin
		for i := range offsets {
			if topic, partition := cmp.Or(s.Topic, topics[i]), cmp.Or(s.Partition, partitions[i]); topic != nil && partition != nil && offsets[i] != nil {
				if o.Partition = *partition; o.Topic != string(*topic) {
					o.Topic = string(*topic)
				}
				index.add(o, *offsets[i], position)
			}
			position++
		}
		return nil
	})
	return index, err
}

// readIntegers also reads a column that the table has as long.
func readIntegers(g *file.RowGroupReader, leaf int) ([]*int32, error) {
	if leaf < 0 || g.MetaData().Schema.Column(leaf).PhysicalType() != parquet.Types.Int64 {
		return Cells[int32](g, leaf)
	}
	wide, err := Cells[int64](g, leaf)
	cells := make([]*int32, len(wide))
	for i, v := range wide {
		if v != nil {
			cells[i] = new(int32(*v))
		}
	}
	return cells, err
}

func (x Index) add(o Origin, offset, position int64) {
	runs := x[o]
	if n := len(runs) - 1; n >= 0 && runs[n].To == offset && runs[n].Position+runs[n].Len() == position {
		runs[n].To++
		return
	}
	x[o] = append(runs, Run{record.Span{From: offset, To: offset + 1}, position})
}

// Within returns the parts of runs whose offsets are in set.
func Within(runs []Run, set record.SpanSet) (out []Run) {
	for _, r := range runs {
		for _, s := range set.Within(r.Span).Spans() {
			out = append(out, Run{s, r.Position + (s.From - r.From)})
		}
	}
	return out
}

// Offsets returns the offsets of runs.
func Offsets(runs []Run) record.SpanSet { return record.NewSpanSet(Spans(runs)...) }

// Spans returns the offsets of runs in ascending order, each as often as it has a row. In a sorted file, that
// takes far fewer spans than runs.
func Spans(runs []Run) (out []record.Span) {
	for _, r := range slices.SortedFunc(slices.Values(runs), byOffset) {
		if n := len(out) - 1; n >= 0 && out[n].To == r.From {
			out[n].To = r.To
		} else {
			out = append(out, r.Span)
		}
	}
	return out
}

func byOffset(a, b Run) int { return cmp.Compare(a.From, b.From) }

// Positions returns the positions of the rows in runs.
func Positions(runs []Run) (out []int64) {
	for _, r := range runs {
		for i := range r.Len() {
			out = append(out, r.Position+i)
		}
	}
	return out
}

// Without returns runs without the rows at these positions, which must ascend.
func Without(runs []Run, positions []int64) (out []Run) {
	if len(positions) == 0 {
		return runs
	}
	for _, r := range runs {
		i, _ := slices.BinarySearch(positions, r.Position)
		for ; i < len(positions) && positions[i] < r.Position+r.Len(); i++ {
			if before := positions[i] - r.Position; before >= 0 {
				if before > 0 {
					out = append(out, Run{record.Span{From: r.From, To: r.From + before}, r.Position})
				}
				r.From, r.Position = r.From+before+1, positions[i]+1
			}
		}
		if !r.Empty() {
			out = append(out, r)
		}
	}
	return out
}

// Only returns the rows of runs at these positions, which must ascend without repeats.
func Only(runs []Run, positions []int64) (out []Run) {
	for _, r := range runs {
		first, _ := slices.BinarySearch(positions, r.Position)
		for i := first; i < len(positions) && positions[i] < r.Position+r.Len(); i++ {
			if i > first && positions[i] == positions[i-1]+1 {
				out[len(out)-1].To++
				continue
			}
			offset := r.From + positions[i] - r.Position
			out = append(out, Run{record.Span{From: offset, To: offset + 1}, positions[i]})
		}
	}
	return out
}

// Rows returns the rows of runs that are among the n rows from a position on, with indices relative to it.
func Rows(runs []Run, position, n int64) (out []parquetfile.RowAt) {
	for _, r := range runs {
		for at := max(r.Position, position); at < min(r.Position+r.Len(), position+n); at++ {
			out = append(out, parquetfile.RowAt{Offset: r.From + (at - r.Position), Index: int(at - position)})
		}
	}
	return out
}
