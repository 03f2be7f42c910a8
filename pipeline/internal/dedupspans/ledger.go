package dedupspans

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

const (
	storeEvery = 30 * time.Second // while all records are checked
	storePause = 2 * time.Second  // between writes

	// Lag is the age at which a record should be in the stored history.
	Lag = 10 * storeEvery
)

// Ledger adds the checks of one process to the history of a stream. Add is safe for concurrent use
// and never waits for the store. Run and Flush must not overlap.
type Ledger struct {
	bucket objstore.Bucket
	stream string
	urgent chan struct{}

	inherited bool     // history includes the objects of earlier processes
	replaces  []string // keys of the objects that history includes

	mu      sync.Mutex
	history History
	changes int64
	stored  int64 // changes at the last write
}

// NewLedger does no I/O.
func NewLedger(bucket objstore.Bucket, stream string) *Ledger {
	return &Ledger{bucket: bucket, stream: stream, urgent: make(chan struct{}, 1), history: History{}}
}

// Add records that a span has left the check. An empty span records where reading starts.
func (l *Ledger) Add(p record.Partition, s record.Span, checked bool) {
	e := entry{Read: s, Passed: []record.Span{s}}
	if !checked {
		e.Unchecked = e.Passed
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history.add(p.Path(), e)
	l.changes++
	if !checked || s.Empty() {
		select {
		case l.urgent <- struct{}{}:
		default:
		}
	}
}

// Run stores changes until ctx ends.
func (l *Ledger) Run(ctx context.Context, log *slog.Logger) {
	for failing := false; ; {
		select {
		case <-l.urgent:
		case <-time.After(storeEvery - storePause):
		case <-ctx.Done():
			return
		}
		err := l.Flush(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("the history of duplicate checks was not stored; retrying", "error", err)
		}
		failing = err != nil
		select {
		case <-time.After(storePause):
		case <-ctx.Done():
			return
		}
	}
}

// Flush stores the history if it has changed, and deletes the objects that the new one includes.
// Objects never change, so that is safe even if their writers are running.
func (l *Ledger) Flush(ctx context.Context) error {
	l.mu.Lock()
	unchanged := l.changes == l.stored
	l.mu.Unlock()
	if unchanged {
		return nil
	}
	if !l.inherited {
		l.inherit(ctx)
	}
	l.mu.Lock()
	changes := l.changes
	body, err := l.history.encode()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	key := folder(l.stream) + rand.Text() + ".json"
	if err := l.bucket.Replace(ctx, key, body); err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	for _, old := range l.replaces {
		_ = l.bucket.Delete(ctx, old) // the next process merges and deletes a leftover
	}
	l.replaces, l.stored = []string{key}, changes
	return nil
}

// inherit merges the stored objects, so that their number does not grow with restarts.
func (l *Ledger) inherit(ctx context.Context) {
	earlier, keys, _ := read(ctx, l.bucket, l.stream) // an unreadable object stays, and the audit reports it
	l.inherited, l.replaces = ctx.Err() == nil, keys
	l.mu.Lock()
	defer l.mu.Unlock()
	for path, p := range earlier {
		l.history.add(path, p.entry())
	}
}
