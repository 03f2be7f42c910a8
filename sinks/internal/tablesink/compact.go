package tablesink

import (
	"cmp"
	"maps"
	"slices"
)

// docs/internals/adr/0093-compaction-by-read-cost.md explains the policy.
const (
	fileCost      = 128 << 10 // bytes that a reader scans in the time that it takes to open a file
	SmallFile     = 16 << 20  // larger files are left alone
	CompactAt     = 16        // mergeable files in the whole table
	compactAtOnce = 32
	compactedSize = 128 << 20 // input from which no further file is added

	// A commit takes no further group after either limit, which bounds the work that a conflict wastes.
	groupsPerCommit = 64
	bytesPerCommit  = 256 << 20
)

// CompactionDue reports whether to search a table for files to merge. commits is their number since the last search,
// and added is how many of the table's files the last one has added. The search comes early if such commits have
// added a quarter of the files.
func CompactionDue(commits int64, added, files int) bool {
	return commits < 0 || commits >= 4 || added > 1 && 4*commits*int64(added) >= int64(files)
}

// Candidate is a data file that may be merged with others of its kind.
type Candidate[F any] struct {
	File F
	Kind string // tells its table partition and its columns
	Size int64
	Age  int64 // lower for an older file
	// Hidden is the share of its rows that readers do not see.
	Hidden float64
}

// Sparse reports whether so many rows are hidden that the file is worth rewriting alone.
func (c Candidate[F]) Sparse() bool { return c.Hidden >= 0.3 }

// copyCost is the bytes that a copy must save readers to be worthwhile. A copy also saves them the file's deletes.
func (c Candidate[F]) copyCost() int64 {
	switch {
	case c.Sparse():
		return 0
	case c.Hidden > 0:
		return max(c.Size-fileCost, 0)
	}
	return max(c.Size, 1)
}

// Compactable returns the groups of files that are worth merging, for one commit after the other. Each group has its
// oldest file first.
func Compactable[F any](candidates []Candidate[F]) (commits [][][]F) {
	kinds, total := map[string][]Candidate[F]{}, 0
	for _, c := range candidates {
		if c.Size < SmallFile || c.Sparse() {
			kinds[c.Kind] = append(kinds[c.Kind], c)
		}
	}
	for kind, files := range kinds {
		kinds[kind] = mergeable(files)
		total += len(kinds[kind])
	}
	var committed int64
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		files := kinds[kind]
		if total < CompactAt {
			files = slices.DeleteFunc(files, func(c Candidate[F]) bool { return !c.Sparse() })
		}
		slices.SortStableFunc(files, func(a, b Candidate[F]) int { return cmp.Compare(a.Age, b.Age) })
		for len(files) > 1 || len(files) == 1 && files[0].copyCost() == 0 {
			var group []F
			var size int64
			for ; len(files) > 0 && len(group) < compactAtOnce && size < compactedSize; files = files[1:] {
				group, size = append(group, files[0].File), size+files[0].Size
			}
			if len(commits) == 0 || len(commits[len(commits)-1]) == groupsPerCommit || committed >= bytesPerCommit {
				commits, committed = append(commits, nil), 0
			}
			commits[len(commits)-1], committed = append(commits[len(commits)-1], group), committed+size
		}
	}
	return commits
}

// mergeable returns the most files of one kind in which the largest costs no more to copy than the others cost to read.
func mergeable[F any](files []Candidate[F]) []Candidate[F] {
	slices.SortStableFunc(files, func(a, b Candidate[F]) int { return cmp.Compare(a.copyCost(), b.copyCost()) })
	n, others := 0, int64(0)
	for i, c := range files {
		if c.copyCost() <= others {
			n = i + 1
		}
		others += c.Size + fileCost
	}
	return files[:n]
}
