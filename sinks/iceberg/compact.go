package iceberg

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// ours reports whether twgd has written a data file.
func ours(location string) bool { return strings.HasPrefix(path.Base(location), filePrefix) }

const compactAt = tablesink.CompactAt

// compactable returns groups of files that are worth merging, each oldest first.
func compactable(data, deletes []snapshots.Entry) [][]snapshots.Entry {
	var files []tablesink.Candidate[snapshots.Entry]
	for _, e := range data {
		if e.Size < tablesink.SmallFile && ours(e.Location) && !slices.ContainsFunc(deletes, func(d snapshots.Entry) bool { return d.Affects(e) }) {
			files = append(files, tablesink.Candidate[snapshots.Entry]{File: e, Kind: fmt.Sprintf("%d %#v %d", e.SpecID, e.Partition, e.Columns), Size: e.Size, Age: e.Sequence})
		}
	}
	return tablesink.Compactable(files)
}

// groupsPerCommit bounds the work that a conflict wastes.
const groupsPerCommit = 16

// compact merges small files. It reads and writes them outside of the transaction.
func (v *view) compact(ctx context.Context) error {
	s := &scan{view: v}
	manifests, err := v.tree.Manifests(ctx, v.meta.Current())
	if err != nil {
		return err
	}
	for _, m := range manifests {
		// Full manifests are skipped, so that the cost does not grow with the table.
		if m.ManifestContent() == ice.ManifestContentData && snapshots.LiveFiles(m) < snapshots.FullManifest {
			entries, err := v.tree.Entries(ctx, m)
			if s.data = append(s.data, entries...); err != nil {
				return err
			}
		}
	}
	if s.deletes, err = v.tree.Deletes(ctx, v.meta.Current()); err != nil {
		return err
	}
	for groups := range slices.Chunk(compactable(s.data, s.deletes), groupsPerCommit) {
		if err := s.compactGroups(ctx, groups); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) compactGroups(ctx context.Context, groups [][]snapshots.Entry) error {
	u := &upload{view: s.view}
	defer func() {
		ctx, cancel := cleanupContext()
		defer cancel()
		u.abandon(ctx)
	}()
	var replaced []snapshots.Entry
	for _, files := range groups {
		merged, err := u.addMerged(ctx, files)
		if replaced = append(replaced, merged...); err != nil {
			return err
		}
	}
	if len(replaced) == 0 {
		return nil
	}
	return s.replace(ctx, "replace", replaced, u, nil)
}

// addMerged stores one file for each Parquet schema that several of the files have, and returns those files.
// Files with the same field ids differ if a column was widened.
func (u *upload) addMerged(ctx context.Context, files []snapshots.Entry) (merged []snapshots.Entry, err error) {
	inputs, entries := map[string][]datafile.Input{}, map[string][]snapshots.Entry{}
	for _, e := range files {
		spool := &datafile.Spool{Dir: u.view.sink.deps.SpoolDir}
		defer spool.Close()
		in, err := u.view.download(ctx, e, spool)
		if err != nil {
			return nil, err
		}
		schema := in.File.MetaData().Schema.String()
		inputs[schema], entries[schema] = append(inputs[schema], in), append(entries[schema], e)
	}
	for schema, same := range inputs {
		if len(same) == 1 {
			continue
		}
		if err := u.addRewritten(ctx, same, files[0]); err != nil {
			return nil, err
		}
		merged = append(merged, entries[schema]...)
	}
	return merged, nil
}
