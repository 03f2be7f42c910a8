package lakehouse

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/packed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// Shared holds the tables of one sink and what they share. It is safe for concurrent use.
type Shared struct {
	Encoder *tablesink.Encoder
	Keeper  *upsert.Keeper // nil unless the sink keeps one row per key
	Upkeep  *tablesink.Upkeep
	Indexes tablesink.IndexCache
	Packing packed.Dictionary // for the metadata of idle tables
	Commits *committer.Group  // nil unless the sink belongs to a running stream
	// Times follows through what time the tables are complete. It is nil unless the sink belongs to a running stream.
	Times complete.Watcher
	// Twin returns another sink with the same options and connections. Only its Shared is closed. The sink sets it.
	Twin func() (sinks.Sink, *Shared)
	// SortBy has the items of the option sort_by. The sink sets it.
	SortBy []mapping.SortKey
	// Cataloged means that the sink commits through a catalog, which therefore has the current schema. The sink sets it.
	Cataloged bool

	deps     *sinks.Deps
	tableOf  func(topic string) Table
	streamID atomic.Pointer[record.ID]
	// copying is held while an erasure copies files. That takes much more memory than a search, so tables take turns.
	copying guard.LongLock

	mu     sync.Mutex
	tables map[string]Table
	twins  []*Shared
}

// New returns the Shared of a sink, which must close it, and its Front. format is only used in messages.
// tableOf must get its result from Shared.Table.
func New[T Table](format string, deps *sinks.Deps, o tablesink.Options, tableOf func(topic string) T) (*Shared, Front) {
	s := &Shared{Encoder: tablesink.NewEncoder(o), Upkeep: tablesink.NewUpkeep(deps, format), deps: deps, tables: map[string]Table{}}
	s.tableOf = func(topic string) Table { return tableOf(topic) }
	if o.Latest {
		s.Keeper = upsert.NewKeeper(s.Encoder, keyOptions, knownKey)
	}
	return s, Front{shared: s}
}

// IdleAfter returns how long a table must be without new rows until its sink frees or packs what it keeps for the next commit.
// The table of a deleted topic stays idle forever.
func IdleAfter(rollAge time.Duration) time.Duration { return max(time.Minute, 5*rollAge) }

func keyOptions(t tablesink.Table) *keyed.Options { return &t.(Table).Options().Latest }

func knownKey(t tablesink.Table) (key upsert.Key) {
	if d := t.(Table).LastSeen(); d != nil {
		key, _ = upsert.ParseKey(d.Key) // the commit reports the error
	}
	return key
}

// StreamID returns the id of the sink's stream, which is zero until the stream has started for the first time.
func (s *Shared) StreamID(ctx context.Context) (id record.ID, err error) {
	if known := s.streamID.Load(); known != nil {
		return *known, nil
	}
	if s.deps.StreamID == nil {
		return id, nil
	}
	if id, err = s.deps.StreamID(ctx); err != nil {
		return id, fmt.Errorf("look up the stream id: %w", err)
	}
	if id != (record.ID{}) {
		s.streamID.Store(&id)
	}
	return id, nil
}

// Table returns the table with a name. It calls connect on first use.
func (s *Shared) Table(name string, connect func() Table) Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables[name] == nil {
		s.tables[name] = connect()
	}
	return s.tables[name]
}

// Seen returns the tables that the sink has read or written, ordered by name.
func (s *Shared) Seen() (tables []Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.tables)) {
		if t := s.tables[name]; t.WasSeen() {
			tables = append(tables, t)
		}
	}
	return tables
}

// Close stops the maintenance and closes the tables.
func (s *Shared) Close() (err error) {
	s.Upkeep.Stop()
	s.Indexes.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tables {
		err = errors.Join(err, t.Close())
	}
	for _, twin := range s.twins {
		err = errors.Join(err, twin.Close())
	}
	return err
}
