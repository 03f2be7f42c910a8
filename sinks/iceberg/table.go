package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/client/iceberg/storage"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/deletes"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// table is the sink's connection to one table.
type table struct {
	sink   *Sink
	name   catalog.Name
	access *catalog.Access
	files  *storage.Files
	turn   chan struct{} // held during a transaction, so that the sink does not conflict with itself

	options     *lakehouse.TableOptions
	committedAs string // the name under which its committer is chosen; deleted keys have that of their table

	stage *stage // nil unless this is a replacement

	deleteFiles deletes.Cache

	// With keep: latest:
	index       *upsert.Index
	deletedKeys *table // nil if this table is one
	ofKeys      bool   // it is, so it has no coverage and no hidden rows
	owner       string // then the name of the table with the rows

	expiryRefused, deletionRefused refusal

	specCheck sync.Once // compares the table's partitioning with partition_by

	mu      sync.Mutex
	latest  lastSeen
	commits int64 // that were sent
	sweep   *sweep
	upkeep  tableUpkeep

	unsettled []unsettled
}

func newTable(s *Sink, name catalog.Name, options *lakehouse.TableOptions) *table {
	t := &table{sink: s, name: name, options: options, turn: make(chan struct{}, 1), access: catalog.NewAccess(s.catalog, name)}
	t.committedAs = name.String()
	t.files = storage.New(storage.Options{Properties: t.access.StorageProperties, Expired: t.access.Expired, Settings: s.config.Catalog.Storage, SpoolDir: s.deps.SpoolDir,
		Shared: s.buckets})
	if s.KeepsLatest() {
		t.index = upsert.NewIndex(s.deps.SpoolDir, s.config.Target("")+" "+name.String())
	}
	return t
}

// Close implements lakehouse.Table.
func (t *table) Close() (err error) {
	for ; t != nil; t = t.deletedKeys {
		if t.index != nil {
			t.index.Close()
		}
		err = errors.Join(err, t.files.Close())
	}
	return err
}

// view is one version of a table.
type view struct {
	*table
	meta    *catalog.Metadata
	columns *mapping.Table
	tree    snapshots.Tree
}

// Options implements lakehouse.Table.
func (t *table) Options() *lakehouse.TableOptions { return t.options }

// Name implements lakehouse.Table.
func (t *table) Name() string { return t.name.String() }

// Owner implements lakehouse.Table.
func (t *table) Owner() string { return cmp.Or(t.owner, t.Name()) }

// Failure implements tablesink.Table.
func (t *table) Failure(doing string, err error) *sinks.Error {
	return classify(doing+" table "+t.name.String(), err)
}

// Columns returns the latest columns that were seen, which are none if the table does not exist.
func (t *table) Columns() *mapping.Table {
	if v := t.known(); v != nil {
		return v.columns
	}
	return t.sink.unborn
}

// Partitioning implements tablesink.Table.
func (t *table) Partitioning() []mapping.Term {
	v := t.known()
	if v == nil || v.awaitsPartitioning() {
		return t.options.Terms
	}
	spec, _ := v.meta.Spec(v.meta.DefaultSpecID)
	return v.columns.Terms(spec)
}

// LastSeen implements lakehouse.Table.
func (t *table) LastSeen() *lakehouse.Description {
	if v := t.known(); v != nil {
		return v.description()
	}
	return nil
}

func (v *view) description() *lakehouse.Description {
	return &lakehouse.Description{Columns: v.columns, Written: len(v.writers()) > 0, Key: v.meta.Properties[keyProperty]}
}

// load returns the current version, or catalog.ErrNotFound.
func (t *table) load(ctx context.Context) (*view, error) {
	if t.stage == nil {
		return t.loaded(t.sink.catalog.Load(ctx, t.name))
	}
	m, err := t.stage.load(ctx)
	if err != nil {
		return nil, err
	}
	return t.see(m), nil
}

// unusualInName matches the characters that some catalogs refuse in a name.
var unusualInName = regexp.MustCompile(`[^\pL\pN_.-]`)

func (t *table) loaded(response *catalog.Table, err error) (*view, error) {
	if errors.Is(err, catalog.ErrRefused) && t.sink.perTopic() && unusualInName.MatchString(strings.Join(t.name, ".")) {
		err = fmt.Errorf("%w; if the catalog does not accept this name, set rename_topic: [{match: '%s', replace: _}]", err, unusualInName)
	}
	if err != nil {
		return nil, err
	}
	if err := snapshots.CheckWritable(response.Metadata); err != nil {
		return nil, blocked("%v", err)
	}
	credentials := *response
	credentials.Metadata = nil
	t.access.Keep(&credentials)
	return t.see(response.Metadata), nil
}

// maxSteps bounds the commits of one transaction, including those that lose to other writers.
const maxSteps = 30

// transact calls next with the current version of the table and commits the change that it returns, until
// it returns none. next must decide from the version alone whether its earlier changes were applied.
func (t *table) transact(ctx context.Context, load func(context.Context) (*view, error), next func(*view) (*catalog.Change, error)) (err error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	v, err := load(ctx)
	conflicts := 0
	defer func() { err = lakehouse.AfterConflicts(ctx, conflicts, err) }()
	last := errors.New("the catalog accepts changes without applying them")
	for step := 0; err == nil; step++ {
		v.reportIfCheap(ctx)
		var change *catalog.Change
		if change, err = next(v); err != nil {
			return err
		}
		if change == nil {
			v.settle(ctx)
			return nil
		}
		if step == maxSteps {
			return fmt.Errorf("no progress after %d commits: %w", maxSteps, last)
		}
		base := v
		if v, err = t.commit(ctx, change); errors.Is(err, catalog.ErrConflict) || errors.Is(err, catalog.ErrRefused) && base.upgraded(ctx) {
			last = err
			conflicts++
			t.sink.shared.Commits.NoteConflict()
			select {
			case <-time.After(rand.N(20 * time.Millisecond << min(step, 5))):
			case <-ctx.Done():
			}
			v, err = load(ctx)
		}
	}
	return err
}

// upgraded reports whether the table now has a newer format version. A commit cannot require the version, so the
// catalog refuses a snapshot in the older one instead of reporting a conflict.
func (v *view) upgraded(ctx context.Context) bool {
	now, err := v.load(ctx)
	return err == nil && now.meta.FormatVersion > v.meta.FormatVersion
}

func (t *table) commit(ctx context.Context, change *catalog.Change) (_ *view, err error) {
	var m *catalog.Metadata
	if t.stage != nil {
		m = change.Result()
		err = t.stage.store(ctx, m)
	} else {
		m, err = t.sink.catalog.Commit(ctx, t.name, change)
	}
	t.mu.Lock()
	t.commits++
	t.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if m.Undeleted != nil {
		t.warn("cannot delete an old metadata file of the Iceberg table", m.Undeleted)
	}
	return t.see(m), nil
}

// setProperties sets table properties, and removes those whose value is empty.
func (t *table) setProperties(ctx context.Context, properties map[string]string) error {
	if len(properties) == 0 {
		return nil
	}
	return t.transact(ctx, t.load, func(v *view) (change *catalog.Change, _ error) {
		for key, value := range properties {
			if v.meta.Properties[key] == value {
				continue
			}
			if change == nil {
				change = v.meta.Change()
			}
			if value == "" {
				change.RemoveProperty(key)
			} else {
				change.SetProperty(key, value)
			}
		}
		return change, nil
	})
}
