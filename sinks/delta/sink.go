// Package delta is the sink that writes rows to Delta Lake tables in a directory or a bucket.
//
// A load becomes one log entry per table. The entry has the data files and the next offset of each source
// partition, and is created only if its name is free. Rows therefore arrive exactly once, with any number of
// writers and even if a response is lost.
//
// docs/internals/formats/delta.md describes the tables.
package delta

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Sink writes to one table, or to one per topic. It is safe for concurrent use.
type Sink struct {
	front
	shared    *lakehouse.Shared
	config    Config
	deps      sinks.Deps
	bucket    objstore.Bucket
	place     string // the bucket's location, without a query and with a trailing slash
	path      string // of a table within the bucket; empty unless it depends on the topic
	overrides *lakehouse.Overrides
	unborn    *mapping.Table // the columns of a table that does not exist
	probed    atomic.Bool

	residents residents
}

type front = lakehouse.Front

var _ lakehouse.Sink = (*Sink)(nil)

func newSink(c Config, d sinks.Deps, bucket objstore.Bucket) (*Sink, error) {
	d.Log = cmp.Or(d.Log, slog.New(slog.DiscardHandler))
	overrides, err := lakehouse.NewOverrides(c.TableOptions(), *c.latest(), definition.ParseTerm)
	if err != nil {
		return nil, err
	}
	location, path := c.split()
	place, _, _ := strings.Cut(location, "?")
	s := &Sink{config: c, deps: d, bucket: bucket, place: txlog.Unescape(strings.TrimSuffix(place, "/")) + "/", path: path,
		overrides: overrides, unborn: definition.Blank(nil).Columns}
	s.share()
	return s, nil
}

// share sets up what the sink has in common with those of other table formats.
func (s *Sink) share() {
	c := &s.config
	options := tablesink.Options{Typed: c.Typed(), Latest: c.KeepsLatest(), Alters: c.Create, Compression: c.Compression, Metadata: c.metadata(), Deps: s.deps}
	s.shared, s.front = lakehouse.New("Delta", &s.deps, options, s.tableOf)
	s.shared.Twin = s.twin
	if s.KeepsLatest() && s.perTopic() {
		s.shared.Keeper.OverrideName = s.config.RenameTopic.Apply
	}
}

// Traits implements sinks.Sink.
func (s *Sink) Traits() sinks.Traits {
	return sinks.Traits{Kind: "delta", Target: s.config.Target(""), Ordered: true, Replays: true}
}

// Open implements sinks.Sink. With a table per topic, it only checks that the store never overwrites an entry.
func (s *Sink) Open(ctx context.Context) error {
	if !s.probed.Load() {
		if err := s.bucket.Probe(ctx); err != nil {
			return classify("check "+s.place, err)
		}
		s.probed.Store(true)
	}
	if s.perTopic() {
		return nil
	}
	t := s.tableOf("")
	return lakehouse.Failure(t, "open", t.open(ctx, !s.deps.ReadOnly))
}

// Versioned implements sinks.VersionReporter.
func (s *Sink) Versioned(ctx context.Context) bool { return objstore.Versioned(ctx, s.bucket) }

// Close stops the table maintenance and closes the bucket.
func (s *Sink) Close() error { return errors.Join(s.shared.Close(), s.bucket.Close()) }

func (s *Sink) perTopic() bool { return s.path != "" }

func (s *Sink) tableOf(topic string) *table {
	path := s.path
	if s.perTopic() {
		path = strings.ReplaceAll(path, topicname.Placeholder, topicname.Folder(s.config.RenameTopic.Apply(topic)))
	}
	return s.shared.Table(path, func() lakehouse.Table {
		t := newTable(s, path, s.overrides.For(topic))
		t.parkable = s.perTopic()
		if s.KeepsLatest() {
			t.deletedKeys = newTable(s, path+deletedFolder, t.options)
			t.deletedKeys.parkable = t.parkable
			t.deletedKeys.committedAs = t.committedAs
		}
		return t
	}).(*table)
}

var blocked = tablesink.Blocked

// classify converts an error to a sinks.Error.
func classify(doing string, err error) *sinks.Error {
	out := tablesink.Classify("delta: "+doing, err, txlog.ErrCorrupt)
	if e, ok := errors.AsType[*objstore.Error](err); ok && errors.Is(e, objstore.ErrNotFound) && !strings.Contains(e.Key, txlog.Dir) && !errors.As(err, new(*sinks.Error)) {
		out.Reason += "; if the file is lost, run `twgd apply` to write its rows again"
		out.Err = tablesink.Cause{Text: out.Reason, Err: errors.Join(err, remedy.ErrApply)}
	}
	return out
}
