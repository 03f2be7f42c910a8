package upsert

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// supersededAtOnce bounds the keys that Superseded looks up together.
const supersededAtOnce = 1 << 16

// Superseded returns the rows in some files of a table of deleted keys that its later rows make unnecessary. A
// compaction drops them, since a key that a query keeps filtering out would otherwise gain rows with each commit.
func (s Files) Superseded(ctx context.Context, locations []string) (Positions, error) {
	var files []int
	var rows int64
	for i, f := range s.Files {
		if slices.Contains(locations, f.Location) {
			files, rows = append(files, i), rows+f.Rows
		}
	}
	out, passes := Positions{}, uint64(rows/supersededAtOnce+1)
	for pass := range passes {
		var keys []change
		for _, i := range files {
			err := s.each(ctx, i, func(uint32) bool { return true }, func(row *stored) {
				if row.key.high%passes == pass {
					keys = append(keys, change{key: row.key, file: revisit})
				}
			})
			if err != nil {
				return nil, err
			}
		}
		slices.SortFunc(keys, byKey)
		l, err := new(scope).lookUp(ctx, Table{Deleted: s}, slices.Compact(keys), nil)
		if err != nil {
			return nil, err
		}
		l.each(func(h *history, _ []stored) {
			for _, at := range h.superseded() {
				if location := s.Files[at.file].Location; slices.Contains(locations, location) {
					out.Add(location, at.position)
				}
			}
		})
	}
	return out, nil
}

// follows reports whether a record is after another in the same partition, and has the same bytes as its key.
func follows(a, b *keyed.Version) bool {
	return logOf(a) == logOf(b) && recordKeyOf(a) == recordKeyOf(b) && a.After(b)
}

// superseded returns the entries and notes that no decision needs. A key that has moved keeps them all.
func (h *history) superseded() (out []place) {
	if len(h.entries) < 2 || slices.ContainsFunc(h.notes, func(n note) bool { return n.isMove() }) {
		return nil
	}
	var last, ofValues *keyed.Version // the latest delete, and the latest that is not a filtered record
	wasFiltered, deletes := withValues(h.notes), map[keyed.Version][]int32{}
	for i := range h.entries {
		if e := &h.entries[i]; !e.partial {
			if last, deletes[e.version] = later(last, &e.version), append(deletes[e.version], e.file); !wasFiltered[e.version] {
				ofValues = later(ofValues, &e.version)
			}
		}
	}
	if last == nil {
		return nil
	}
	cleared := func(v *keyed.Version) bool { return ofValues != nil && follows(ofValues, v) }
	for _, e := range h.entries {
		if !e.partial && (cleared(&e.version) || wasFiltered[e.version] && follows(last, &e.version)) {
			out = append(out, place{e.file, e.position})
		}
	}
	notes := slices.SortedFunc(slices.Values(h.notes), func(a, b note) int {
		return slices.Compare(b.version[keyed.VersionLog:], a.version[keyed.VersionLog:])
	})
	var kept []note // that may replace earlier ones
	for i, n := range notes {
		// Without its note, an entry in a file that stays would end the key's values.
		alone := !slices.ContainsFunc(deletes[n.version], func(file int32) bool { return file != n.at.file })
		replaced := follows(last, &n.version) && slices.ContainsFunc(kept, func(k note) bool { return k.replaces(&n) })
		// A rebuild with another query notes a record again.
		differs := func(j int) bool {
			return j >= 0 && j < len(notes) && notes[j].version == n.version && !maps.Equal(notes[j].Unchanged, n.Unchanged)
		}
		if cleared(&n.version) || alone && replaced {
			out = append(out, n.at)
		} else if (n.version == *last || follows(last, &n.version)) && !differs(i-1) && !differs(i+1) {
			kept = append(kept, n)
		}
	}
	return out
}
