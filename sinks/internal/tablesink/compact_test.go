package tablesink

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

// filesOf returns a file of each size in each of some partitions, named by partition and age.
func filesOf(partitions int, sizes ...int64) (files []Candidate[string]) {
	for p := range partitions {
		for age, size := range sizes {
			files = append(files, Candidate[string]{File: fmt.Sprint(p, "/", age), Kind: fmt.Sprint(p), Size: size, Age: int64(age)})
		}
	}
	return files
}

func hiding(share float64, files []Candidate[string]) []Candidate[string] {
	for i := range files {
		if files[i].Age == 0 {
			files[i].Hidden = share
		}
	}
	return files
}

func TestCompactionChoosesFilesByReadCost(t *testing.T) {
	for name, c := range map[string]struct {
		files  []Candidate[string]
		groups int
		first  []string
	}{
		"few files in the table":          {filesOf(7, 5000, 5000), 0, nil},
		"two files in many partitions":    {filesOf(8, 100<<10, 5000), 8, []string{"0/0", "0/1"}},
		"one file in each partition":      {filesOf(100, 5000), 0, nil},
		"a large file stays":              {filesOf(8, 1<<20, 5000, 5000), 8, []string{"0/1", "0/2"}},
		"a tiny file blocks no merge":     {filesOf(6, 1<<20, 1<<20, 5000), 6, []string{"0/0", "0/1", "0/2"}},
		"a sparse file is due alone":      {hiding(0.3, filesOf(1, 100<<20, 5000)), 1, []string{"0/0"}},
		"a tiny file sheds its deletes":   {hiding(0.01, filesOf(16, 100<<10)), 16, []string{"0/0"}},
		"a larger file keeps its deletes": {hiding(0.01, filesOf(16, 1<<20)), 0, nil},
	} {
		groups := slices.Concat(Compactable(c.files)...)
		if len(groups) != c.groups || c.groups > 0 && !slices.Equal(groups[0], c.first) {
			t.Errorf("%s: got %v, want %d groups like %v", name, groups, c.groups, c.first)
		}
	}
}

func TestCompactionBoundsEachCommit(t *testing.T) {
	for size, want := range map[int64]int{5000: groupsPerCommit, 8 << 20: bytesPerCommit / (16 << 20)} {
		commits := Compactable(filesOf(100, size, size))
		if len(commits[0]) != want || len(slices.Concat(commits...)) != 100 {
			t.Errorf("files of %d bytes: the first of %d commits has %d groups, want %d", size, len(commits), len(commits[0]), want)
		}
	}
}

func TestCompactionBoundsFilesAndCopiedBytes(t *testing.T) {
	const partitions, commits = 16, 500
	for _, size := range []int64{2 << 10, 64 << 10, 1 << 20} {
		var files []Candidate[int]
		var copied, most int64
		for commit := range int64(commits) {
			for p := range partitions {
				files = append(files, Candidate[int]{Kind: fmt.Sprint(p), Size: size, Age: commit})
			}
			for i := range files {
				files[i].File = i
			}
			for _, group := range slices.Concat(Compactable(files)...) {
				merged := Candidate[int]{Kind: files[group[0]].Kind, Age: commit}
				for _, i := range group {
					merged.Size, files[i].Size = merged.Size+files[i].Size, SmallFile // which is no candidate
				}
				files, copied = append(files, merged), copied+merged.Size
			}
			files = slices.DeleteFunc(files, func(c Candidate[int]) bool { return c.Size >= SmallFile })
			most = max(most, int64(len(files)/partitions))
		}
		doublings := int64(math.Log2(float64(SmallFile / max(size, fileCost))))
		if perFile := copied / (partitions * commits); perFile > fileCost+doublings*size || most > doublings+1 {
			t.Errorf("files of %d bytes: %d bytes were copied for each, and a partition had up to %d small files", size, perFile, most)
		}
	}
}

func TestCompactionIsDueEarlyAfterWideCommits(t *testing.T) {
	for _, c := range []struct {
		commits      int64
		added, files int
		want         bool
	}{{1, 24, 48, true}, {1, 24, 200, false}, {3, 24, 200, true}, {3, 1, 4, false}, {4, 1, 1000, true}, {-1, 0, 0, true}} {
		if got := CompactionDue(c.commits, c.added, c.files); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
