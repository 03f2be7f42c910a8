// Package apply plans and runs all changes to the existing rows of a stream's sinks.
//
// Plans of users and of nodes, `sink rebuild` and `columns retype` are lists of steps for one executor. Each step that
// rewrites a sink, and each migration of a replica, is one pass of a rebuilder.
package apply

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcestore"
	"github.com/stream-arrow/twgd/pipeline/internal/stall"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Config is what a change must know of a stream's configuration.
type Config struct {
	Name    string // the stream's id
	Label   string // its name for people
	Sole    bool   // it stores no records
	Shared  bool   // several nodes can run it at the same time
	Strict  bool   // it has rollback: wait
	Retains bool   // raw deletes old records
	// RetainsFor is the age up to which raw keeps records, or 0 if their age does not matter.
	RetainsFor time.Duration
	Source     sources.Config
	Decode     *schema.Config
	MarksGaps  bool  // its losses of records have markers
	Window     int64 // offsets that are read together
	Sinks      []SinkConfig
	Keys       change.Keys
	Parts
}

// SinkConfig is the same for one sink.
type SinkConfig struct {
	Name, Kind       string
	Label            string // its name for people
	Place            string // its directory or bucket, if it has one
	Table            string // the name of its table, if it has no Place
	Options          sinks.Config
	Replaced         replaced.Names // see rebuild.Job
	Queue, MaxRecord int64
	ExpectRowsFor    time.Duration
}

// Parts builds the parts of a stream as a node does, so that a rewrite yields the rows of a fresh load.
type Parts interface {
	Open(context.Context) (*Reader, error)
	RawOptions(objstore.Bucket) raw.Options
	OpenTables(bucket objstore.Bucket, store *raw.Store, readOnly bool) (Tables, error)
	NewSink(ctx context.Context, bucket objstore.Bucket, sink string, deps sinks.Deps) (sinks.Sink, error)
	Values(bucket objstore.Bucket, sink string) *schema.Values
	// Ranges returns nil unless the sink writes files.
	Ranges(bucket objstore.Bucket, store *raw.Store, sink sinks.Sink, name string) sinks.FileRanges
	// Catalog returns nil unless the source stores the definitions of its tables.
	Catalog(objstore.Bucket) *tabledef.Catalog
	// Settings returns the options that decide the rows of each sink, and the Forward ones under change.WholeStream.
	Settings(Tables) map[string]change.Settings

	// Emptied reports whether an audit misses the rows of a sink that looks empty.
	Emptied(ctx context.Context, r *Reader, sink string) bool
	// CountOldRows returns the findings about a sink's missing rows that are older than raw. conclusive is false if further
	// rows may be missing in the spans that retention has counted.
	CountOldRows(ctx context.Context, r *Reader, sink string) (missing []change.Finding, conclusive bool, _ error)
	// Renames returns a blocked step for a stream or sink that was renamed without its id.
	Renames(context.Context, *Reader) ([]change.Step, error)
	// RunLanes runs the lanes of some sinks in this process, without the source, until await returns.
	RunLanes(ctx context.Context, sinks []string, o *change.Options, await func(Backlog) error) error
}

// Tables is the derived tables of a stream.
type Tables interface {
	Tap(sink string) *tables.Tap // may return nil
	// Revision returns that of a sink with these settings, or "" if their plan is not stored.
	Revision(context.Context, change.Settings) (string, error)
	Close() error
}

// Backlog reports how much of the wanted offsets some sinks lack.
type Backlog func(want map[record.Partition]record.Span) (s stall.Sample, done bool)

func (s *Config) sinkNames() (names []string) {
	for _, c := range s.Sinks {
		names = append(names, c.Name)
	}
	return names
}

// Changes returns the stored settings and findings of the stream.
func (s *Config) Changes(bucket objstore.Bucket) change.Store {
	return change.Store{Bucket: bucket, Stream: s.Name}
}

// StoredFacts returns the settings and states of the sinks, and the findings about raw.
func (s *Config) StoredFacts(ctx context.Context, bucket objstore.Bucket, derived Tables) (*change.Facts, []change.Finding, error) {
	settings := s.Settings(derived)
	states, err := s.Changes(bucket).Load(ctx, settings)
	f := &change.Facts{NoRaw: s.Sole, Forward: change.Forward{Settings: settings[change.WholeStream], Keys: s.Keys, State: states[change.WholeStream]}}
	for _, c := range s.Sinks {
		k := change.Sink{Name: c.Name, Typed: c.Options.Typed(), Settings: settings[c.Name], Keys: s.Keys.Sinks[c.Name], State: states[c.Name]}
		k.Replica = sinks.KeepsLatest(c.Options)
		k.Keeps = ability.RowRetention(c.Options)
		k.Rename = ability.OverridesOf(c.Options).Rename
		if err == nil {
			err = respell(ctx, derived.Tap(c.Name), k.Written, k.Settings[change.Query])
		}
		if err == nil {
			k.Key, err = valueKeyOf(ctx, c.Options, &k, derived.Tap(c.Name).OrPlain(bucket, s.Name, c.Name))
		}
		f.Sinks = append(f.Sinks, k)
	}
	return f, states[""].Findings, err
}

// respell gives the plan with a hash to those of some settings whose SQL differs from the tap's only in its formatting.
func respell(ctx context.Context, tap *tables.Tap, all []change.Settings, hash string) error {
	for i, settings := range all {
		same, err := tap.SameQuery(ctx, settings[change.Query])
		if err != nil {
			return err
		}
		if same {
			all[i] = settings.With(change.Query, hash)
		}
	}
	return nil
}

// Redeclare stores the declared columns in a bucket, which is an overlay for a dry run.
func (s *Config) Redeclare(ctx context.Context, bucket objstore.Bucket) ([]change.Column, error) {
	if !s.Decode.Value.Given() {
		return nil, nil
	}
	return s.Decode.Values(bucket, s.Name).Redeclare(ctx)
}

// Reader is a stream with read access to its raw store.
type Reader struct {
	Config *Config
	Bucket objstore.Bucket
	Raw    *raw.Store

	// RejectLog is shared by all that reads the reject log, so that each object is read once.
	RejectLog *rejects.Index
}

// Close closes raw and its bucket.
func (s *Reader) Close() error { return errors.Join(s.Raw.Close(), s.Bucket.Close()) }

func (s *Reader) sourceStore() sources.Store { return sourcestore.New(s.Bucket, s.Config.Name) }

// NewSink returns sink i of the stream, for reading only. The caller opens and closes it.
func (s *Reader) NewSink(ctx context.Context, i int) (sinks.Sink, error) {
	notes := sinknotes.Notes{Bucket: s.Bucket, Raw: s.Raw, Stream: s.Config.Name, Sink: s.Config.Sinks[i].Name, ReadOnly: true}
	return s.Config.NewSink(ctx, s.Bucket, notes.Sink, sinks.Deps{ReadOnly: true, Notes: notes, Noted: sinknotes.Noted(s.Raw, notes.Sink), First: sinknotes.First(s.Raw)})
}
