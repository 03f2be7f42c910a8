package filesink

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Search implements sinks.Eraser. It reads only the columns that the filter needs. Each file
// decides whether it can be searched, because `metadata` may have changed since it was written.
func (s *Sink) Search(ctx context.Context, p record.Partition, q sinks.Query) (out sinks.EraseResult, err error) {
	files, others, err := s.Files(ctx, p)
	if err != nil {
		return out, err
	}
	var wrong error
	out.Keys = map[string]bool{}
	for _, f := range files {
		if f.Span.From >= q.Below {
			break
		}
		found, unsearched, err := s.searchFile(ctx, p, f, q, out.Keys)
		n := int64(len(found))
		if err != nil {
			err = Classify("search "+f.Key, err)
		} else if q.Erase && n > 0 {
			n, err = s.eraseFrom(ctx, f, found)
		}
		if q.Erase && err == nil {
			for _, offset := range found {
				out.Offsets = record.AppendOffset(out.Offsets, offset)
			}
		}
		out.Rows += n
		out.Unsearched = out.Unsearched.Hull(unsearched)
		if err != nil && sinks.KindOf(err) != sinks.Blocked {
			return out, err
		}
		if wrong == nil {
			wrong = err
		}
	}
	for _, f := range others {
		found, unsearched, err := s.searchFile(ctx, p, f, q, out.Keys)
		switch {
		case Unreadable(err) || !unsearched.Empty():
			out.Others = append(out.Others, sinks.OthersFile{Key: f.Key, Rows: -1})
		case err != nil:
			return out, Classify("search "+f.Key, err)
		default:
			noteLeft(&out, f, found)
		}
	}
	out.Left, err = s.withoutCollisions(ctx, p, out.Left)
	return out, cmp.Or(wrong, err)
}

// withoutCollisions returns those spans of selected rows at which the sink has no other row. Elsewhere, an offset may be
// invented, and does not identify what the user has to remove.
func (s *Sink) withoutCollisions(ctx context.Context, p record.Partition, selected []record.Span) (exact []record.Span, _ error) {
	if len(selected) == 0 {
		return nil, nil
	}
	slices.SortFunc(selected, func(a, b record.Span) int { return cmp.Compare(a.From, b.From) })
	runs := record.NewSpanSet(selected...).Spans()
	counts, err := s.Count(ctx, p, runs)
	if err != nil {
		return nil, err
	}
	for i, run := range runs {
		n := 0
		for ; n < len(selected) && selected[n].From < run.To; n++ {
			counts[i] -= selected[n].Len()
		}
		if counts[i] == 0 {
			exact = append(exact, selected[:n]...)
		}
		selected = selected[n:]
	}
	return exact, nil
}

// searchFile returns the offsets of the rows that match, and the bounds of those that lack a
// column. It finds columns by name, so that it also reads files of other programs.
func (s *Sink) searchFile(ctx context.Context, p record.Partition, e Entry, q sinks.Query, seen map[string]bool) (found []int64, unsearched record.Span, err error) {
	err = s.eachGroup(ctx, e, func(g Group) error {
		rows, err := s.rowsIn(g, p, e)
		if rows = slices.DeleteFunc(rows, func(r rowAt) bool { return r.offset >= q.Below }); len(rows) == 0 {
			return err
		}
		matches, err := g.Match(q.Filter, func(row int, key []byte) {
			if _, wanted := slices.BinarySearchFunc(rows, row, func(r rowAt, row int) int { return r.index - row }); wanted && key != nil {
				seen[string(key)] = true
			}
		})
		if err != nil && !errors.Is(err, ErrNoColumn) {
			return err
		}
		for _, r := range rows {
			if err != nil {
				unsearched = unsearched.Hull(record.Span{From: r.offset, To: r.offset + 1})
			} else if matches[r.index] {
				found = append(found, r.offset)
			}
		}
		return nil
	})
	if err != nil {
		return nil, record.Span{}, err
	}
	return found, unsearched, nil
}
