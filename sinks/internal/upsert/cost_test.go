package upsert

import (
	"context"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// randomKeys returns ascending keys.
func randomKeys(random *rand.Rand, count int) []key {
	keys := make([]key, count)
	for i := range keys {
		keys[i] = key{random.Uint64(), random.Uint64()}
	}
	slices.SortFunc(keys, key.compare)
	return keys
}

// tableOf returns a table whose only file has some keys, and is indexed.
func tableOf(t *testing.T, keys []key) Files {
	deletions := make([]Deletion, len(keys))
	for i, k := range keys {
		deletions[i] = Deletion{Key: k.hash(), Version: at(0)}
	}
	spool := &datafile.Spool{Dir: t.TempDir()}
	t.Cleanup(func() { spool.Close() })
	columns := mapping.Of(&catalog.Metadata{Schemas: []*iceberg.Schema{iceberg.NewSchema(0, must(mapping.Of(nil).Fit(DeletedSchema())).Table.Fields()...)}})
	must(0, WriteDeleted(datafile.Rewriter{}, spool, columns, deletions))
	file := File{File: tablesink.File{Location: "data", Size: spool.Tell(), Rows: int64(len(keys))}}
	s := Files{Finder: tablesink.Finder{Store: spool, Columns: columns}, Files: []File{file}, Index: NewIndex(t.TempDir(), "table")}
	must(s.find(t.Context(), keys[:1]))
	return s
}

type countingReader struct {
	io.ReaderAt
	bytes int
}

func (r *countingReader) ReadAt(b []byte, offset int64) (int, error) {
	r.bytes += len(b)
	return r.ReaderAt.ReadAt(b, offset)
}

func TestLookupOfAbsentKeysReadsLittleOfASegment(t *testing.T) {
	const rows = 100_000
	random := rand.New(rand.NewPCG(1, 2))
	s := tableOf(t, randomKeys(random, rows))
	cached := must(os.Open(must(s.Index.path(s.Files[0].File))))
	defer cached.Close()
	counted := &countingReader{ReaderAt: cached}
	found := must(segmentsOf(rows)[0].find(&blockReader{from: counted}, randomKeys(random, 3000), roaring.New()))
	if entries := rows * entrySize; len(found) > 0 || counted.bytes > entries/5 {
		t.Errorf("found %d rows, and read %d bytes where the entries have %d", len(found), counted.bytes, entries)
	}
}

func TestFilterPassesEveryStoredKey(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	const keysPerBlock = blockData / wordSize * keysPerWord
	for _, rows := range []int{1, 2, keysPerWord + 1, keysPerBlock - 1, keysPerBlock, keysPerBlock + 1, 10*keysPerBlock + 7} {
		keys := randomKeys(random, rows)
		keys[0].high, keys[rows-1].high = 0, 1<<64-1
		s := tableOf(t, keys)
		for _, step := range []int{1, 3, 3 * keysPerBlock} {
			var sought, found []key
			for i := (rows - 1) % step; i < rows; i += step {
				sought = append(sought, keys[i])
			}
			for _, row := range must(s.find(t.Context(), sought)) {
				found = append(found, row.key)
			}
			if !slices.Equal(found, sought) {
				t.Errorf("found %d of %d keys among %d rows", len(found), len(sought), rows)
			}
		}
	}
}

func TestPassesOverLargeFilesShareTheirMemory(t *testing.T) {
	for rows, want := range map[int64]time.Duration{20_000: time.Second, 10 * segmentRows: 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			var passes sync.WaitGroup
			for range 8 {
				passes.Go(func() {
					must(0, withinMemory(t.Context(), tablesink.File{Size: largeFile, Rows: rows}, func() error {
						time.Sleep(time.Second)
						return nil
					}))
				})
			}
			passes.Wait()
			if took := time.Since(began); took != want {
				t.Errorf("eight passes of a second over %d rows take %v, want %v", rows, took, want)
			}
		})
	}
}

func TestLookupInALargeFileDoesNotWaitForPasses(t *testing.T) {
	keys := randomKeys(rand.New(rand.NewPCG(5, 6)), 70_000)
	s := tableOf(t, keys)
	if size := s.Files[0].Size; size < largeFile {
		t.Fatalf("the file has only %d bytes", size)
	}
	must(0, passMemory.Acquire(t.Context(), mostPassBytes))
	defer passMemory.Release(mostPassBytes)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if rows, err := s.find(ctx, keys[:10]); len(rows) != 10 || err != nil {
		t.Errorf("found %d rows: %v", len(rows), err)
	}
}
