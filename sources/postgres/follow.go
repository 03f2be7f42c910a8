package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

const (
	// linger is how long records wait for others before they become a piece.
	linger = 20 * time.Millisecond
	// idleWait is how long a read waits if no record does.
	idleWait = 200 * time.Millisecond
	// silenceLimit ends a connection that has not answered. A busy server answers within wal_sender_timeout.
	silenceLimit = 90 * time.Second
	// A stream is behind while it receives transactions that are older than behindAfter.
	behindAfter = time.Second
)

// errReached ends the reading of a bounded stream.
var errReached = errors.New("the position is reached")

// follow reads changes from the mark on, and closes the connection. If before is not 0, it returns nil once it has sent
// exactly the commits before that position.
func (s *session) follow(ctx context.Context, conn *pgconn.PgConn, before pgoutput.LSN) (err error) {
	if s.deps.Once && s.until == 0 && before == 0 {
		if s.until, err = s.db.Position(ctx); err != nil {
			return err
		}
	}
	if err := conn.Exec(ctx, "SET application_name = "+catalog.Identifier(s.mark.client())).Close(); err != nil {
		return err
	}
	stream, err := wal.Start(ctx, conn, s.config.Slot, s.config.Publication, s.mark.LSN)
	if err != nil {
		return err
	}
	defer stream.Close()
	// The server starts at the slot's position without a word if that is later.
	if slot, err := s.db.Slot(ctx, s.config.Slot); err != nil || slot == nil || slot.Confirmed > s.mark.LSN {
		return cmp.Or(err, driver.ErrReopen)
	}
	k := newKeeper(s, stream)
	r := receiver{session: s, stream: stream, keeper: k, translator: s.translator(), before: before}
	cursors, states := s.cursors(), s.mark.Tables

	ctx, end := context.WithCancelCause(ctx)
	var helpers sync.WaitGroup
	defer func() { err = cmp.Or(err, k.finish(ctx)) }() // the session may continue only from a stored mark
	defer helpers.Wait()
	defer end(nil)
	guard.Go(ctx, &helpers, func() { end(k.report(ctx)) })
	guard.Go(ctx, &helpers, func() { end(k.advance(ctx)) })
	if !s.deps.Once && before == 0 {
		guard.Go(ctx, &helpers, func() { end(s.watch(ctx, states, cursors, &k.horizon)) })
	}
	if end(r.run(ctx)); errors.Is(context.Cause(ctx), errReached) {
		return nil
	}
	return context.Cause(ctx)
}

// catchUp reads the commits before a position.
func (s *session) catchUp(ctx context.Context, before pgoutput.LSN) error {
	conn, err := s.server.replication(ctx)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	return s.follow(ctx, conn, before)
}

func (s *session) translator() translator {
	t := translator{tables: map[uint32]*followed{}, outbox: &s.outbox, complete: s.mark.LSN,
		newEncoder: func(ctx context.Context, f *followed) (*envelope.Encoder, error) {
			ctx, cancel := context.WithTimeout(ctx, catalogWithin)
			defer cancel()
			return s.config.encoder(ctx, s.db, f.name, f.relation, f.key, s.embed)
		}}
	for _, table := range s.tables {
		state, l := s.mark.Tables[table.Name], s.logs[table.Name]
		if !state.followed(l.cursor) {
			continue
		}
		f := &followed{tableLog: l, name: table.Name, key: table.Key, copy: state.Copy}
		switch {
		case state.needsCopy(l.cursor):
			f.copy = l.cursor.Copy
		case state.Stale == "" || state.Automatic:
			f.shape = &state.Shape
		}
		t.tables[table.OID] = f
	}
	return t
}

// watch returns driver.ErrReopen once a new session would store other table states. Until then, it advances horizon.
func (s *session) watch(ctx context.Context, states map[string]tableState, cursors map[string]cursor, horizon *atomic.Uint32) error {
	ticker := time.NewTicker(time.Duration(s.config.Discover))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		// Errors are left to the listing of the logs and to raw, which report them.
		if requests, err := s.deps.Store.List(ctx, requestFolder); err == nil && len(requests) > 0 {
			return driver.ErrReopen
		}
		now, at, err := s.replan(ctx, states, cursors, horizon.Load())
		if err != nil {
			continue
		}
		if !reflect.DeepEqual(states, now) {
			return driver.ErrReopen
		}
		horizon.Store(at)
	}
}

// replan returns the states that a new session would store, and their horizon.
func (s *session) replan(ctx context.Context, states map[string]tableState, cursors map[string]cursor, since uint32) (map[string]tableState, uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	db, err := s.server.sql(ctx)
	if err != nil {
		return nil, 0, err
	}
	defer hangUp(db.Conn)
	horizon, err := db.Horizon(ctx)
	if err != nil {
		return nil, 0, err
	}
	published, err := s.config.readPublication(ctx, db)
	if err != nil {
		return nil, 0, err
	}
	witness := db.Witness(ctx, since)
	p := planner{cursors: cursors, recopy: s.config.Recopy, witness: witness}
	states = p.plan(states, published.tables)
	return states, horizon, witness.Err()
}

// receiver moves the events of a stream to the outbox.
type receiver struct {
	*session
	translator translator
	stream     *wal.Stream
	keeper     *keeper
	before     pgoutput.LSN // see follow
	behind     bool
	flushed    time.Time
	silence    time.Duration // spent waiting for the server since its last message
}

func (r *receiver) run(ctx context.Context) (err error) {
	for err == nil {
		err = cmp.Or(r.step(ctx), ctx.Err())
	}
	if seen, ok := errors.AsType[sighting](err); ok {
		r.sighted = seen
		return cmp.Or(r.flush(ctx), driver.ErrReopen)
	}
	if !isUnreadable(err) {
		return err
	}
	flushing := r.flush(ctx)
	r.stuck = r.translator.complete
	return cmp.Or(flushing, driver.Permanent(fmt.Errorf("a change cannot be read: %w; once the row is corrected, `twgd source copy %s -c FILE` copies all tables and continues after it", err, r.deps.Stream)))
}

// step handles the events that have arrived, and waits for more.
func (r *receiver) step(ctx context.Context) error {
	for {
		if r.before != 0 && r.translator.complete >= r.before {
			return cmp.Or(r.flush(ctx), errReached)
		}
		if r.before == 0 && r.deps.Once && r.translator.complete >= r.until {
			if err := r.outbox.flush(ctx, r.translator.complete, true); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}
		event, ok, err := r.stream.Next()
		if err != nil {
			return err
		} else if !ok {
			return r.await(ctx)
		}
		if err := r.handle(ctx, &event); err != nil {
			return err
		}
		if r.outbox.full() {
			return r.flush(ctx)
		}
	}
}

func (r *receiver) flush(ctx context.Context) error {
	if r.flushed = time.Now(); r.translator.complete <= r.stuck && len(r.outbox.entries) == 0 {
		return nil // any piece would clear the error from the status
	}
	return r.outbox.flush(ctx, r.translator.complete, !r.deps.Once && !r.behind && r.before == 0)
}

// await sends the records that have lingered, and reads from the server once.
func (r *receiver) await(ctx context.Context) error {
	wait := idleWait
	if time.Since(r.flushed) >= linger {
		if err := r.flush(ctx); err != nil {
			return err
		}
	} else if len(r.outbox.entries) > 0 {
		wait = linger
	}
	switch received, err := r.stream.Fill(wait); {
	case err != nil:
		return err
	case received:
		r.silence = 0
	case r.silence >= silenceLimit:
		return errors.New("the server has stopped answering")
	default:
		r.silence, r.behind = r.silence+wait, r.behind && r.translator.open
	}
	return nil
}

func (r *receiver) handle(ctx context.Context, e *wal.Event) error {
	t := &r.translator
	switch {
	case e.Data == nil:
		if !t.open {
			t.complete = max(t.complete, e.Position)
		}
		if e.Urgent {
			r.keeper.urgent.Store(true)
		}
		return nil
	case e.Cut:
		oid, ok := pgoutput.ChangedTable(e.Data)
		if !ok {
			return errUnexpected
		}
		if f := t.count(oid); f != nil {
			return fmt.Errorf("%s: %w", f.name, errTooLarge)
		}
		return nil
	}
	if err := t.message.Parse(e.Data); err != nil {
		return err
	}
	if t.message.Kind == pgoutput.Begin {
		// Commits arrive in order, so all earlier ones have been added.
		t.complete, r.behind = max(t.complete, t.message.LSN), e.Sent-t.message.Time > behindAfter.Microseconds()
	}
	return t.apply(ctx)
}
