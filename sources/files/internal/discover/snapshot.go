package discover

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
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

// unfitVersion is the last version of a snapshot that was refused. It is remembered so that it is read only once.
type unfitVersion struct {
	name    string
	stat    folder.Stat
	refusal error
}

// admit returns why a version of the snapshot gets no part. Without a part, it leaves neither records nor a gap, and
// does not hold up the next version.
func (s *scan) admit(f *catalog.File, e folder.Entry) error {
	if s.unfit.name == e.Name && s.unfit.stat == e.Stat {
		return s.unfit.refusal
	}
	var refusal error
	err := s.read(e, func(data folder.File) (err error) {
		refusal, err = s.opt.Admit(s.ctx, f.ID, s.content(f, e, data), data)
		if err != nil {
			return err
		}
		now, err := data.Stat()
		if err == nil && now != e.Stat {
			return folder.ErrChanged
		}
		return err
	})
	if err != nil {
		if !errors.Is(err, folder.ErrChanged) { // the file is not at fault, so the scan is retried
			s.err = fmt.Errorf("examining %s: %w", e.Name, err)
		}
		return err
	}
	if refusal != nil {
		s.unfit = unfitVersion{e.Name, e.Stat, refusal}
	}
	return refusal
}
