package iceberg

import (
	"context"
	"errors"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/coverage"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
)

// commitPrefix starts the key of the property with a sink's coverage.Commit.
const commitPrefix = "twgd.commit."

func commitKey(coverageKey string) string {
	return commitPrefix + strings.TrimPrefix(coverageKey, coveragePrefix)
}

func (v *view) lastCommit(key string) coverage.Commit {
	return coverage.ParseCommit(v.meta.Properties[commitKey(key)], v.meta.UUID)
}

// errRollbackUnknown means that the table does not show whether rows were deleted or rolled back.
var errRollbackUnknown = errors.New("a rollback cannot be ruled out")

// verify returns the coverage that the property claims, unless its commit was rolled back. If that cannot
// be told, it returns errRollbackUnknown with those of the claimed offsets that have a row.
func (v *view) verify(ctx context.Context, key string, claim coverage.Coverage) (none coverage.Coverage, err error) {
	if kept, err := v.descendsFromCommit(ctx, key); kept || err != nil {
		return claim, err
	}
	scan, err := v.scan(ctx)
	if err != nil {
		return none, err
	}
	for _, w := range claim.Witnesses {
		if found, err := scan.rows.Offsets(ctx, originOf(w), offsetOf(w)); err != nil || found.Len() > 0 {
			return claim, err
		}
	}
	if v.sink.KeepsLatest() { // its rows do not show which records it has, but all may be written again
		if len(scan.data) == 0 && (len(claim.Witnesses) == 0 || v.predatesSink(key)) {
			return none, nil
		}
		return none, errRollbackUnknown
	}
	present, rows := coverage.Coverage{Spans: spans{}}, int64(0)
	for p, set := range claim.Spans {
		found, err := scan.rows.Offsets(ctx, datafile.OriginOf(p), set)
		if err != nil {
			return none, err
		}
		present.Spans[p], rows = found, rows+found.Len()
	}
	// Without witnesses the sink has added no row, so starting over restores none.
	if rows == 0 && (len(claim.Witnesses) == 0 || v.predatesSink(key)) {
		return none, nil
	}
	return present, errRollbackUnknown
}

// descendsFromCommit reports whether the metadata proves that the main branch includes the commit that set
// the coverage property.
func (v *view) descendsFromCommit(ctx context.Context, key string) (bool, error) {
	if v.meta.HiddenHistory { // its rollbacks also take back the properties
		return v.meta.Current() != nil, nil
	}
	last := v.lastCommit(key)
	if last.Hash != digest(v.meta.Properties[key]) {
		return false, nil
	}
	for s := range v.meta.History(v.meta.CurrentSnapshotID) {
		if s.ID == last.Snapshot || s.Parent != nil && *s.Parent == last.Snapshot {
			return true, nil
		}
	}
	manifests, err := v.tree.Manifests(ctx, v.meta.Current())
	return slices.ContainsFunc(manifests, func(m ice.ManifestFile) bool { return m.SnapshotID() == last.Snapshot }), err
}

// predatesSink reports whether the main branch provably includes none of the sink's commits: its history
// reaches back to before the first of them, and has no coverage.
func (v *view) predatesSink(key string) bool {
	first := v.lastCommit(key).First
	for s := range v.meta.History(v.meta.CurrentSnapshotID) {
		if s.Summary[key] != "" {
			return false
		}
		if s.SequenceNumber <= first {
			return true
		}
	}
	return v.meta.LastSequenceNumber == 0 // the properties were copied to a new table
}

func originOf(w coverage.Row) datafile.Origin {
	return datafile.Origin{Topic: w.Topic, Partition: w.Partition}
}

func offsetOf(w coverage.Row) record.SpanSet {
	return record.NewSpanSet(record.Span{From: w.Offset, To: w.Offset + 1})
}
