package postgres

import (
	"cmp"
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// A change that cannot be read blocks the stream. Only a later request for a copy allows the source to skip it, and raw
// then records a gap.

// skipOversized handles a change that exceeds the limit of a message.
func (r *receiver) skipOversized(ctx context.Context, start []byte) error {
	oid, ok := pgoutput.ChangedTable(start)
	if !ok {
		return errUnexpected
	}
	f := r.translator.tables[oid]
	if f != nil && f.copying != nil {
		f.copying.order.Miss()
	}
	if r.translator.count(oid) == nil {
		return nil
	}
	if f.commit >= max(r.requestedAt[f.name], r.requestedAt[allTables]) {
		return fmt.Errorf("%s: %w", f.name, errTooLarge)
	}
	if err := r.flush(ctx); err != nil { // a gap precedes the records of its piece
		return err
	}
	f.gap = "a change was skipped, because " + errTooLarge.Error()
	f.advance(oid)
	return r.flush(ctx)
}

// stopAt returns the error that ends a session at an unreadable change. The server cannot skip a single change that it
// fails to send, so after a request the next session replaces the slot.
func (r *receiver) stopAt(ctx context.Context, cause error) error {
	flushing := r.flush(ctx)
	if r.translator.complete < r.requestedAt[allTables] {
		r.abandoned = true
		return cmp.Or(flushing, driver.ErrReopen)
	}
	r.stuck = r.translator.complete
	return cmp.Or(flushing, driver.Permanent(fmt.Errorf("a change cannot be read: %w; once the row is corrected, "+
		"`twgd source copy %s -c FILE` records a gap, copies all tables and continues after it", cause, r.deps.Stream)))
}
