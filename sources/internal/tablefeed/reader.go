package tablefeed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

// gatherFor bounds the time that one piece spends on collecting small files.
const gatherFor = 500 * time.Millisecond

// reader implements driver.Reader for one shard.
type reader struct {
	origin  *origin
	life    context.Context
	shard   int
	cursor  cursor
	schemas filerows.Schemas

	rows     Rows // of the cursor's item; nil between files
	header   sources.Header
	expected int  // rows in the next piece
	ended    bool // the last piece had End
}

func (r *reader) Close() error {
	r.closeFile()
	return nil
}

func (r *reader) closeFile() {
	if r.rows != nil {
		r.rows.Close()
		r.rows = nil
	}
}

func (r *reader) Read(ctx context.Context) (driver.Piece, error) {
	for {
		s := r.origin.current()
		switch {
		case len(s.plan) > 0 && r.cursor.item < s.plan[0].start(r.shard):
			r.closeFile()
			r.cursor = cursor{plan: s.plan[0].Plan, item: s.plan[0].start(r.shard)}
			return r.piece(s.plan, nil, "raw lacks rows of files that were read earlier and are no longer listed"), nil
		case r.cursor.item < s.plan.head().end(r.shard):
			return r.gather(ctx, s.plan)
		case s.err != nil:
			return driver.Piece{}, s.err
		case s.complete && !r.ended:
			r.ended = true
			return driver.Piece{End: true}, nil
		}
		if err := s.wait(ctx); err != nil {
			return driver.Piece{}, err
		}
	}
}

// gather reads files until the piece is full. If a gap or an error follows some progress, the progress is
// returned, and the next call meets it again.
func (r *reader) gather(ctx context.Context, p plan) (driver.Piece, error) {
	b, before, start := filerows.NewBatch(filerows.PieceRows(r.origin.opt.RateLimit), r.expected), r.cursor, time.Now()
	for !b.Full() && (r.cursor == before || time.Since(start) < gatherFor) {
		s, f := p.item(r.shard, r.cursor.item)
		if s == nil {
			break
		}
		gap, err := s.Gap, error(nil)
		if f != nil {
			if err = r.readFile(ctx, s, f, b); err == nil {
				continue
			}
			r.closeFile()
			gap, err = r.resolve(f, err)
		}
		if r.cursor != before {
			break
		}
		if err != nil {
			return driver.Piece{}, err
		}
		r.cursor = cursor{plan: s.Plan, item: r.cursor.item + 1}
		return r.piece(p, nil, gap), nil
	}
	if r.expected = len(b.Records); !b.Full() {
		r.expected, b.Records = 0, slices.Clone(b.Records) // frees the reserved room
	}
	return r.piece(p, b.Records, ""), nil
}

// readFile adds rows to b until it is full or the file ends, and advances the cursor past them.
func (r *reader) readFile(ctx context.Context, s *step, f *File, b *filerows.Batch) error {
	if r.rows == nil {
		rows, err := r.origin.table.Open(r.life, &s.Change, f, r.cursor.row)
		if err != nil {
			return err
		}
		r.rows = rows
		if r.header, err = r.schemas.Header(ctx, r.origin.deps, rows.Schema()); err != nil {
			return err
		}
	}
	for row := new(filerows.Row); !b.Full(); {
		if err := r.rows.Next(row); err == io.EOF {
			r.closeFile()
			r.cursor = cursor{plan: s.Plan, item: r.cursor.item + 1}
			return nil
		} else if err != nil {
			return err
		}
		b.Add(f.Name, row, r.header)
		r.cursor.plan, r.cursor.row = s.Plan, row.Number
	}
	return nil
}

// resolve decides about a file that cannot be read. Without an error, gap says what is lost.
func (r *reader) resolve(f *File, cause error) (gap string, err error) {
	rest := f.Name
	if r.cursor.row > 0 {
		rest = fmt.Sprintf("%s after row %d", f.Name, r.cursor.row)
	}
	switch {
	case errors.Is(cause, ErrGone):
		return fmt.Sprintf("%s could not be read: %v", rest, cause), nil
	case !errors.As(cause, new(filerows.ContentError)) && !errors.Is(cause, sources.ErrSchemaRefused):
		return "", fmt.Errorf("reading %s: %w", f.Name, cause)
	case r.origin.opt.OnError == "skip":
		return fmt.Sprintf("skipped %s: %v", rest, cause), nil
	}
	return "", driver.Blocked(fmt.Errorf("cannot read %s: %w. Later files of this shard wait; fix the cause, or set on_error: skip", f.Name, cause))
}

func (r *reader) piece(p plan, records []sources.Record, gap string) driver.Piece {
	r.ended = false
	item := r.cursor.item
	return driver.Piece{Records: records, Cursor: r.cursor.String(), Gap: gap, Pending: max(p.rowsFrom(r.shard, item)-r.cursor.row, 0),
		Done: func(stored bool) {
			if stored {
				r.origin.noteStored(r.shard, item)
			}
		}}
}
