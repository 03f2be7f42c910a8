package driver_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// memory is an origin whose logs all have the same records. Its cursor is the number read so far.
type memory struct {
	mu      sync.Mutex
	records []sources.Record
	logs    int
	fail    error // returned by Logs, Open and Read
	reopen  bool  // makes the next Read return driver.ErrReopen
	edit    func(*driver.Piece)
	opened  []string // cursors
	acks    []string
}

func (m *memory) with(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memory) New(*testing.T) sources.Source { return m.source(driver.Options{}, sources.Deps{}) }

func (m *memory) source(opt driver.Options, deps sources.Deps) sources.Source {
	opt.Traits, opt.ID = sources.Traits{Kind: "memory", Replayable: true}, "test"
	return driver.New(m, opt, deps)
}

func (m *memory) Append(_ *testing.T, records ...sources.Record) {
	m.with(func() { m.records = append(m.records, records...) })
}

func (m *memory) add(n int) {
	for range n {
		m.with(func() { m.records = append(m.records, sources.Record{Value: []byte(strconv.Itoa(len(m.records)))}) })
	}
}

func (m *memory) Logs(context.Context) (logs []driver.Log, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range max(m.logs, 1) {
		logs = append(logs, driver.Log{Topic: "t", Number: int32(i)})
	}
	return logs, m.fail
}

func (m *memory) Open(_ context.Context, _ driver.Log, start driver.Start) (driver.Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.fail != nil {
		return nil, m.fail
	}
	m.opened = append(m.opened, start.Cursor)
	at, _ := strconv.Atoi(start.Cursor)
	return &memoryReader{memory: m, at: at}, nil
}

func (m *memory) Close() error { return nil }

type memoryReader struct {
	*memory
	at    int
	ended bool
}

var errOutage = errors.New("connection refused")

func (r *memoryReader) Read(ctx context.Context) (driver.Piece, error) {
	for {
		if piece, ok, err := r.poll(); ok || err != nil {
			return piece, err
		}
		select {
		case <-ctx.Done():
			return driver.Piece{}, ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// poll returns up to five records.
func (r *memoryReader) poll() (piece driver.Piece, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reopen {
		r.reopen = false
		return piece, false, driver.ErrReopen
	}
	if r.fail != nil || r.ended && r.at == len(r.records) {
		return piece, false, r.fail
	}
	to := min(r.at+5, len(r.records))
	piece = driver.Piece{Records: append([]sources.Record(nil), r.records[r.at:to]...), End: to == len(r.records), Pending: int64(len(r.records) - to)}
	if to > r.at {
		piece.Cursor = strconv.Itoa(to)
		piece.Done = func(stored bool) {
			r.with(func() { r.acks = append(r.acks, strconv.Itoa(to)+" "+strconv.FormatBool(stored)) })
		}
	}
	if r.edit != nil {
		r.edit(&piece)
	}
	r.at, r.ended = to, piece.End
	return piece, true, nil
}
