package delta

import (
	"reflect"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/packed"
)

// description is what a load needs to know of a table before it commits.
type description struct {
	*definition.Definition
	written bool // twgd has committed offsets
}

// lastSeen describes the latest version of a table that was read. It is packed while the table is idle. The zero value
// is that of a table which has not been seen. It is safe for concurrent use.
type lastSeen struct {
	mu          sync.Mutex
	description *description       // nil while it is packed
	packed      *packedDescription // nil unless it is
	used        time.Time          // when get was last called
}

type packedDescription struct {
	actions packed.Value[txlog.Action] // has the protocol and the metadata
	written bool
}

// exists reports whether the table has been seen.
func (s *lastSeen) exists() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.description != nil || s.packed != nil
}

// get returns nil if the table has not been seen.
func (s *lastSeen) get() *description {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = time.Now()
	if s.packed != nil {
		a := s.packed.actions.Unpack()
		d, _ := definition.Of(a.Protocol, a.Metadata) // it has accepted them before
		s.description = &description{Definition: d, written: s.packed.written}
		s.packed = nil
	}
	return s.description
}

// see describes a state, and returns that description. It reuses the definition if that is the same, because layouts and
// conversions are cached by the identity of the columns. The caller holds the table's turn.
func (s *lastSeen) see(state *txlog.State, written bool) (_ *description, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &description{written: written}
	if old := s.description; old != nil && reflect.DeepEqual(old.Protocol, state.Protocol) && reflect.DeepEqual(old.Metadata, state.Metadata) {
		d.Definition = old.Definition
	} else {
		d.Definition, err = definition.Of(state.Protocol, state.Metadata)
	}
	if err != nil {
		return nil, err
	}
	s.description = d
	s.packed = nil
	return d, nil
}

// clear notes that the table does not exist.
func (s *lastSeen) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.description = nil
	s.packed = nil
}

// packIfIdle packs the description unless it was used within some time.
func (s *lastSeen) packIfIdle(after time.Duration, dictionary *packed.Dictionary) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.description
	if d == nil || time.Since(s.used) < after {
		return
	}
	actions, err := packed.Of(&txlog.Action{Protocol: d.Protocol, Metadata: d.Metadata}, dictionary)
	if err != nil {
		return // it stays as it is
	}
	s.packed = &packedDescription{actions: actions, written: d.written}
	s.description = nil
}
