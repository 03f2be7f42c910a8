package postgres

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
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
	// advanceWithin bounds moving the slot after the stream is closed, for which the server reads its log again.
	advanceWithin = 15 * time.Second
)

// keeper advances the mark to what raw has, and the slot to the mark.
type keeper struct {
	*session
	stream  *wal.Stream
	horizon atomic.Uint32 // for the next mark
	urgent  atomic.Bool   // the server waits for it to advance

	// The last status has confirmed the position reported, and has made the stream eligible as a synchronous standby or not.
	reported pgoutput.LSN
	eligible bool
}

func newKeeper(s *session, stream *wal.Stream) *keeper {
	k := &keeper{session: s, stream: stream}
	k.feedback.marked.Store(uint64(s.mark.LSN))
	k.horizon.Store(s.mark.Horizon)
	return k
}

func (k *keeper) confirmed() pgoutput.LSN { return pgoutput.LSN(k.feedback.marked.Load()) }

// report sends status updates, which keep the connection open while raw is slow or unavailable.
func (k *keeper) report(ctx context.Context) error {
	ticker := time.NewTicker(statusEvery)
	defer ticker.Stop()
	for {
		if k.status() != nil {
			<-ctx.Done() // reading fails too, and may have the server's reason
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

// status sends one status update.
func (k *keeper) status() error {
	if !k.feedback.abstains.Load() {
		k.reported, k.eligible = k.confirmed(), true
		return k.stream.Status(k.reported)
	}
	var news pgoutput.LSN
	settled := pgoutput.LSN(k.feedback.settled.Load())
	if settled > k.reported {
		news, k.reported = settled, settled
	}
	err := k.stream.Abstain(k.confirmed(), news)
	if k.eligible || news != 0 {
		k.feedback.counted.Store(true)
	}
	k.eligible = false
	return err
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
		k.feedback.marked.Store(uint64(durable))
	}
	return err
}

// finish confirms what raw has, so that short runs also release WAL, and closes the stream.
func (k *keeper) finish(ctx context.Context) {
	ctx = context.WithoutCancel(ctx)
	storing, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	if durable, _ := k.outbox.ledger.state(); durable > k.confirmed() {
		_ = k.store(storing, durable) // the previous mark stays valid
	}
	_ = k.status() // otherwise the next session skips more
	k.stream.Close()
	if !k.deps.Once || k.reported >= k.confirmed() {
		return
	}
	// A short run may never see its mark settle. An ordinary connection moves the slot without releasing a commit.
	advancing, cancel := context.WithTimeout(ctx, advanceWithin)
	defer cancel()
	err := k.config.withDB(advancing, func(db *catalog.DB) error { return db.AdvanceSlot(advancing, k.config.Slot, k.confirmed()) })
	if err != nil {
		k.deps.Log.Warn("the replication slot cannot advance", "error", err)
	}
}
