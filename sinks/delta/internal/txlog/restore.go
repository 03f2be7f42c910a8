package txlog

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// ErrNoHistory means that the log no longer has a version, or does not show which one a RESTORE has brought back.
var ErrNoHistory = errors.New("the version is not in the log")

// RestoredState returns the version of the table that the RESTORE of s.Restored has brought back.
func (l *Log) RestoredState(ctx context.Context, s *State) (*State, error) {
	version, err := l.restoredVersion(ctx, s.Restored)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, ErrNoHistory
	} else if err != nil {
		return nil, err
	}
	return l.StateAt(ctx, version)
}

// StateAt returns an earlier version of the table. Unlike the other methods, it is safe for concurrent use.
func (l *Log) StateAt(ctx context.Context, version int64) (*State, error) {
	earlier := &Log{Store: l.Store, Since: l.Since}
	err := earlier.load(ctx, version)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrCorrupt) || err == nil && earlier.State.Version != version {
		return nil, ErrNoHistory
	}
	return earlier.State, err
}

// LastRemoval returns the latest version up to last whose entry removes a file that is wanted, or -1.
func (s Store) LastRemoval(ctx context.Context, last int64, wanted func(*Remove) bool) (int64, error) {
	found := int64(-1)
	listed, err := s.list(ctx, 0)
	if err != nil {
		return found, err
	}
	err = s.entries(ctx, listed, 0, last, func(e entry) error {
		if slices.ContainsFunc(e.actions, func(a Action) bool { return a.Remove != nil && wanted(a.Remove) }) {
			found = e.version
		}
		return nil
	})
	return found, err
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
				undo(identify(a.Add.Path, a.Add.Vector), true)
			} else if a.Remove != nil {
				undo(identify(a.Remove.Path, a.Remove.Vector), false)
			}
		}
		if len(differs) == 0 {
			return version - 1, nil
		}
	}
	return 0, ErrNoHistory
}
