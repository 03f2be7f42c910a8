package fileranges

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
)

// state is what a file sink has of a partition: a file, or no row, for every offset of reserved that
// no open range has. Files in front of reserved have expired.
type state struct {
	reserved record.Span
	open     []files // ascending
}

// files is a range whose files are missing, as far as is known. If cell is 0, one file has the whole
// range, and the lane that has reserved it writes it. Otherwise each cell [k·cell, (k+1)·cell) has one,
// trimmed to the range, and any node may write it. Who reserves a range fixes the size of its cells, so
// a later change of the configuration moves no file.
type files struct {
	record.Span
	cell int64
}

// at returns the span of the file that holds offset.
func (f files) at(offset int64) record.Span {
	if f.cell == 0 {
		return f.Span
	}
	from := offset - offset%f.cell
	to := f.To
	if f.To-from > f.cell {
		to = from + f.cell
	}
	return record.Span{From: max(from, f.From), To: to}
}

// without returns what is left of the range when some files are there. A file that is there in part
// is missing.
func (f files) without(there record.SpanSet) (left []files) {
	for _, m := range there.Missing(f.Span) {
		for at := m.From; at < m.To; {
			file := f.at(at)
			if n := len(left); n > 0 && left[n-1].To >= file.From {
				left[n-1].To = file.To
			} else {
				left = append(left, files{file, f.cell})
			}
			at = file.To
		}
	}
	return left
}

// reserve makes one file of s, if all of s is free or it is reserved like that. What lies between the
// reserved offsets and s becomes a range of cells.
func (s state) reserve(of record.Span, cell int64) (state, bool) {
	if of.From < s.reserved.To {
		return s, slices.Contains(s.open, files{of, 0})
	}
	s = s.gap(of.From, cell)
	s.reserved.To = of.To
	s.open = append(s.open, files{of, 0})
	return s, true
}

// handOver leaves what is missing to all nodes: reserved files as they are, and the offsets behind them,
// up to an offset, in cells.
func (s state) handOver(to, cell int64) state {
	s = s.gap(to, cell)
	for i := range s.open {
		if f := &s.open[i]; f.cell == 0 {
			f.cell = f.To // one cell has all of it
		}
	}
	return s
}

// gap makes cells of the offsets behind the reserved ones, up to an offset.
func (s state) gap(to, cell int64) state {
	s.open = slices.Clone(s.open)
	if to > s.reserved.To {
		s.open = append(s.open, files{record.Span{From: s.reserved.To, To: to}, cell})
		s.reserved.To = to
	}
	return s
}

// adopt takes offsets out of the missing files. Those between them and the reserved ones become cells.
func (s state) adopt(there record.SpanSet, cell int64) state {
	if spans := there.Spans(); len(spans) > 0 {
		s = s.gap(spans[len(spans)-1].To, cell)
	}
	var left []files
	for _, f := range s.open {
		for _, rest := range there.Missing(f.Span) {
			left = append(left, files{rest, f.cell})
		}
	}
	s.open = left
	return s
}

// giveUp ends what is missing below an offset.
func (s state) giveUp(below int64) state {
	s.reserved.To = max(s.reserved.To, below)
	return s.written(record.NewSpanSet(record.Span{From: s.reserved.From, To: below}))
}

// expire notes that the sink deletes its files below an offset.
func (s state) expire(below int64) state {
	if len(s.open) > 0 {
		below = min(below, s.open[0].From)
	}
	s.reserved.From = max(s.reserved.From, min(below, s.reserved.To))
	return s
}

// written notes that files are there, or have no rows.
func (s state) written(there record.SpanSet) state {
	var left []files
	for _, f := range s.open {
		left = append(left, f.without(there)...)
	}
	s.open = left
	return s
}

// covered returns the offsets whose files were written.
func (s state) covered() record.SpanSet {
	set := record.NewSpanSet(record.Span{To: s.reserved.To})
	for _, f := range s.open {
		set.Remove(f.Span)
	}
	return set
}

// missing lists the files that are not there, and those of them that any node may write.
func (s state) missing() (all, shared []record.Span) {
	for _, f := range s.open {
		for at := f.From; at < f.To; {
			file := f.at(at)
			if all = append(all, file); f.cell > 0 {
				shared = append(shared, file)
			}
			at = file.To
		}
	}
	return all, shared
}

// begun lists the missing files that a lane has reserved for itself, whether or not it has handed them over since.
// A gap that ends with the cell at offset 0 looks like such a file, and is listed too.
func (s state) begun() (spans []record.Span) {
	for _, f := range s.open {
		if f.cell == 0 || f.cell == f.To {
			spans = append(spans, f.Span)
		}
	}
	return spans
}

// String returns the state as it is stored; see docs/internals/formats/files.md.
func (s state) String() string {
	b := s.reserved.AppendText(nil)
	for _, f := range s.open {
		b = f.AppendText(append(b, ' '))
		if f.cell > 0 {
			b = strconv.AppendInt(append(b, '/'), f.cell, 10)
		}
	}
	return string(b)
}

// parse reads a state, and accepts only what String writes. A sink without a state begins at genesis.
func parse(text string, genesis int64) (s state, err error) {
	if text == "" {
		return state{reserved: record.Span{From: genesis, To: genesis}}, nil
	}
	words := strings.Split(text, " ")
	if s.reserved, err = record.ParseSpan(words[0]); err != nil {
		return s, fmt.Errorf("%w: %v", avrofile.ErrDamaged, err)
	}
	at := s.reserved.From
	for _, w := range words[1:] {
		span, size, celled := strings.Cut(w, "/")
		f := files{}
		if f.Span, err = record.ParseSpan(span); err == nil && celled {
			f.cell, err = strconv.ParseInt(size, 10, 64)
		}
		if err != nil {
			return s, fmt.Errorf("%w: invalid file range %q: %v", avrofile.ErrDamaged, w, err)
		}
		if f.From < at || f.Empty() || f.To > s.reserved.To || celled && f.cell <= 0 {
			return s, fmt.Errorf("%w: file range %q is inconsistent with the reserved range %v", avrofile.ErrDamaged, w, s.reserved)
		}
		at = f.To
		s.open = append(s.open, f)
	}
	return s, nil
}
