package datafile

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Sort calls emit with the rows of the file in a spool, in an order. That is the same spool if they are in order
// already. The spool is valid until emit returns.
//
// Rows that exceed SortMemory are first distributed to temporary files by ranges of their keys. Each range that
// fits becomes a row group.
func (r Rewriter) Sort(ctx context.Context, in *Spool, order Order, emit func(*Spool) error) error {
	f, err := in.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	s := sorter{Rewriter: r, order: order, out: Spool{Dir: r.Dir}}
	defer s.out.Close()
	seen, err := s.survey(f)
	if err != nil {
		return err
	}
	if seen.sorted {
		return emit(in)
	}
	if s.writer, err = r.NewWriter(&s.out, f.MetaData().Schema); err != nil {
		return err
	}
	if err := s.add(ctx, f, seen); err != nil {
		return err
	}
	if err := s.writer.Close(); err != nil {
		return err
	}
	return emit(&s.out)
}

type sorter struct {
	Rewriter
	order  Order
	out    Spool
	writer *file.Writer
}

// survey is what one pass over the keys of a file shows.
type survey struct {
	sorted bool
	memory int64    // an estimate, for sorting it at once
	keys   [][]byte // of all rows if they fit in memory, and otherwise an even sample
}

const (
	// valueOverhead is the memory for one value of a column, besides its bytes: levels, indices and slice headers.
	valueOverhead = 64
	keyOverhead   = 32
	maxSample     = 64 * OutputsAtOnce
)

func (s *sorter) survey(f *parquetfile.File) (survey, error) {
	out := survey{sorted: true}
	for _, g := range f.MetaData().RowGroups {
		var most int64
		for _, c := range g.Columns {
			most = max(most, c.GetMetaData().GetNumValues())
		}
		out.memory += g.TotalByteSize + most*valueOverhead
	}
	var last []byte
	stride, kept := 1, int64(0)
	err := s.order.keys(f, func(position int, key []byte) {
		out.sorted, last = out.sorted && bytes.Compare(last, key) < 0, key
		if out.memory += int64(cap(key)) + keyOverhead; position%stride == 0 {
			out.keys, kept = append(out.keys, key), kept+int64(cap(key))
		}
		for out.memory > s.SortMemory && len(out.keys) > 3 && (len(out.keys) > maxSample || kept > s.SortMemory) {
			var half [][]byte
			kept = 0
			for pair := range slices.Chunk(out.keys, 2) {
				half, kept = append(half, pair[0]), kept+int64(cap(pair[0]))
			}
			out.keys, stride = half, 2*stride
		}
	})
	slices.SortFunc(out.keys, bytes.Compare)
	return out, err
}

// add appends the rows of f, which must all come after the earlier ones.
func (s *sorter) add(ctx context.Context, f *parquetfile.File, seen survey) error {
	if seen.memory <= s.SortMemory || f.NumRows() == 1 {
		return s.addRowGroup(ctx, f, seen.keys)
	}
	// Each range has a row of the sample, so it is smaller than f. The ranges aim at two thirds of the memory.
	ranges := min(int(3*seen.memory/(2*max(s.SortMemory, 1)))+1, OutputsAtOnce, len(seen.keys))
	var limits [][]byte
	for i := 1; i < ranges; i++ {
		limits = append(limits, seen.keys[i*len(seen.keys)/ranges-1])
	}
	route := make([]int32, f.NumRows())
	err := s.order.keys(f, func(position int, key []byte) {
		i, _ := slices.BinarySearchFunc(limits, key, bytes.Compare)
		route[position] = int32(i)
	})
	if err != nil {
		return err
	}
	temporary := Rewriter{Compression: "snappy", Dir: s.Dir}
	return temporary.Rewrite(ctx, []Input{{File: f, Route: route}}, ranges, func(_ int, rows *Spool) error {
		defer rows.Close()
		f, err := rows.Open(ctx, "the temporary file")
		if err != nil {
			return err
		}
		seen, err := s.survey(f)
		if err != nil {
			return err
		}
		return s.add(ctx, f, seen)
	})
}

func (s *sorter) addRowGroup(ctx context.Context, f *parquetfile.File, keys [][]byte) error {
	positions := make([]int32, len(keys))
	for i, key := range keys {
		positions[i] = int32(binary.BigEndian.Uint32(key[len(key)-4:]))
	}
	g, err := s.writer.AppendRowGroupChecked()
	if err != nil {
		return err
	}
	for leaf := range f.MetaData().Schema.NumColumns() {
		to, err := g.NextColumn()
		if err != nil {
			return err
		}
		if err := errors.Join(ctx.Err(), accesses[to.Type()].permute(f, leaf, positions, to), to.Close()); err != nil {
			return err
		}
	}
	return errors.Join(g.Close(), s.out.bounded())
}

func (physical[T]) permute(f *parquetfile.File, leaf int, positions []int32, to file.ColumnChunkWriter) error {
	type start struct{ level, value int32 }
	var all, out parquetfile.Levels[T]
	starts := make([]start, 0, len(positions)+1) // of each row, and the end
	err := f.Groups(func(g *file.RowGroupReader) error {
		in, present, err := readChunk[T](g, leaf)
		at := start{int32(len(all.Defs)), int32(len(all.Values))}
		for i, def := range in.Defs {
			if in.Reps[i] == 0 {
				starts = append(starts, at)
			}
			if at.level++; def == present {
				at.value++
			}
		}
		all.Values, all.Defs, all.Reps = append(all.Values, in.Values...), append(all.Defs, in.Defs...), append(all.Reps, in.Reps...)
		return err
	})
	if err != nil {
		return err
	} else if len(starts) != len(positions) {
		return errRows
	}
	starts = append(starts, start{int32(len(all.Defs)), int32(len(all.Values))})
	for some := range slices.Chunk(positions, 4096) {
		out.Values, out.Defs, out.Reps = out.Values[:0], out.Defs[:0], out.Reps[:0]
		for _, p := range some {
			from, to := starts[p], starts[p+1]
			out.Values = append(out.Values, all.Values[from.value:to.value]...)
			out.Defs, out.Reps = append(out.Defs, all.Defs[from.level:to.level]...), append(out.Reps, all.Reps[from.level:to.level]...)
		}
		if err := writeLevels(to, &out); err != nil {
			return err
		}
	}
	return nil
}
