package delta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// table is the sink's connection to one table.
type table struct {
	sink  *Sink
	name  string // its location, without a query
	store txlog.Store
	tag   string // in the names of the data files of a replacement
	known lastSeen
	// parkable means that the state of its log counts against the limit of the sink's residents.
	parkable bool
	// committedAs is the name under which its committer is chosen. Deleted keys have that of their table.
	committedAs string

	options *lakehouse.TableOptions

	turn     chan struct{} // held to use the fields below
	log      txlog.Log
	restored restoredOffsets
	asked    atomic.Pointer[round] // nil if there is none; its timer may clear it without the turn
	seen     *ownVersion           // of the state of log, also while that is parked; nil if it is unknown
	examined int64                 // the version at which maintenance was last started

	files    fileCache
	growth   growth
	vacuumed time.Time // used only by the maintenance

	// With keep: latest:
	index       *upsert.Index
	deletedKeys *table // nil in that table itself
}

// view is one version of a table. It is valid only while its turn is held, unless it comes from snapshot.
type view struct {
	*table
	*description // nil if the table does not exist
	state        *txlog.State
	offsets      offsets
}

func newTable(s *Sink, path string, options *lakehouse.TableOptions) *table {
	store := txlog.Store{Bucket: s.bucket, Root: path}
	t := &table{sink: s, name: strings.TrimSuffix(s.place+path, "/"), store: store, options: options, log: txlog.Log{Store: store, Since: headApp}, turn: make(chan struct{}, 1)}
	t.committedAs = t.name
	if s.KeepsLatest() {
		t.index = upsert.NewIndex(s.deps.SpoolDir, t.name)
	}
	return t
}

// Close implements lakehouse.Table.
func (t *table) Close() error {
	for ; t != nil; t = t.deletedKeys {
		if t.index != nil {
			t.index.Close()
		}
		t.log.Close()
	}
	return nil
}

// LastSeen implements lakehouse.Table.
func (t *table) LastSeen() *lakehouse.Description {
	if d := t.known.get(); d != nil {
		return &lakehouse.Description{Columns: d.Columns, Written: d.written, Key: d.Metadata.Properties[keyProperty]}
	}
	return nil
}

// WasSeen implements lakehouse.Table.
func (t *table) WasSeen() bool { return t.known.exists() }

// Columns implements tablesink.Table.
func (t *table) Columns() *mapping.Table {
	if d := t.known.get(); d != nil {
		return d.Columns
	}
	return t.sink.unborn
}

// Partitioning implements tablesink.Table.
func (t *table) Partitioning() []mapping.Term {
	d := t.known.get()
	if d == nil || d.Metadata.Properties[definition.Pending] != "" {
		return t.options.Terms
	}
	return d.Columns.Terms(d.Spec)
}

// Options implements lakehouse.Table.
func (t *table) Options() *lakehouse.TableOptions { return t.options }

// Name implements lakehouse.Table.
func (t *table) Name() string { return t.name }

// Failure implements tablesink.Table.
func (t *table) Failure(doing string, err error) *sinks.Error {
	return classify(doing+" table "+t.name, err)
}

func (v *view) exists() bool { return v.description != nil }

// inTurn calls f while nothing else in this process uses the table's log.
func (t *table) inTurn(ctx context.Context, f func() error) error {
	select {
	case t.turn <- struct{}{}:
		defer t.endTurn()
		return f()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// current reads the new log entries. The caller holds the turn.
func (t *table) current(ctx context.Context) (*view, error) {
	t.seen = nil
	if err := t.log.Update(ctx); err != nil {
		return nil, err
	}
	return t.see(ctx)
}

// see returns the version that the log has reached.
func (t *table) see(ctx context.Context) (v *view, err error) {
	v = &view{table: t, state: t.log.State}
	t.asked.Store(nil)
	t.seen = nil
	if v.state.Version < 0 {
		t.known.clear()
		v.noteSeen(ctx)
		return v, nil
	}
	if v.offsets, err = t.offsetsOf(ctx, v.state); err != nil {
		return nil, err
	}
	v.description, err = t.known.see(v.state, len(v.offsets) > 0)
	if err != nil {
		return nil, blocked("%v", err)
	}
	t.growth.noteVersion(&t.log)
	v.noteSeen(ctx)
	return v, nil
}

// read calls f with the current version.
func (t *table) read(ctx context.Context, f func(*view) error) error {
	return t.transact(ctx, func(v *view) (*change, error) { return nil, f(v) })
}

// snapshot returns the current version in a form that later commits do not change.
func (t *table) snapshot(ctx context.Context) (out *view, err error) {
	err = t.read(ctx, func(v *view) error { out = v.pinned(); return nil })
	return out, err
}

func (v *view) pinned() *view { return &view{v.table, v.description, v.state.Clone(), v.offsets} }

// change is the content of a log entry.
type change struct {
	operation  string
	definition *definition.Definition // if it changes
	domain     *txlog.Domain          // if the new definition changes one
	txns       map[string]int64
	upload     *upload // whose files are added
	rearranges bool    // the rows stay the same
	remove     []*txlog.Add
	vectors    *upload      // for this attempt only: files that are added with a new deletion vector
	heartbeat  complete.Cut // whose time is stored, instead of the one that the sink's watcher has
	withdraws  bool         // the sink's time is withdrawn

	committed bool // set by transact
}

// maxSteps bounds the commits of one transaction, including those that lose to other writers.
const maxSteps = 30

// transact calls next with the current version of the table and commits the change that it returns, until it
// returns none. If the outcome of a commit is unknown, next must decide from the version whether it was applied.
func (t *table) transact(ctx context.Context, next func(*view) (*change, error)) error {
	return t.inTurn(ctx, func() error {
		conflicts := 0
		v, err := t.current(ctx)
		for step := 0; err == nil; step++ {
			var c *change
			if c, err = next(v); c == nil || err != nil {
				break
			}
			if step == maxSteps {
				return fmt.Errorf("no progress after %d commits: %w", maxSteps, txlog.ErrConflict)
			}
			switch err = v.commit(ctx, c); {
			case err == nil:
				v, err = t.see(ctx)
			case errors.Is(err, txlog.ErrConflict):
				conflicts++
				t.sink.shared.Commits.NoteConflict()
				select {
				case <-time.After(rand.N(20 * time.Millisecond << min(step, 5))):
				case <-ctx.Done():
				}
				fallthrough
			case errors.Is(err, txlog.ErrUnsure):
				v, err = t.current(ctx)
			}
		}
		return lakehouse.AfterConflicts(ctx, conflicts, err)
	})
}

func (v *view) commit(ctx context.Context, c *change) error {
	defer c.vectors.abandon()
	actions, err := v.actions(c, v.checks(ctx), v.nextTimes(ctx, c), time.Now())
	if err != nil {
		return err
	}
	v.seen = nil
	err = v.log.Commit(ctx, actions)
	c.committed = err == nil
	for _, u := range []*upload{c.upload, c.vectors} {
		if u != nil {
			u.committed, u.named = c.committed, u.named || !errors.Is(err, txlog.ErrConflict)
		}
	}
	return err
}

// neverExpires is the end of the year 9999, in milliseconds. If a table has delta.setTransactionRetentionDuration,
// other engines drop the txn actions with an older time or without one, and the sink would write its rows again.
const neverExpires int64 = 253_402_300_799_999

// actions returns the entry of the next version.
func (v *view) actions(c *change, checks map[string]int64, parameters map[string]json.RawMessage, now time.Time) ([]txlog.Action, error) {
	info := &txlog.Info{Timestamp: now.UnixMilli(), Operation: c.operation, Parameters: parameters, Engine: txlog.Engine, ID: uuid.NewString(),
		BlindAppend: len(c.remove) == 0}
	actions, d := []txlog.Action{{Info: info}}, c.definition
	if d == nil {
		d = v.Definition
	} else if actions = append(actions, txlog.Action{Metadata: d.Metadata}); !reflect.DeepEqual(d.Protocol, v.state.Protocol) {
		actions = append(actions, txlog.Action{Protocol: d.Protocol})
	}
	if c.domain != nil {
		actions = append(actions, txlog.Action{Domain: c.domain})
	}
	info.Metrics = c.metrics(d)
	txns := v.corrections()
	maps.Copy(txns, checks)
	maps.Copy(txns, c.txns)
	for _, app := range slices.Sorted(maps.Keys(txns)) {
		actions = append(actions, txlog.Action{Txn: &txlog.Txn{App: app, Version: txns[app], Updated: new(neverExpires)}})
	}
	for _, a := range c.remove {
		actions = append(actions, txlog.Action{Remove: a.Removal(now, !c.rearranges)})
	}
	added := map[string]bool{}
	for _, a := range slices.Concat(c.vectors.adds(), c.upload.adds()) {
		if add := *a; !added[a.Path] {
			add.DataChange, added[a.Path] = !c.rearranges, true
			actions = append(actions, txlog.Action{Add: &add})
		}
	}
	return d.Complete(v.state, actions, len(c.remove) > 0 && !c.upload.keepsRowIDs())
}
