package tablesink

import (
	"cmp"
	"slices"
)

// Files are merged with others of their size class, so that a row is rewritten only a few times.
const (
	tinyFile      = 1 << 20
	SmallFile     = 16 << 20 // larger files are left alone
	CompactAt     = 16       // files of one class
	compactAtOnce = 32
	compactedSize = 128 << 20 // input from which no further file is added
)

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

// Compactable returns groups of files that are worth merging, each oldest first.
func Compactable[F any](candidates []Candidate[F]) (groups [][]F) {
	type class struct {
		kind         string
		tiny, sparse bool
	}
	classes := map[class][]Candidate[F]{}
	for _, e := range candidates {
		if c := (class{e.Kind, e.Size < tinyFile && !e.Sparse(), e.Sparse()}); e.Size < SmallFile || c.sparse {
			classes[c] = append(classes[c], e)
		}
	}
	for c, files := range classes {
		slices.SortStableFunc(files, func(a, b Candidate[F]) int { return cmp.Compare(a.Age, b.Age) })
		for len(files) >= CompactAt || c.sparse && len(files) > 0 {
			var group []F
			for size := int64(0); len(files) > 0 && len(group) < compactAtOnce && size < compactedSize; files = files[1:] {
				group, size = append(group, files[0].File), size+files[0].Size
			}
			groups = append(groups, group)
		}
	}
	return groups
}
