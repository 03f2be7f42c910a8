package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/process/readmem"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

const (
	// gatherFor bounds the time that one piece spends on collecting small files.
	gatherFor = 500 * time.Millisecond
	// reportMissingAfter is how long a reader waits quietly to learn what became of a file.
	reportMissingAfter = 30 * time.Second
	// recheckStaleAfter is how often a reader whose lag is unknown looks for another node's announcement of a scan.
	recheckStaleAfter = time.Second
)

// reader implements driver.Reader for one shard.
type reader struct {
	origin  *origin
	life    context.Context
	shard   int
	cursor  cursor
	open    *openPart // nil between parts
	ahead   readAhead
	schemas filerows.Schemas
	ended   bool      // the last piece had End
	stale   bool      // it also said that the lag is unknown
	tried   optionsID // for the cursors of the pieces
	reparse *reparse  // precedes all other reading; usually nil

	expected    int   // rows in the next piece
	bytes, rows int64 // read so far, to estimate the backlog
}

func (r *reader) Close() error {
	r.closePart()
	r.ahead.Close()
	r.reparse.closeFile()
	return nil
}

func (r *reader) closePart() {
	if r.open != nil {
		r.open.close()
		r.open = nil
	}
}

func (r *reader) view() catalog.View { return r.origin.catalog.View(r.shard, r.cursor.part) }

func (r *reader) Read(ctx context.Context) (driver.Piece, error) {
	if r.reparse != nil {
		return r.readAgain(ctx)
	}
	for start := time.Now(); ; {
		status := r.origin.current()
		fresh := time.Until(r.origin.freshUntil(status))
		stale, v := fresh <= 0 && !r.origin.deps.Once, r.view()
		switch {
		case r.cursor.part < v.Floor:
			r.closePart()
			r.cursor = cursor{catalog: v.Catalog, part: v.Floor}
			return r.piece(nil, "raw lacks records of files that were read earlier and are no longer tracked"), nil
		case len(v.Parts) > 0 && r.ended: // the lag must show the parts while they are being fetched
			r.ended = false
			return driver.Piece{Pending: r.pending()}, nil
		case len(v.Parts) > 0:
			piece, err := r.gather(ctx, v)
			if !errors.Is(err, folder.ErrChanged) {
				return piece, err
			}
			if status.err != nil {
				return piece, status.err
			}
			if time.Since(start) > reportMissingAfter+2*(r.origin.opt.Settle+r.origin.poll) {
				return piece, err
			}
		case r.origin.problem(status, r.shard) != nil:
			return driver.Piece{}, r.origin.problem(status, r.shard)
		case (!r.ended || r.stale != stale) && !status.completed.IsZero():
			return r.end(stale), nil
		}
		var recheck <-chan time.Time // only the end of the shard depends on the time
		switch {
		case r.ended && stale:
			recheck = time.After(recheckStaleAfter)
		case r.ended && fresh > 0:
			recheck = time.After(fresh)
		}
		select {
		case <-status.changed:
		case <-recheck:
		case <-ctx.Done():
			return driver.Piece{}, ctx.Err()
		}
		if len(v.Parts) == 0 {
			start = time.Now()
		}
	}
}

// end returns the piece that follows the last known part. stale means that no recent listing rules out further files.
func (r *reader) end(stale bool) driver.Piece {
	r.ended, r.stale = true, stale
	if stale {
		return driver.Piece{End: true, Pending: -1}
	}
	return driver.Piece{End: true}
}

// gather reads parts until the piece is full. If an error follows some progress, the progress is
// returned, and the next call meets the error again.
func (r *reader) gather(ctx context.Context, v catalog.View) (driver.Piece, error) {
	b, before, start := filerows.NewBatch(r.origin.pieceRows, r.expected), r.cursor, time.Now()
	for i, part := range v.Parts {
		if b.Full() || r.cursor != before && time.Since(start) > gatherFor {
			break
		}
		if r.bytes > 0 { // a shard that is blocked by its first file fetches no others on each retry
			r.ahead.expect(r.life, v.Parts[i:])
		}
		err := r.readPart(ctx, v.Catalog, part, b)
		if err == nil {
			continue
		}
		r.closePart()
		if r.cursor != before {
			break
		}
		gap, err := r.resolve(part, err)
		if err != nil {
			return driver.Piece{}, err
		}
		if gap != "" {
			r.origin.tally.noteSkipped(part.File, strings.TrimPrefix(gap, "skipped "))
		}
		r.cursor = cursor{catalog: v.Catalog, part: part.Number + 1}
		return r.piece(nil, gap), nil
	}
	if r.expected = 0; b.Full() {
		r.expected = len(b.Records)
	} else {
		b.Records = slices.Clone(b.Records) // frees the reserved room
	}
	return r.piece(b.Records, ""), nil
}

// readPart adds rows to b until it is full or the part ends, and advances the cursor past them.
func (r *reader) readPart(ctx context.Context, catalogID uint64, part catalog.Part, b *filerows.Batch) (err error) {
	rows, err := r.snapshotRows(ctx, part)
	if err != nil {
		return err
	}
	opening := r.open == nil
	if opening {
		if r.open, err = r.origin.openPart(r.life, &r.ahead, part, r.cursor.at); err != nil {
			return err
		}
		r.ahead.follow(r.open)
		if r.open.schema, err = r.schemas.Header(ctx, r.origin.deps, r.open.decoder.Schema()); errors.Is(err, sources.ErrSchemaRefused) {
			return contentError{err}
		} else if err != nil {
			return err
		}
	}
	had := len(b.Records)
	at, err := r.open.fill(b)
	if opening {
		if err := r.origin.sampler.label(ctx, r.open, b.Records[had:]); err != nil {
			b.Records = b.Records[:had]
			return err
		}
		if r.origin.outdated(r.open) {
			b.Truncate(had)
			r.closePart()
			return r.readPart(ctx, catalogID, part, b)
		}
	}
	if r.rows += int64(len(b.Records) - had); len(b.Records) > had {
		r.origin.tally.noteRead(part.File)
	}
	if opening {
		r.origin.unfilled.inspect(r.open, b.Records[had:])
		r.origin.warnings.inspect(r.open, r.origin.opt.Text.Key, b.Records[had:])
	}
	r.origin.warnings.relay(r.open)
	if r.beginsSnapshot(part) && (err == io.EOF || len(b.Records) > had) {
		b.Records = slices.Insert(b.Records, had, record.NewTruncate(r.open.file.Name+":0", rows))
	}
	if err == io.EOF {
		r.bytes += storedSize(part)
		r.cursor = cursor{catalog: catalogID, part: part.Number + 1}
		r.closePart()
		return nil
	}
	if len(b.Records) > had {
		r.cursor = cursor{catalog: catalogID, part: part.Number, at: at}
	}
	return err
}

// resolve decides about a part that cannot be read. Without an error the part is passed, and gap
// says what was lost.
func (r *reader) resolve(part catalog.Part, cause error) (gap string, err error) {
	o, file := r.origin, r.origin.catalog.File(part.File)
	if file == nil {
		return "", cause
	}
	rest := describeRest(file.Name, part, r.cursor)
	var bad contentError
	switch {
	case errors.Is(cause, folder.ErrChanged):
		// A file that was missing in one listing may only have been renamed during it.
		confirmed := time.Unix(file.Gone, 0).Add(2*o.opt.Settle + time.Second)
		if file.Gone != 0 && o.current().completed.After(confirmed) {
			return rest + " could not be read: the file was deleted, truncated or replaced", nil
		}
		o.suspect(file.ID)
		return "", fmt.Errorf("%s: %w", file.Name, cause)
	case errors.Is(cause, errReturned), errors.As(cause, &bad) && !errors.Is(bad.error, sources.ErrSchemaRefused) && o.wasIncomplete(r.life, part, r.cursor.at):
		return "", nil
	case o.opt.Excludes(file.Name):
		return fmt.Sprintf("skipped %s: %v", rest, cause), nil
	case bad.error != nil && o.opt.Skip:
		return fmt.Sprintf("skipped %s: %v. %s", rest, cause, o.afterSkip(part)), nil
	case bad.error != nil:
		return "", driver.Permanent(fmt.Errorf("cannot read %s: %w. Later files of this shard wait; fix, replace or delete the file, or set on_error: skip", file.Name, cause))
	case errors.As(cause, new(readmem.TooLargeError)):
		return "", driver.Permanent(fmt.Errorf("reading %s: %w", file.Name, cause))
	case folder.NeedsOperator(cause):
		return "", o.needsOperator(fmt.Errorf("cannot read %s: %w. Later files of this shard wait; grant access, or list the file in exclude", file.Name, cause))
	}
	return "", fmt.Errorf("reading %s: %w", file.Name, cause)
}

// afterSkip says how to load a part that was skipped.
func (o *origin) afterSkip(part catalog.Part) string {
	switch {
	case part.Refused:
		return "The file is read again when it or the options are corrected"
	case o.folder.Local():
		return "It is not read again; correct the cause, and save the skipped rows as a new file"
	}
	return "It is not read again; correct the cause, and upload the skipped rows as a new file"
}

func describeRest(name string, part catalog.Part, c cursor) string {
	switch line := max(c.at.Line, part.From.Line); {
	case line > 0:
		return fmt.Sprintf("%s after line %d", name, line)
	case c.at.Offset > 0:
		return fmt.Sprintf("%s after row %d", name, c.at.Offset)
	case part.After > 0:
		return fmt.Sprintf("%s after byte %d", name, part.After)
	}
	return name
}

func (r *reader) piece(records []sources.Record, gap string) driver.Piece {
	r.ended = false
	for i := 0; i < len(records) && r.tried == allParsed; i++ {
		if isUnparsed(&records[i]) {
			r.tried = r.origin.options
		}
	}
	next := r.cursor
	next.tried = r.tried
	return driver.Piece{Records: records, Cursor: next.String(), Gap: gap, Pending: r.pending(), Done: func(stored bool) {
		if stored {
			r.origin.noteStored(r.shard, next.part)
		}
	}}
}

// pending estimates the unread rows from the stored bytes per row so far.
func (r *reader) pending() int64 {
	parts, read, left := r.view().Parts, r.bytes, int64(0)
	for _, p := range parts {
		left += storedSize(p)
	}
	if r.open != nil {
		done := r.open.progress()
		read, left = read+done, left-done
	}
	if read == 0 {
		return 0
	}
	return int64(float64(left) / float64(read) * float64(r.rows))
}
