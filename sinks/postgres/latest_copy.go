package postgres

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
)

func (l *load) noteCopyEnd(row int, began int64) {
	if l.copyEnds == nil {
		l.copyEnds = map[int]int64{}
	}
	l.copyEnds[row] = began
}

// endCopies applies the load's tablecopy.End events. They follow its other records, so that a row which the copy replaces
// is never deleted, and keeps its references and the user's own columns.
func (u *upserter) endCopies(ctx context.Context, carried bool) error {
	for _, i := range u.keys.truncates {
		began, ends := u.load.copyEnds[i]
		if !ends {
			continue
		}
		early, err := u.overtakesCopy(ctx, i, began)
		if early {
			err = u.wait(ctx, i, fault{cause: "the end of a copy needs the copy's earlier records"})
		} else if err == nil {
			err = u.applyTruncate(ctx, i, u.load.changes[i].Version.At(began), carried)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// overtakesCopy reports whether row i would remove rows whose replacements are still in a backlog. Records that wait do not
// count, because they may wait for that removal.
func (u *upserter) overtakesCopy(ctx context.Context, i int, began int64) (bool, error) {
	s, p := u.load.sink, u.load.parts[u.load.rows[i].part]
	id, err := s.streamID(ctx)
	if err != nil || u.load.rewrite != nil {
		return false, err
	}
	covered, err := s.readSpans(ctx, u.session, u.table, id, s.opts.Sink, p)
	if err != nil || !covered.Overlaps(record.Span{To: began}) {
		return false, err
	}
	waited, err := s.readSpans(ctx, u.session, u.table, id, s.opts.Sink+waitingSuffix, p)
	covered.Union(waited)
	covered.Union(u.load.spans[p])
	return err == nil && !covered.Covers(record.Span{From: began, To: u.load.changes[i].Version.Offset() + 1}), err
}
