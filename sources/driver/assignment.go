package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/change/refill"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/sources"
)

// assignment reads a log from the position that raw returned. Its worker's goroutine owns it;
// other goroutines use only partition, end, acks, final and halted.
type assignment struct {
	source    *source
	log       Log
	partition record.Partition
	epoch     uint64
	// token is stored as the leader epoch of each commit. Offsets are reused after a failed write, so
	// only the token shows that a commit has this assignment's records.
	token int32

	next   int64
	cursor string
	lost   refill.Range // offsets from next on that sinks already have
	// unconfirmed means that pieces are durable only once the sink of a stream without raw commits, which can take minutes.
	unconfirmed bool

	end   context.CancelCauseFunc
	acks  acks
	final atomic.Int64 // with Deps.Once, the end of the log once it is reached; otherwise -1

	halted atomic.Pointer[halt] // nil unless the last attempt met a permanent error
}

// openReader is a Reader with the end of its context.
type openReader struct {
	Reader
	cancel context.CancelFunc
}

// read delivers pieces until ctx ends, and reopens the log after each error. It returns the open
// Reader, if any, which may still acknowledge pieces.
func (a *assignment) read(ctx context.Context) *openReader {
	hold := holder{queue: &a.source.queue, partition: a.partition}
	for {
		reader, err := a.open(ctx)
		if err == nil {
			err = a.pump(ctx, reader, &hold)
		}
		if ctx.Err() != nil {
			return reader
		}
		a.halted.Store(haltAt(a.next, err))
		var pause time.Duration
		if errors.Is(err, ErrReopen) {
			// The origin may get records that no Reader sees, so the log counts as behind until the next one reaches its end.
			a.source.queue.add(a.partition, nil, max(a.next+1, a.lost.End))
		} else {
			pause = hold.set(err)
		}
		if a.unconfirmed { // the next Reader acknowledges them, with its first piece
			a.acks.abandon()
		} else if a.acks.drained(ctx) != nil { // so that Start describes everything that was delivered
			return reader
		}
		a.closeReader(reader)
		if retry.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

func (a *assignment) open(ctx context.Context) (*openReader, error) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	prefetch := &Prefetch{queue: &a.source.queue, limit: a.source.deps.Ahead}
	end := func() {
		cancel()
		prefetch.Set(0)
	}
	reader, err := a.source.origin.Open(tablecopy.WithTail(life, a.tail), a.log, Start{Cursor: a.cursor, Recent: a.recent, Prefetch: prefetch})
	if err != nil {
		end()
		return nil, err
	}
	return &openReader{reader, end}, nil
}

func (a *assignment) recent(ctx context.Context, n int64, f func(*sources.Record)) error {
	if a.source.deps.Recent == nil {
		return nil
	}
	return a.source.deps.Recent(ctx, a.partition, n, f)
}

func (a *assignment) closeReader(r *openReader) {
	if r == nil {
		return
	}
	defer r.cancel()
	if err := r.Close(); err != nil {
		a.source.deps.Log.Warn("closing a partition's reader failed", "partition", a.partition.String(), "error", err)
	}
}

// pump delivers the pieces of one Reader until it fails or ctx ends.
func (a *assignment) pump(ctx context.Context, r Reader, hold *holder) error {
	s := a.source
	for {
		if err := s.queue.awaitRoom(ctx, s.deps.Ahead); err != nil {
			return err
		}
		piece, err := a.nextPiece(ctx, r, hold)
		if err != nil {
			return err
		}
		if err := a.deliver(ctx, piece); err != nil {
			return err
		}
		hold.clear()
		a.halted.Store(nil)
		if piece.End && s.deps.Once {
			a.final.Store(a.next)
			<-ctx.Done()
		}
		if err := retry.Sleep(ctx, s.pacer.Take(len(piece.Records), time.Now())); err != nil {
			return err
		}
	}
}

func (a *assignment) nextPiece(ctx context.Context, r Reader, hold *holder) (Piece, error) {
	if a.next < a.lost.End {
		return a.refill(ctx, r, hold)
	}
	return r.Read(ctx)
}

func (a *assignment) deliver(ctx context.Context, piece Piece) error {
	if err := check(piece); err != nil {
		if piece.Done != nil {
			a.acks.refuse(ctx, piece.Done)
		}
		return Blocked(err)
	}
	batches := a.number(piece, time.Now())
	a.acks.add(a.next, piece.Done)
	end := a.next
	if !piece.End {
		end += max(piece.Pending, 1)
	} else if piece.Pending < 0 {
		end = -1
	}
	a.source.queue.add(a.partition, batches, end)
	return nil
}

func check(piece Piece) error {
	if len(piece.Cursor) > MaxCursor {
		return fmt.Errorf("the source's cursor has %d bytes; the limit is %d", len(piece.Cursor), MaxCursor)
	}
	var size int64
	for i := range piece.Records {
		size += piece.Records[i].Size()
	}
	if size > MaxPieceBytes {
		return fmt.Errorf("%d records that must be stored together take %d bytes; the limit is %d", len(piece.Records), size, MaxPieceBytes)
	}
	return nil
}

// number turns a piece into batches, and advances the position. A gap keeps the previous cursor if
// records follow: raw stores it in a commit of its own, and a crash after it must not skip them.
func (a *assignment) number(piece Piece, now time.Time) (batches []*record.Batch) {
	add := func(b *record.Batch, offsets int) {
		a.advance(b, a.next+int64(offsets))
		batches = append(batches, b)
	}
	cursor := cmp.Or(piece.Cursor, a.cursor)
	if piece.Gap != "" {
		if len(piece.Records) == 0 {
			a.cursor = cursor
		}
		add(&record.Batch{Gap: piece.Gap}, 1)
	}
	if len(piece.Records) == 0 && cursor == a.cursor {
		return batches
	}
	for i := range piece.Records {
		piece.Records[i].Offset = a.next + int64(i)
	}
	stamp(piece.Records, now)
	a.cursor = cursor
	add(&record.Batch{Records: piece.Records}, max(len(piece.Records), 1))
	return batches
}

// advance makes b the batch from the position up to next, and moves the position there.
func (a *assignment) advance(b *record.Batch, next int64) {
	b.Partition, b.Epoch, b.LeaderEpoch, b.Cursor = a.partition, a.epoch, a.token, a.cursor
	b.First, b.Next, a.next = a.next, next, next
	b.Weigh(nil)
}

// stamp sets the fields that an origin does not supply, except for the offset.
func stamp(records []record.Record, now time.Time) {
	for i := range records {
		r := &records[i]
		r.LeaderEpoch, r.ProducerID, r.ProducerEpoch = -1, -1, -1
		if r.Timestamp == 0 {
			r.Timestamp, r.TimestampType = now.UnixMilli(), record.TimestampLogAppend
		}
	}
}
