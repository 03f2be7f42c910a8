package postgres

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

const (
	statusEvery = 500 * time.Millisecond
	markEvery   = 10 * time.Second
	// While the tables are idle, the mark is stored idleFactor times less often, or after idleBytes of other WAL.
	idleFactor = 6
	idleBytes  = 16 << 20
	// finishWithin bounds the last mark of a session.
	finishWithin = 3 * time.Second
)

// keeper advances the mark to what raw has, and the slot to the mark.
type keeper struct {
	*session
	stream  *wal.Stream
	marked  atomic.Uint64 // the position of the last stored mark
	horizon atomic.Uint32 // for the next mark
	urgent  atomic.Bool   // the server waits for it to advance
}

func newKeeper(s *session, stream *wal.Stream) *keeper {
	k := &keeper{session: s, stream: stream}
	k.marked.Store(uint64(s.mark.LSN))
	k.horizon.Store(s.mark.Horizon)
	return k
}

func (k *keeper) confirmed() pgoutput.LSN { return pgoutput.LSN(k.marked.Load()) }

// report sends status updates, which keep the connection open while raw is slow or unavailable.
func (k *keeper) report(ctx context.Context) error {
	ticker := time.NewTicker(statusEvery)
	defer ticker.Stop()
	for {
		if k.stream.Status(k.confirmed()) != nil {
			<-ctx.Done() // reading fails too, and may have the server's reason
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

// advance stores marks until ctx ends or another node stores one.
func (k *keeper) advance(ctx context.Context) error {
	every := min(markEvery, time.Duration(k.config.Discover))
	ticker := time.NewTicker(min(every, time.Second))
	defer ticker.Stop()
	last, lastPieces, failing := time.Now(), int64(0), false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		durable, pieces := k.outbox.ledger.state()
		due := every
		if pieces == lastPieces && durable < k.confirmed()+idleBytes {
			due *= idleFactor
		}
		if durable <= k.confirmed() || time.Since(last) < due && !k.urgent.Swap(false) {
			continue
		}
		err := k.store(ctx, durable)
		if errors.Is(err, driver.ErrReopen) {
			return err
		}
		if err != nil && !failing && ctx.Err() == nil {
			k.deps.Log.Warn("the replication slot cannot advance", "error", err)
		}
		last, lastPieces, failing = time.Now(), pieces, err != nil
	}
}

func (k *keeper) store(ctx context.Context, durable pgoutput.LSN) error {
	k.mark.LSN, k.mark.Horizon = durable, k.horizon.Load()
	err := k.mark.store(ctx, k.deps.Store)
	if err == nil {
		k.marked.Store(uint64(durable))
	}
	return err
}

// finish confirms what raw has at the end of a stream, so that short runs also release WAL.
func (k *keeper) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWithin)
	defer cancel()
	if durable, _ := k.outbox.ledger.state(); durable > k.confirmed() {
		_ = k.store(ctx, durable) // the previous mark stays valid
	}
	_ = k.stream.Status(k.confirmed()) // otherwise the next session skips more
}
