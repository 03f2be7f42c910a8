package discover

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/sources/files/internal/folder"
)

// Snapshot returns the selected entries, and an error if there are several, since each would replace the others.
func (s Selection) Snapshot(l folder.Listing) ([]folder.Entry, error) {
	entries := slices.DeleteFunc(slices.Clone(l.Entries), func(e folder.Entry) bool {
		return !s.Matches(e) || e.Size == 0 || s.FormatOf(e.Name) == "" && !l.Single
	})
	if len(entries) > 1 {
		return entries, fmt.Errorf("a snapshot is one file, but both %s and %s are selected; remove one, or name the file in from", entries[0].Name, entries[1].Name)
	}
	return entries, nil
}

// runSnapshot is run for a file that is a snapshot. Any change makes it a new file.
func (s *scan) runSnapshot() error {
	entries, err := s.opt.Selection.Snapshot(s.listing)
	if err != nil {
		s.unreadable[entries[1].Name] = err
		return nil
	}
	rest := s.pass(entries, func(e folder.Entry) (bool, error) {
		if f := s.byName[e.Name]; f == nil || f.ID != s.nextID-1 { // a later file has replaced its rows
			return false, nil
		}
		return s.unchanged(e)
	})
	s.markGone(rest)
	s.pass(rest, s.addNew)
	s.commit()
	return s.err
}
