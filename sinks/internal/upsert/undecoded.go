package upsert

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// A record that is malformed or too large has no decoded key, but may have changed a value that later records leave
// unchanged. Its note is therefore under the hash of its key's bytes, which each version has.

var _ sinks.RejectNoter = (*Load)(nil)

// NoteRejects implements sinks.RejectNoter.
func (l *Load) NoteRejects(rejects []sinks.Reject) {
	for _, r := range rejects {
		if r.Record == nil || r.Record.Key == nil || len(r.Record.Key) < r.Whole.Key {
			continue
		}
		if c := l.Changes(l.PartFor(r.Partition)); !c.options.FromValue {
			c.undecoded[keyed.VersionOf(r.Partition).With(r.Record)] = true
		}
	}
}

// noteUndecoded adds the notes of the load's undecoded records to a plan, and returns their versions by record key.
func (c *Changes) noteUndecoded(p *Plan) map[key][]keyed.Version {
	out := map[key][]keyed.Version{}
	for v := range c.undecoded {
		k := recordKeyOf(&v)
		out[k], p.Deleted = append(out[k], v), append(p.Deleted, Deletion{k.hash(), v, new(note).text()})
	}
	return out
}

// recordKeys returns those of a key whose values are needed, without repeats.
func (h *history) recordKeys() (keys []key) {
	if !slices.ContainsFunc(h.changes, func(c change) bool { return c.unchanged != nil || c.file == revisit }) {
		return nil
	}
	add := func(v *keyed.Version) {
		if k := recordKeyOf(v); !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	for i := range h.changes {
		if h.changes[i].file != revisit {
			add(&h.changes[i].version)
		}
	}
	for i := range h.entries {
		if !h.entries[i].partial { // a note may have the version of another key's record
			add(&h.entries[i].version)
		}
	}
	if h.row != nil {
		add(&h.row.version)
	}
	return keys
}

// findUndecoded adds the notes of undecoded records to those of their keys. added is from noteUndecoded.
func (l *lookup) findUndecoded(ctx context.Context, deleted Files, added map[key][]keyed.Version) error {
	if len(deleted.Files)+len(added) == 0 {
		return nil
	}
	owners := map[key]key{}
	var keys []key
	l.each(func(h *history, _ []stored) {
		for _, k := range h.recordKeys() {
			owners[k], keys = h.changes[0].key, append(keys, k)
			for _, v := range added[k] {
				l.notes[owners[k]] = append(l.notes[owners[k]], note{version: v})
			}
		}
	})
	if len(keys) == 0 {
		return nil
	}
	slices.SortFunc(keys, key.compare)
	found, err := deleted.find(ctx, slices.Compact(keys))
	for _, e := range found {
		l.notes[owners[e.key]] = append(l.notes[owners[e.key]], note{version: e.version})
	}
	return err
}
