package txlog

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// ErrNoHistory means that the log does not show which version a RESTORE has brought back, or no longer has that version.
var ErrNoHistory = errors.New("the restored version is not in the log")

// RestoredState returns the version of the table that the RESTORE of s.Restored has brought back.
func (l *Log) RestoredState(ctx context.Context, s *State) (*State, error) {
	earlier := &Log{Store: l.Store, Since: l.Since}
	version, err := l.restoredVersion(ctx, s.Restored)
	if err == nil {
		err = earlier.load(ctx, version)
	}
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, errGap) || err == nil && earlier.State.Version != version {
		return nil, ErrNoHistory
	}
	return earlier.State, err
}

// restoredVersion takes the version from the entry. For a RESTORE to a time, it returns the latest earlier version
// with the same files, because the times of entries depend on the store and the writer's zone.
func (l *Log) restoredVersion(ctx context.Context, restore int64) (int64, error) {
	after, differs := map[FileID]bool{}, map[FileID]bool{} // whether a file is present after the RESTORE, and was otherwise before
	undo := func(id FileID, added bool) {
		if _, known := after[id]; !known {
			after[id] = added
		}
		if delete(differs, id); after[id] == added {
			differs[id] = true
		}
	}
	for version := restore; version > 0; version-- {
		e, err := l.entry(ctx, version)
		if err != nil {
			return 0, err
		}
		named, err := strconv.ParseInt(strings.Trim(string(infoOf(e.actions).Parameters["version"]), `"`), 10, 64)
		if version == restore && err == nil && named >= 0 && named < restore {
			return named, nil
		}
		for _, a := range e.actions {
			if a.Add != nil {
				undo(FileID{Unescape(a.Add.Path), a.Add.Vector.ID()}, true)
			} else if a.Remove != nil {
				undo(FileID{Unescape(a.Remove.Path), a.Remove.Vector.ID()}, false)
			}
		}
		if len(differs) == 0 {
			return version - 1, nil
		}
	}
	return 0, ErrNoHistory
}
