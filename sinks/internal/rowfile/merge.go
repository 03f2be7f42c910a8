package rowfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
)

// maxSorted bounds the memory of the wanted rows in other programs' files, which must be sorted.
const maxSorted = 1 << 30

// selection says which rows MergeRows wants.
type selection struct {
	only    *record.Partition
	offsets func(record.Span) bool
}

// cursor is a sequence of rows with its current one.
type cursor struct {
	row  sinks.StoredRow
	next func() (sinks.StoredRow, error) // io.EOF at the end
}

// MergeRows implements filesink.Format. It opens one of the sink's own files when its first offset is due.
func (f *Format) MergeRows(ctx context.Context, own, others []filesink.Entry, only *record.Partition, wanted record.SpanSet, yield func(sinks.StoredRow) bool) error {
	want := selection{only, wanted.Overlaps}
	sorted, err := f.sortedRows(ctx, others, want)
	if err != nil {
		return err
	}
	var open []cursor // by the offset of their rows
	advance := func(c cursor) (err error) {
		if c.row, err = c.next(); err == nil {
			i, _ := slices.BinarySearchFunc(open, c.row.Offset, func(c cursor, offset int64) int { return cmp.Compare(c.row.Offset, offset) })
			open = slices.Insert(open, i, c)
		} else if err == io.EOF {
			return nil
		}
		return err
	}
	for err = advance(cursor{next: sorted}); err == nil && len(open)+len(own) > 0; {
		if len(own) > 0 && (len(open) == 0 || own[0].Span.From < open[0].row.Offset) {
			err, own = advance(cursor{next: f.open(ctx, own[0]).rows(want, true)}), own[1:]
			continue
		}
		c := open[0]
		if open = slices.Delete(open, 0, 1); !yield(c.row) {
			return nil
		}
		err = advance(c)
	}
	return err
}

// Rows implements filesink.File.
func (f *file) Rows(_ context.Context, yield func(sinks.StoredRow) bool) error {
	next := f.rows(selection{offsets: func(record.Span) bool { return true }}, false)
	for {
		row, err := next()
		if err == io.EOF {
			return nil
		}
		if err != nil || !yield(row) {
			return err
		}
	}
}

// rows returns a function that reads the next wanted row. If own is set, offsets must ascend within the file's range.
func (f *file) rows(want selection, own bool) func() (sinks.StoredRow, error) {
	var r rowReader
	var at identityIndex
	var layout *sinks.RowLayout
	left := f.entry.Span
	read := func() (row sinks.StoredRow, found bool, err error) {
		defer f.damaged(&err)
		if r == nil {
			if r, err = f.format.codec.newReader(f.content(), func(string) bool { return true }); err != nil {
				return row, false, err
			}
		}
		for {
			if row.Values, err = r.next(); err == io.EOF {
				return row, false, nil
			} else if err != nil {
				return row, false, err
			}
			if at.update(r.columns()) {
				layout = f.layoutOf(r.columns())
				layout.Foreign = !own
			}
			id := at.of(row.Values)
			row.Offset, row.Layout = id.record.Offset, layout
			switch p := want.only; {
			case !id.hasOffset:
				return row, false, errNoOffset
			case own && (row.Offset < left.From || row.Offset >= left.To):
				return row, false, fmt.Errorf("offset %d is out of order or outside the range in its name", row.Offset)
			case p != nil && (!id.hasTopic || !id.hasNumber):
				return row, false, errors.New("a row has no " + topicColumn + " or " + partitionColumn)
			case (p == nil || id.topic == p.Topic && id.number == p.Number) && want.offsets(record.Span{From: row.Offset, To: row.Offset + 1}):
				left.From = row.Offset
				return row, true, nil
			}
		}
	}
	return func() (sinks.StoredRow, error) {
		row, found, err := read()
		if err == nil && !found {
			err = io.EOF
		}
		return row, err
	}
}

func (f *file) layoutOf(columns []string) *sinks.RowLayout {
	l := &sinks.RowLayout{File: f.entry.Key, Typed: isTyped(columns)}
	for _, name := range columns {
		l.Columns = append(l.Columns, sinks.StoredColumn{Name: f.format.fieldName(name)})
	}
	return l
}

// sortedRows reads the wanted rows of files into memory. A file that is unreadable has none.
func (f *Format) sortedRows(ctx context.Context, files []filesink.Entry, want selection) (func() (sinks.StoredRow, error), error) {
	var all []sinks.StoredRow
	var memory int64
	for _, e := range files {
		before, next := len(all), f.open(ctx, e).rows(want, false)
		row, err := next()
		for ; err == nil; row, err = next() {
			row.Values = slices.Clone(row.Values)
			if all, memory = append(all, row), memory+memoryOf(row.Values); memory > maxSorted {
				return nil, fmt.Errorf("the rows of %s and other merged files need more than %d MiB of memory; audit a sample of them", e.Key, maxSorted>>20)
			}
		}
		if filesink.Unreadable(err) {
			all = all[:before]
		} else if err != io.EOF {
			return nil, err
		}
	}
	slices.SortStableFunc(all, func(a, b sinks.StoredRow) int { return cmp.Compare(a.Offset, b.Offset) })
	return func() (row sinks.StoredRow, err error) {
		if len(all) == 0 {
			return row, io.EOF
		}
		row, all = all[0], all[1:]
		return row, nil
	}, nil
}

func memoryOf(values []datum.Value) (n int64) {
	const valueSize = 104
	for i := range values {
		n += valueSize + int64(len(values[i].Text)) + memoryOf(values[i].Items)
	}
	return n
}
