package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// catalogWithin bounds one inspection of the catalog.
const catalogWithin = 2 * time.Minute

// origin implements driver.Origin. A session starts once every listed table has a new reader, and ends for
// all of them when one is closed or the list changes.
type origin struct {
	config  *Config
	deps    sources.Deps
	server  server
	running sync.WaitGroup
	copying atomic.Bool

	// Only the current session uses these.
	schemas  map[string]sources.Header
	until    pgoutput.LSN // with Deps.Once, where the pass ends; 0 until it is known
	stuck    pgoutput.LSN // where the last session met a change that cannot be read
	sighted  sighting     // what has ended the last session, until a mark accounts for it
	hopeless error        // of a copy that would fail again after repeating its rows

	mu      sync.Mutex
	listed  []string
	waiting map[string]*reader
	end     context.CancelCauseFunc // of the current session; nil if there is none
}

func newOrigin(c *Config, deps sources.Deps) (*origin, error) {
	if deps.Log == nil {
		deps.Log = slog.New(slog.DiscardHandler)
	}
	server, err := c.server()
	return &origin{config: c, deps: deps, server: server, schemas: map[string]sources.Header{}, waiting: map[string]*reader{}}, err
}

// Pinned implements driver.Pinner: an interrupted copy starts again.
func (o *origin) Pinned() bool { return o.copying.Load() }

func (o *origin) Logs(ctx context.Context) (logs []driver.Log, err error) {
	names, err := o.list(ctx)
	if err != nil {
		return nil, classify(err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range o.listed {
		if !slices.Contains(names, name) {
			o.deps.Log.Warn("a table is no longer published, and is no longer read", "table", name)
		}
	}
	if o.end != nil && !slices.Equal(names, o.listed) {
		o.end(driver.ErrReopen)
	}
	o.listed = names
	o.startIfReady()
	for _, name := range names {
		logs = append(logs, driver.Log{Topic: name})
	}
	return logs, nil
}

// list returns the names of the tables. It also measures the slot, which must continue while no session can start.
func (o *origin) list(ctx context.Context) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	db, err := o.server.sql(ctx)
	if err != nil {
		return nil, err
	}
	defer hangUp(db.Conn)
	slot, err := db.Slot(ctx, o.config.Slot)
	if err != nil {
		return nil, err
	}
	var retained int64
	if slot != nil {
		retained = slot.Retained
	}
	o.deps.Measure(sources.GaugeRetainedBytes, float64(retained))
	if len(o.config.Tables) > 0 {
		return o.config.Tables, nil
	}
	tables, err := db.Tables(ctx, o.config.Publication)
	if err == nil && len(tables) == 0 {
		err = driver.Permanent(o.config.nothingPublished())
	}
	for _, t := range tables {
		names = append(names, t.Name)
	}
	return names, err
}

func (o *origin) Open(ctx context.Context, log driver.Log, start driver.Start) (driver.Reader, error) {
	at, err := parseCursor(start.Cursor)
	if err != nil {
		return nil, driver.Permanent(err)
	}
	r := &reader{origin: o, ctx: ctx, table: log.Topic, start: at, pieces: make(chan driver.Piece), over: make(chan struct{})}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting[r.table] = r
	o.startIfReady()
	return r, nil
}

// startIfReady starts a session if it can. The lock is held.
func (o *origin) startIfReady() {
	if o.end != nil || len(o.listed) == 0 || slices.ContainsFunc(o.listed, func(name string) bool { return o.waiting[name] == nil }) {
		return
	}
	ctx, end := context.WithCancelCause(context.WithoutCancel(o.waiting[o.listed[0]].ctx))
	var readers []*reader
	for _, name := range o.listed {
		o.waiting[name].end, readers = end, append(readers, o.waiting[name])
		delete(o.waiting, name)
	}
	o.end = end
	guard.Go(ctx, &o.running, func() {
		err := errors.New("internal error")
		defer func() { o.finish(readers, err) }()
		if err = classify(newSession(o, readers).run(ctx)); ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	})
}

// finish passes the error of a session to its readers.
func (o *origin) finish(readers []*reader, err error) {
	for _, r := range readers {
		r.err = err
		close(r.over)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.end(nil)
	o.end = nil
	o.startIfReady()
}

func (o *origin) Close() error {
	o.running.Wait()
	return nil
}

// embed stores each schema once.
func (o *origin) embed(ctx context.Context, schema string) (h sources.Header, err error) {
	h, stored := o.schemas[schema]
	if !stored {
		if h, err = o.deps.Schema(ctx, schema); err == nil {
			o.schemas[schema] = h
		}
	}
	return h, err
}

// lost returns the error for a stream that cannot continue where raw ends.
func (o *origin) lost(cause string) error { return positionLost(o.deps.Stream, cause) }

func positionLost(stream, cause string) error {
	return driver.Permanent(fmt.Errorf("%s, so changes may be missing; `twgd source copy %s -c FILE` records a gap and copies all tables again", cause, stream))
}

// reader implements driver.Reader with the pieces that a session sends it.
type reader struct {
	origin *origin
	ctx    context.Context
	table  string
	start  cursor
	pieces chan driver.Piece
	end    context.CancelCauseFunc // of its session; guarded by origin.mu
	over   chan struct{}           // closed when the session has ended with err
	err    error
}

func (r *reader) Read(ctx context.Context) (driver.Piece, error) {
	select {
	case piece := <-r.pieces:
		return piece, nil
	case <-r.over:
		return driver.Piece{}, r.err
	case <-ctx.Done():
		return driver.Piece{}, ctx.Err()
	}
}

func (r *reader) Close() error {
	r.origin.mu.Lock()
	defer r.origin.mu.Unlock()
	if r.end != nil {
		r.end(driver.ErrReopen)
	} else {
		delete(r.origin.waiting, r.table)
	}
	return nil
}
