package filesink

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

var _ sinks.Eraser = (*Sink)(nil)

// Erase implements sinks.Eraser. It replaces each file that has one of the records by one without
// them. A file that has no rows left stays: its name keeps a late writer from creating it again.
// What is wrong with one file does not keep the others from being replaced.
func (s *Sink) Erase(ctx context.Context, p record.Partition, records []sinks.Erased) (out sinks.EraseResult, err error) {
	if _, err := s.checkFormat(ctx); err != nil { // during a conversion, it would miss the files of the other form
		return out, err
	}
	gone := make([]int64, len(records))
	for i, r := range records {
		gone[i] = r.Offset
	}
	slices.Sort(gone)
	files, others, err := s.Files(ctx, p)
	if err != nil {
		return out, err
	}
	var wrong error
	for _, f := range files {
		if i, _ := slices.BinarySearch(gone, f.Span.From); i == len(gone) || gone[i] >= f.Span.To {
			continue
		}
		n, err := s.eraseFrom(ctx, f, gone)
		out.Rows += n
		if err != nil && sinks.KindOf(err) != sinks.Blocked {
			return out, err
		}
		if wrong == nil {
			wrong = err
		}
	}
	if err := s.noteOthers(ctx, p, others, gone, &out); err != nil {
		return out, err
	}
	return out, wrong
}

// eraseFrom replaces a file by one without the offsets, which ascend, unless it has none of them.
// It returns how many rows it has removed.
func (s *Sink) eraseFrom(ctx context.Context, f Entry, gone []int64) (int64, error) {
	r, err := s.openFile(ctx, f)
	if err != nil {
		return 0, Classify("read "+f.Key, err)
	}
	offsets, err := r.offsets()
	if err != nil {
		return 0, Classify("read "+f.Key, err)
	}
	drop, n := marked(offsets, gone)
	if n == 0 {
		return 0, nil
	}
	out := parquetfile.NewSpool(s.options.Bucket)
	defer out.Discard() // an invisible rest is removed when the store is opened next
	footer := r.footer
	footer.Rows, footer.Erased = footer.Rows-n, footer.Erased+n
	if err := r.Copy(out, drop, footer); err != nil {
		return 0, Classify("copy "+f.Key, err)
	}
	if _, err := replaceFile(ctx, f.Key, out); err != nil {
		return 0, err
	}
	return n, nil
}

// marked says of each offset whether it is among those that are gone, and counts them.
func marked(offsets, gone []int64) (drop []bool, n int64) {
	drop = make([]bool, len(offsets))
	for i, o := range offsets {
		if _, drop[i] = slices.BinarySearch(gone, o); drop[i] {
			n++
		}
	}
	return drop, n
}

// noteOthers adds the files that have rows of these offsets, or may have them, to a result.
func (s *Sink) noteOthers(ctx context.Context, p record.Partition, others []Entry, gone []int64, out *sinks.EraseResult) error {
	for _, e := range others {
		offsets, err := s.readOffsets(ctx, p, e)
		switch {
		case Unreadable(err):
			out.Others = append(out.Others, sinks.OthersFile{Key: e.Key, Rows: -1})
		case err != nil:
			return Classify("read "+e.Key, err)
		default:
			noteLeft(out, e, slices.DeleteFunc(offsets, func(offset int64) bool {
				_, selected := slices.BinarySearch(gone, offset)
				return !selected
			}))
		}
	}
	return nil
}

// noteLeft adds the selected rows of another program's file to a result, if there are any.
func noteLeft(out *sinks.EraseResult, e Entry, offsets []int64) {
	if len(offsets) > 0 {
		out.Others = append(out.Others, sinks.OthersFile{Key: e.Key, Rows: int64(len(offsets))})
	}
	for _, offset := range offsets {
		out.Left = record.AppendOffset(out.Left, offset)
	}
}
