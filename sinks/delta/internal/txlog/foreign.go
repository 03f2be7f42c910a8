package txlog

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Engine identifies the commits of twgd.
const Engine = "twgd"

// isForeignDelete reports whether another engine removes rows in an entry, other than by a RESTORE or UPDATE.
func isForeignDelete(actions []Action) bool {
	info := infoOf(actions)
	return info.Engine != Engine && info.Operation != "RESTORE" && info.Operation != "UPDATE" &&
		slices.ContainsFunc(actions, func(a Action) bool { return a.Remove != nil && a.Remove.DataChange })
}

// LastForeignDelete returns the latest version from first to that of s in which another engine has deleted rows, or 0.
// It reads only the entries before s.NotedFrom, and skips those that are missing or corrupt.
func (l *Log) LastForeignDelete(ctx context.Context, s *State, first int64) (int64, error) {
	if s.ForeignDelete > 0 && s.ForeignDelete >= first {
		return s.ForeignDelete, nil
	}
	if first >= s.NotedFrom {
		return 0, nil
	}
	listed, err := l.list(ctx, first)
	if err != nil {
		return 0, err
	}
	unread := slices.DeleteFunc(listed, func(f logFile) bool { return f.Key != entryKey(f.version) || f.version >= s.NotedFrom })
	if err := l.claim(ctx, unread); err != nil {
		return 0, err
	}
	read := func(ctx context.Context, f logFile) (entry, error) {
		e, err := l.entry(ctx, f.version)
		if errors.Is(err, ErrCorrupt) || errors.Is(err, objstore.ErrNotFound) {
			return e, nil
		}
		return e, err
	}
	var found int64
	err = objstore.Ahead(ctx, readParallel, readBudget, unread, func(f logFile) int64 { return f.Size }, read, func(e entry) error {
		if isForeignDelete(e.actions) {
			found = e.version
		}
		return nil
	})
	return found, err
}
