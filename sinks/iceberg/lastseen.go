package iceberg

import (
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/packed"
)

// This file keeps the latest version of a table between its transactions. That version lacks the earlier snapshots:
// each transaction loads the table anyway, and the histories of a thousand tables would take too much memory. While
// the table is only polled, as that of a deleted topic is, the version is packed.

// lastSeen is the latest version of a table that was seen. The zero value means that there is none. table.mu guards it.
type lastSeen struct {
	view   *view       // nil while the version is packed
	packed *packedView // nil unless it is
	used   time.Time   // when the table was first seen, or known was last called
}

// packedView is the version of an idle table.
type packedView struct {
	meta          packed.Value[catalog.Metadata]
	hiddenHistory bool // as in catalog.Metadata, whose JSON lacks it
	size          int  // likewise
	facts         facts
}

// facts is what the sink's warnings need to know about a table. The status reads them without unpacking its version.
type facts struct {
	name          string
	formatVersion int
	coverageSize  int
	// keepsMetadataFiles means that each commit leaves a metadata file behind, and that no property has decided so.
	keepsMetadataFiles bool
	comparison         *comparison // nil unless the sink has preferences
}

func (v *view) facts() facts {
	f := facts{name: v.Name(), formatVersion: v.meta.FormatVersion, coverageSize: v.coverageSize(), keepsMetadataFiles: keepsMetadataFiles(v.meta)}
	if v.sink.config.hasPreferences() {
		f.comparison = v.compareWithPreferences()
	}
	return f
}

// seenFacts returns the facts of the tables that the sink has seen, ordered by name.
func (s *Sink) seenFacts() (all []facts) {
	for _, t := range s.shared.Seen() {
		seen := t.(*table).peek()
		if seen.packed != nil {
			all = append(all, seen.packed.facts)
		} else if seen.view != nil {
			all = append(all, seen.view.facts())
		}
	}
	return all
}

// peek returns the latest version as it is kept.
func (t *table) peek() lastSeen {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.latest
}

// WasSeen implements lakehouse.Table.
func (t *table) WasSeen() bool {
	seen := t.peek()
	return seen.view != nil || seen.packed != nil
}

// known returns the latest version that was seen, or nil. The table is no longer idle afterwards.
func (t *table) known() *view {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.latest.packed; p != nil {
		m := p.meta.Unpack()
		m.HiddenHistory = p.hiddenHistory
		m.Size = p.size
		t.latest = lastSeen{view: t.viewOf(m)}
	}
	t.latest.used = time.Now()
	return t.latest.view
}

// see notes a version as the latest one, and returns it with its history.
func (t *table) see(m *catalog.Metadata) *view {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := t.viewOf(m)
	if t.latest.used.IsZero() {
		t.latest.used = time.Now()
	}
	t.latest.view = &view{table: t, meta: m.WithoutHistory(), columns: v.columns, tree: v.tree}
	t.latest.packed = nil
	t.latest.packIfIdle()
	return v
}

// packIdleTables packs the tables that have become idle. Their next polls would do that too, but those of many tables are
// minutes apart. It does nothing if it has run recently.
func (s *Sink) packIdleTables() {
	last, now := s.packedAt.Load(), time.Now().UnixNano()
	if time.Duration(now-last) < lakehouse.IdleAfter(s.config.RollAge())/4 || !s.packedAt.CompareAndSwap(last, now) {
		return
	}
	for _, seen := range s.shared.Seen() {
		t := seen.(*table)
		t.mu.Lock()
		t.latest.packIfIdle()
		t.mu.Unlock()
	}
}

// packIfIdle replaces the view of an idle table with its packed form. A version that cannot be packed stays as it is.
func (s *lastSeen) packIfIdle() {
	if s.view == nil || time.Since(s.used) <= lakehouse.IdleAfter(s.view.sink.config.RollAge()) {
		return
	}
	m := s.view.meta
	meta, err := packed.Of(m, &s.view.sink.shared.Packing)
	if err != nil {
		return
	}
	s.packed = &packedView{meta: meta, hiddenHistory: m.HiddenHistory, size: m.Size, facts: s.view.facts()}
	s.view = nil
}

// viewOf reuses the columns of the latest version if they are the same, because layouts and conversions are cached by
// their identity. The caller holds mu.
func (t *table) viewOf(m *catalog.Metadata) *view {
	v := &view{table: t, meta: m}
	if old := t.latest.view; old != nil && old.meta.UUID == m.UUID && old.meta.CurrentSchemaID == m.CurrentSchemaID &&
		old.meta.LastColumnID == m.LastColumnID && len(old.meta.Schemas) == len(m.Schemas) {
		v.columns, v.tree = old.columns, old.tree
		return v
	}
	v.columns = t.sink.columnsOf(m)
	offset, _ := v.columns.Column("__kafka_offset")
	v.tree = snapshots.Tree{Store: t.files, Cache: &t.sink.manifests, Bounded: offset.ID}
	if t.stage != nil {
		v.tree.Store, v.tree.Unnumbered = t.stage, true
	}
	return v
}
