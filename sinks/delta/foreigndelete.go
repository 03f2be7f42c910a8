package delta

import (
	"context"
	"fmt"
)

// recentVersions bounds the search for deletes in entries that no commit has checked, as in a table of release 0.6.0.
const recentVersions = 1000

// ForeignDelete implements lakehouse.Surveyed.
func (s *survey) ForeignDelete(ctx context.Context) (string, error) {
	version, err := s.uncheckedDelete(ctx)
	if err != nil {
		return "", err
	}
	version = max(version, s.state.Txn(deletedApp))
	if !s.written || version <= s.state.Txn(repairedApp) {
		return "", nil
	}
	return fmt.Sprint("version ", version), nil
}

// uncheckedDelete returns the latest version after checkedApp in which another engine has deleted rows, or 0. It makes
// no request if twgd's latest commit has that action, because the log has read all later entries.
func (v *view) uncheckedDelete(ctx context.Context) (int64, error) {
	if !v.exists() || !v.written { // it has no rows of twgd
		return 0, nil
	}
	oldest := min(v.state.Version-recentVersions, v.state.NotedFrom)
	first := max(v.state.Txn(checkedApp)+1, v.state.Txn(repairedApp)+1, oldest)
	return v.log.LastForeignDelete(ctx, v.state, first)
}

// checks returns the txn actions that tell inspections what the entries up to the next version say about deletes.
// An old entry that cannot be read must not stop a commit, so the search is then left to a later one.
func (v *view) checks(ctx context.Context) map[string]int64 {
	version, err := v.uncheckedDelete(ctx)
	if err != nil {
		return nil
	}
	txns := map[string]int64{checkedApp: v.state.Version + 1}
	if version > 0 {
		txns[deletedApp] = version
	}
	return txns
}
