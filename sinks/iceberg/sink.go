// Package iceberg is the sink that appends rows to Apache Iceberg tables through a catalog.
//
// A load becomes one snapshot per table. The snapshot's summary holds the sink's coverage, and the
// commit succeeds only if the table's head is still the snapshot whose coverage was read. Rows
// therefore arrive exactly once, with any number of writers and even if a response is lost.
//
// An error from the catalog never proves that a commit has failed. A file that a commit has named is
// deleted only after the table's metadata proves it.
//
// With keep: latest (latest.go, deletedkeys.go), a snapshot also hides the rows that its load replaces.
//
// docs/internals/formats/iceberg.md describes the tables.
package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/client/iceberg/storage"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// topicVariable in a table's name stands for the topic.
const topicVariable = "{topic}"

// Sink writes to one table, or to one per topic. It is safe for concurrent use.
type Sink struct {
	front
	shared    *lakehouse.Shared
	config    Config
	deps      sinks.Deps
	name      catalog.Name // may contain topicVariable
	overrides *lakehouse.Overrides
	catalog   *catalog.Client
	known     catalog.Service // as far as the configuration tells
	unborn    *mapping.Table  // the columns of a table that does not exist

	preferences preferences

	buckets   *storage.Files // shared by the tables
	manifests snapshots.Cache
	packedAt  atomic.Int64 // when packIdleTables last ran, in nanoseconds since the epoch
}

type front = lakehouse.Front

var _ lakehouse.Sink = (*Sink)(nil)

func newSink(c Config, d sinks.Deps) (s *Sink, err error) {
	d.Log = cmp.Or(d.Log, slog.New(slog.DiscardHandler))
	s = &Sink{config: c, deps: d}
	if s.name, err = catalog.ParseName(c.Table); err != nil {
		return nil, fmt.Errorf("table: %w", err)
	}
	s.overrides, err = lakehouse.NewOverrides(c.TableOptions(), *c.latest(), mapping.ParseTerm)
	if err != nil {
		return nil, err
	}
	s.preferences, err = c.preferences()
	if err != nil {
		return nil, err
	}
	if s.catalog, err = catalog.New(c.Catalog); err != nil {
		return nil, err
	}
	s.known = c.Catalog.Known()
	s.buckets = storage.New(storage.Options{SpoolDir: d.SpoolDir})
	s.catalog.CreateBelow(c.Location)
	s.unborn = s.columnsOf(nil)
	s.manifests.Idle = lakehouse.IdleAfter(c.RollAge())
	s.share()
	return s, nil
}

// share sets up what the sink has in common with those of other table formats.
func (s *Sink) share() {
	c := &s.config
	options := tablesink.Options{Typed: c.Typed(), Latest: c.KeepsLatest(), Alters: c.Create, Compression: c.Compression, Metadata: c.metadata(), Deps: s.deps}
	s.shared, s.front = lakehouse.New("Iceberg", &s.deps, options, s.tableOf)
	s.shared.Twin = s.twin
	if s.KeepsLatest() && s.perTopic() {
		s.shared.Keeper.OverrideName = c.RenameTopic.Apply
	}
	s.shared.Cataloged = true
	s.shared.SortBy = s.preferences.sortBy
}

// Traits implements sinks.Sink.
func (s *Sink) Traits() sinks.Traits {
	return sinks.Traits{Kind: "iceberg", Target: s.config.Target(""), Ordered: s.KeepsLatest(), Replays: s.KeepsLatest()}
}

// Open implements sinks.Sink. With a table per topic, it only connects to the catalog.
func (s *Sink) Open(ctx context.Context) error {
	if err := s.catalog.Connect(ctx, s.nameFor(s.deps.Stream).Namespace()); err != nil {
		return classify("connect", err)
	}
	if s.perTopic() {
		return nil
	}
	t := s.tableOf("")
	return lakehouse.Failure(t, "open", t.open(ctx))
}

// Begin implements sinks.Sink.
func (s *Sink) Begin() (sinks.Writer, error) {
	if s.KeepsLatest() {
		return s.newUpserts(false), nil
	}
	return s.newLoad(), nil
}

// Coverage implements sinks.Sink.
func (s *Sink) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	t := s.tableOf(p.Topic)
	if err := s.overrides.CheckShared(t, p.Topic); err != nil {
		return record.SpanSet{}, t.Failure("open", err)
	}
	set, err := t.covered(ctx, p)
	return set, lakehouse.Failure(t, "read the coverage of", err)
}

// Close stops the table maintenance and closes all connections.
func (s *Sink) Close() error {
	defer s.catalog.Close()
	return errors.Join(s.shared.Close(), s.buckets.Close())
}

func (s *Sink) perTopic() bool { return strings.Contains(s.config.Table, topicVariable) }

// nameFor returns the name of a topic's table.
func (s *Sink) nameFor(topic string) catalog.Name {
	name := make(catalog.Name, len(s.name))
	for i, part := range s.name {
		name[i] = strings.ReplaceAll(part, topicVariable, s.known.NamePart(s.config.RenameTopic.Apply(topic)))
	}
	return name
}

func (s *Sink) tableOf(topic string) *table {
	name := s.nameFor(topic)
	identity := name.String()
	if s.known.IgnoresCase {
		identity = strings.ToLower(identity)
	}
	return s.shared.Table(identity, func() lakehouse.Table {
		t := newTable(s, name, s.overrides.For(topic))
		if s.KeepsLatest() {
			t.deletedKeys = newDeletedKeys(t)
			t.deletedKeys.owner = t.Name()
		}
		return t
	}).(*table)
}

// coverageKey returns the name under which this sink's coverage is stored.
func (s *Sink) coverageKey(ctx context.Context) (string, error) {
	id, err := s.shared.StreamID(ctx)
	return coveragePrefix + s.deps.Stream + "." + s.deps.Name + "." + id.String(), err
}

// blocked returns an error that persists until an operator acts.
func blocked(format string, args ...any) error {
	return tablesink.Blocked(format, args...)
}

// classify converts an error to a sinks.Error.
func classify(doing string, err error) *sinks.Error {
	return tablesink.Classify("iceberg: "+doing, err, catalog.ErrRefused, snapshots.ErrCorrupt)
}
