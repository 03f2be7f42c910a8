package snapshots

import (
	"context"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
)

// The suffixes of manifest names. A manifest outlives the snapshot that added it, so only its name can show that
// its deleted entries have the partition values of erased rows.
const (
	manifestSuffix = "-m0.avro"
	erasureSuffix  = "-m410.avro"
)

// Traces returns the manifests of a snapshot in which an Edit with Erasure has left partition values.
func (t Tree) Traces(ctx context.Context, s *catalog.Snapshot) (locations []string, err error) {
	manifests, err := t.Manifests(ctx, s)
	for _, m := range manifests {
		if strings.HasSuffix(m.FilePath(), erasureSuffix) {
			locations = append(locations, m.FilePath())
		}
	}
	return locations, err
}

// HasDeletedValues reports whether a snapshot lists a removed file with partition values or column bounds.
func (t Tree) HasDeletedValues(ctx context.Context, s *catalog.Snapshot) (found bool, err error) {
	manifests, err := t.Manifests(ctx, s)
	for _, m := range manifests {
		if m.DeletedDataFiles() == 0 || found || err != nil {
			continue
		}
		err = t.Walk(ctx, m, func(e iceberg.ManifestEntry) error {
			found = found || e.Status() == iceberg.EntryStatusDELETED && hasValues(e.DataFile())
			return nil
		})
	}
	return found, err
}

// hasValues reports whether the entry of a file shows any value of its rows.
func hasValues(f iceberg.DataFile) bool {
	return len(f.Partition())+len(f.LowerBoundValues())+len(f.UpperBoundValues()) > 0
}

// dropDeleted replaces the manifests that list removed files with copies that have only the live ones.
func (w *writer) dropDeleted(ctx context.Context, manifests []iceberg.ManifestFile) (_ []iceberg.ManifestFile, err error) {
	for i, m := range manifests {
		if m.DeletedDataFiles() == 0 {
			continue
		}
		if manifests[i], err = w.rewrite(ctx, []iceberg.ManifestFile{m}, nil); err != nil {
			return nil, err
		}
	}
	return manifests, nil
}
