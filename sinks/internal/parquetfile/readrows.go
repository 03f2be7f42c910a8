package parquetfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"golang.org/x/sync/semaphore"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// maxOpenBytes bounds the estimated memory of the row groups that MergeRows holds at once. The
// sink's own files need one group at a time; files that other programs have merged may overlap.
const maxOpenBytes = 1 << 30

// Source is a file that may have wanted rows.
type Source struct {
	Key   string
	Size  int64
	First int64 // no row has a lower offset; the file is opened when this one is due
	// Foreign marks another program's file. If it cannot be read, it has no rows.
	Foreign bool

	// Rows, if set, selects the wanted rows of the row group with n rows that starts at a position.
	Rows func(first, n int64) ([]RowAt, error)
	// Name, if set, names the columns and selects those to read.
	Name func(schema.Node) (name string, wanted bool)
}

// MergeRows yields the wanted rows of all files in the order of their offsets. If only is not nil, it
// selects rows as in File.Offsets.
func MergeRows(ctx context.Context, b Ranger, files []Source, only *record.Partition, wanted record.SpanSet, yield func(sinks.StoredRow) bool) error {
	m := rowMerger{bucket: b, only: only, wanted: wanted}
	for _, f := range files {
		if !f.Foreign {
			m.files = append(m.files, f)
		} else if err := m.enqueue(ctx, f); err != nil && !Unreadable(err) {
			return err
		}
	}
	slices.SortStableFunc(m.files, func(a, b Source) int { return cmp.Compare(a.First, b.First) })
	return m.run(ctx, yield)
}

// rowMerger merges row groups by offset, and loads each when its first row is due.
type rowMerger struct {
	bucket  Ranger
	only    *record.Partition
	wanted  record.SpanSet
	files   []Source       // whose footers have not been read, by first offset
	waiting []waitingGroup // by first offset
	open    []*openGroup
}

type waitingGroup struct {
	file         Source
	index        int
	first, bytes int64
}

type openGroup struct {
	*GroupRows
	bytes int64
	rows  []RowAt // that remain, by offset
}

// enqueue adds the row groups of a file that have wanted rows.
func (m *rowMerger) enqueue(ctx context.Context, e Source) error {
	f, err := Open(ctx, m.bucket, e.Key, e.Size)
	if err != nil {
		return err
	}
	index := 0
	err = f.Groups(func(g *file.RowGroupReader) error {
		rows, err := m.wantedRows(e, f, index)
		if len(rows) > 0 {
			m.waiting = append(m.waiting, waitingGroup{e, index, rows[0].Offset, memoryOf(g)})
		}
		index++
		return err
	})
	slices.SortStableFunc(m.waiting, func(a, b waitingGroup) int { return cmp.Compare(a.first, b.first) })
	return err
}

func (m *rowMerger) wantedRows(e Source, f *File, group int) (rows []RowAt, err error) {
	if e.Rows == nil {
		rows, err = GroupOffsets(f.RowGroup(group), m.only)
	} else {
		var first int64
		for _, g := range f.MetaData().RowGroups[:group] {
			first += g.NumRows
		}
		rows, err = e.Rows(first, f.MetaData().RowGroups[group].NumRows)
		f.source.err = cmp.Or(f.source.err, err) // it does not mean that the file is corrupt
	}
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r RowAt) bool { return !m.wanted.Overlaps(record.Span{From: r.Offset, To: r.Offset + 1}) })
	SortByOffset(rows)
	return rows, nil
}

func (m *rowMerger) run(ctx context.Context, yield func(sinks.StoredRow) bool) error {
	for {
		g, err := m.advance(ctx)
		if g == nil || err != nil {
			return err
		}
		row, err := g.Row(g.rows[0])
		if err != nil || !yield(row) {
			return err
		}
		g.rows = g.rows[1:]
	}
}

// advance returns the group with the lowest remaining offset, or nil at the end.
func (m *rowMerger) advance(ctx context.Context) (next *openGroup, err error) {
	for err == nil {
		next, m.open = nil, slices.DeleteFunc(m.open, func(g *openGroup) bool { return len(g.rows) == 0 })
		if len(m.open) > 0 {
			next = slices.MinFunc(m.open, func(a, b *openGroup) int { return cmp.Compare(a.rows[0].Offset, b.rows[0].Offset) })
		}
		due := func(first int64) bool { return next == nil || first < next.rows[0].Offset }
		switch {
		case len(m.files) > 0 && due(m.files[0].First) && (len(m.waiting) == 0 || m.files[0].First < m.waiting[0].first):
			err, m.files = m.enqueue(ctx, m.files[0]), m.files[1:]
		case len(m.waiting) > 0 && due(m.waiting[0].first):
			err, m.waiting = m.admit(ctx, m.waiting[0]), m.waiting[1:]
		default:
			return next, nil
		}
	}
	return nil, err
}

func (m *rowMerger) admit(ctx context.Context, w waitingGroup) error {
	total := w.bytes
	for _, g := range m.open {
		total += g.bytes
	}
	if total > maxOpenBytes {
		return tooLarge(w.file.Key)
	}
	return m.load(ctx, w)
}

func (m *rowMerger) load(ctx context.Context, w waitingGroup) (err error) {
	r, err := Open(ctx, m.bucket, w.file.Key, w.file.Size)
	if err != nil {
		return err
	}
	defer r.Damaged(&err)
	g := &openGroup{bytes: w.bytes}
	if g.rows, err = m.wantedRows(w.file, r, w.index); err != nil {
		return err
	}
	if g.GroupRows, err = newGroupRows(r, r.RowGroup(w.index), w.file.Name); err != nil {
		return err
	}
	g.layout.Foreign = w.file.Foreign
	m.open = append(m.open, g)
	return nil
}

// memoryOf estimates the memory of a decoded row group.
func memoryOf(g *file.RowGroupReader) int64 {
	const perCell = 32 // a slice header, levels and the index of rows
	return g.ByteSize() + perCell*g.NumRows()*int64(g.NumColumns())
}

// ErrTooLarge is returned for a file whose row groups do not fit into memory.
var ErrTooLarge = fmt.Errorf("needs more than %d MiB of memory; rewrite it sorted by __kafka_offset, in smaller row groups", maxOpenBytes>>20)

func tooLarge(key string) error { return fmt.Errorf("%s %w", key, ErrTooLarge) }

// groupMemory limits the row groups that the calls of WithGroup hold together.
var groupMemory = semaphore.NewWeighted(maxOpenBytes)

// WithGroup decodes a row group as soon as there is memory for it, and calls use. name is as in Source. Unlike
// the other methods, it may be called from several goroutines at once.
func (f *File) WithGroup(ctx context.Context, i int, name func(schema.Node) (string, bool), use func(*GroupRows) error) error {
	own := &File{source: new(*f.source)}
	group, size, err := own.openGroup(f.MetaData(), i)
	if err != nil {
		return err
	}
	if size < 0 || size > maxOpenBytes {
		return tooLarge(f.Key())
	}
	if err := groupMemory.Acquire(ctx, size); err != nil {
		return err
	}
	defer groupMemory.Release(size)
	rows, err := own.decodeGroup(group, name)
	if err != nil {
		return err
	}
	return use(rows)
}

func (f *File) openGroup(footer *metadata.FileMetaData, i int) (_ *file.RowGroupReader, memory int64, err error) {
	defer f.Damaged(&err)
	f.Reader, err = file.NewParquetReader(io.NewSectionReader(f.source, 0, f.source.size), file.WithMetadata(footer))
	if err != nil {
		return nil, 0, err
	}
	group := f.RowGroup(i)
	return group, memoryOf(group), nil
}

func (f *File) decodeGroup(group *file.RowGroupReader, name func(schema.Node) (string, bool)) (_ *GroupRows, err error) {
	defer f.Damaged(&err)
	return newGroupRows(f, group, name)
}
