package lakehouse

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// Shared holds the tables of one sink and what they share. It is safe for concurrent use.
type Shared struct {
	Encoder *tablesink.Encoder
	Keeper  *upsert.Keeper // nil unless the sink keeps one row per key
	Upkeep  *tablesink.Upkeep
	Indexes tablesink.IndexCache

	tableOf func(topic string) Table

	mu     sync.Mutex
	tables map[string]Table
}

// New returns the Shared of a sink, which must close it, and its Front. tableOf must get its result from Shared.Table.
func New[T Table](o tablesink.Options, latest keyed.Options, upkeep *tablesink.Upkeep, tableOf func(topic string) T) (*Shared, Front) {
	s := &Shared{Encoder: tablesink.NewEncoder(o), Upkeep: upkeep, tables: map[string]Table{}}
	s.tableOf = func(topic string) Table { return tableOf(topic) }
	if o.Latest {
		s.Keeper = upsert.NewKeeper(s.Encoder, latest, knownKey)
	}
	return s, Front{shared: s}
}

func knownKey(t tablesink.Table) (key upsert.Key) {
	if d := t.(Table).LastSeen(); d != nil {
		key, _ = upsert.ParseKey(d.Key) // the commit reports the error
	}
	return key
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
		if t := s.tables[name]; t.LastSeen() != nil {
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
	return err
}
