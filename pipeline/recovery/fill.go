package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// errClaims means that no window can be leased at present.
var errClaims = errors.New("windows cannot be leased")

// windowLease is how long a window stays with an agent that no longer answers. Its lease is renewed
// while the window is filled.
const windowLease = 30 * time.Second

// heldFor is how long an agent skips a window that another has leased.
const heldFor = 5 * time.Second

// windowLeasePrefix precedes the name of a window in that of its lease.
const windowLeasePrefix = "window/"

// claimName returns the name of a window's lease. For file sinks a window is a file range or a
// cell, which is the same for all agents. The windows of an ordered sink share one lease for each partition.
func (a *Agent) claimName(w window) string {
	if a.opt.Owners != nil {
		return a.partitionClaim(w.p)
	}
	grid := a.opt.Window
	if a.opt.Lane.Ranges() != nil {
		grid = 0
	}
	return w.claim(a.opt.Stream, a.opt.Lane.Name(), grid)
}

// isHeld reports whether another agent had leased the window a moment ago.
func (a *Agent) isHeld(w window) bool {
	name := a.claimName(w)
	until, known := a.held[name]
	if known && !time.Now().Before(until) {
		delete(a.held, name)
		return false
	}
	return known
}

// ErrNothing means that raw has no records in a range that should be replayed.
var ErrNothing = errors.New("raw has no records in this range")

// Force replays a range whatever the coverage says. Missing rows are written; existing rows stay.
// For a file sink it writes the files in the range that are missing. progress is called with the
// number of filled windows and of all windows.
func (a *Agent) Force(ctx context.Context, p record.Partition, s record.Span, progress func(done, all int)) error {
	head, err := a.opt.Raw.Head(ctx, p)
	if err != nil {
		return err
	}
	s = s.Intersect(record.Span{From: head.Genesis, To: head.Next})
	if s.Empty() {
		return ErrNothing
	}
	windows := Windows([]record.Span{s}, a.opt.Window)
	if a.opt.Lane.Ranges() != nil {
		if err := a.untilWritten(ctx, p, s); err != nil {
			return err
		}
		if windows, err = a.lostFiles(ctx, p, s, head.Genesis); err != nil {
			return err
		}
	}
	for i, w := range windows {
		progress(i, len(windows))
		if err := a.fillOrWait(ctx, window{p, w}); err != nil {
			return err
		}
	}
	progress(len(windows), len(windows))
	return nil
}

// untilWritten waits until the lane has written what it holds of a range now.
func (a *Agent) untilWritten(ctx context.Context, p record.Partition, s record.Span) error {
	for held := record.NewSpanSet(a.opt.Lane.Holding(p)...).Within(s); held.Len() > 0; {
		if st := a.opt.Lane.Status(); st.Reason != "" {
			return fmt.Errorf("sink %s is unavailable: %s", st.Name, st.Reason)
		}
		select {
		case <-time.After(a.opt.Every / 10):
		case <-ctx.Done():
			return ctx.Err()
		}
		still := record.SpanSet{}
		for _, h := range a.opt.Lane.Holding(p) {
			still.Union(held.Within(h))
		}
		held = still
	}
	return nil
}

// fillOrWait fills a window. If another process has leased it, it waits for that one and then fills
// the window again.
func (a *Agent) fillOrWait(ctx context.Context, w window) error {
	for {
		f := a.newFlight(ctx, true)
		f.write([]window{w})
		if f.wrote || f.err != nil {
			return f.err
		}
		select {
		case <-time.After(a.opt.Every):
		case <-ctx.Done():
			return w.failure(ctx.Err())
		}
	}
}

// LeaveOut returns which records recovery leaves out for one sink: those in the duplicate log,
// unless the sink has rejected the original and does not have it. Recovery never checks for
// duplicates itself, because the dedup set has changed since.
//
// A sink may have accepted a rejected record at a later attempt, for example after its table was
// repaired. rows asks the sink for that, but only for rejected records. If the sink does not
// answer, they count as missing. rows is nil for file sinks, to which nothing is added later.
//
// If the duplicate log is damaged, recovery uses the part that can be read. If the reject log is
// damaged, it leaves nothing out. A sink may then get a duplicate, but no content is lost. An audit
// reports the damage.
func LeaveOut(notes *raw.DuplicateLog, refused *rejects.Index, sink string, rows sinks.Rows, log *slog.Logger) lane.Duplicates {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return func(ctx context.Context, p record.Partition, s record.Span) (func(int64, record.ID) bool, error) {
		named, err := notes.Within(ctx, p, s)
		if err = tolerate(err, log, p, s); err != nil || len(named) == 0 {
			return nil, err
		}
		if err := refused.Load(ctx); errors.Is(err, avrofile.ErrDamaged) {
			return nil, tolerate(err, log, p, s)
		} else if err != nil {
			return nil, err
		}
		originals := map[[8]byte]bool{}
		for i := range named {
			originals[named[i].Original] = true
		}
		found, err := refused.Tails(ctx, originals)
		if err != nil {
			return nil, tolerate(err, log, p, s)
		}
		return leaves(named, lacking(ctx, named, func(tail [8]byte) (rejects.Rejected, bool) { return found.Rejected(sink, tail) }, rows, log)), nil
	}
}

// tolerate logs damage and returns nil; it returns other errors.
func tolerate(err error, log *slog.Logger, p record.Partition, s record.Span) error {
	if !errors.Is(err, avrofile.ErrDamaged) {
		return err
	}
	log.Warn("the duplicate log or the reject log is corrupt, so duplicates may be written", "partition", p.String(), "span", s.String(), "error", err)
	return nil
}

// lacking returns a function that reports whether the sink has rejected an original and does not
// have it.
func lacking(ctx context.Context, named []raw.Duplicate, rejected func(tail [8]byte) (rejects.Rejected, bool), rows sinks.Rows, log *slog.Logger) func(tail [8]byte) bool {
	lacks, places := map[[8]byte]bool{}, map[record.Partition]map[int64][8]byte{}
	for i := range named {
		tail := named[i].Original
		at, ok := rejected(tail)
		if !ok || lacks[tail] {
			continue
		}
		lacks[tail] = true
		if rows == nil || at == (rejects.Rejected{}) {
			continue
		}
		if places[at.Partition] == nil {
			places[at.Partition] = map[int64][8]byte{}
		}
		places[at.Partition][at.Offset] = tail
	}
	for p, tails := range places {
		var at record.SpanSet
		for offset := range tails {
			at.Add(record.Span{From: offset, To: offset + 1})
		}
		found, err := rows.Present(ctx, p, at)
		for _, s := range found.Spans() {
			for offset := s.From; offset < s.To; offset++ {
				delete(lacks, tails[offset])
			}
		}
		if err != nil {
			log.Warn("cannot check the sink for previously rejected records, so their duplicates are written", "partition", p.String(), "error", err)
		}
	}
	return func(tail [8]byte) bool { return lacks[tail] }
}

// leaves returns a function that reports whether to leave out a record. named is sorted by offset.
func leaves(named []raw.Duplicate, missing func(tail [8]byte) bool) func(int64, record.ID) bool {
	return func(offset int64, id record.ID) bool {
		i, found := slices.BinarySearchFunc(named, offset, func(d raw.Duplicate, o int64) int {
			return cmp.Compare(d.Offset, o)
		})
		return found && named[i].ID == id && !missing(named[i].Original)
	}
}
