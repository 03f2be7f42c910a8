package delta

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// countedReads counts the reads of each data file. A small file needs one each time it is opened.
type countedReads struct {
	objstore.Bucket
	mu    *sync.Mutex // guards reads while a command runs
	reads map[string]int
}

func (b countedReads) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if strings.HasSuffix(key, ".parquet") {
		b.mu.Lock()
		b.reads[key]++
		b.mu.Unlock()
	}
	return b.Bucket.ReadRange(ctx, key, off, n)
}

func TestFilesAreReadOnceForAllPartitions(t *testing.T) {
	const partitions, files, each = 12, 3, 4
	l, offsets := newLake(t), tablesink.Spans{}
	for file := range int64(files) {
		var batches []*sinks.Batch
		for n := range int32(partitions) {
			batches, offsets[partition(n)] = append(batches, rows(partition(n), file*each, file*each+each)), record.NewSpanSet(record.Span{To: files * each})
		}
		l.write(l.sink(), batches...)
	}
	counted := countedReads{l.bucket, new(sync.Mutex), map[string]int{}}
	l.bucket = counted
	// Each command reads a file for its index, and then for what the command needs.
	reads := func(command string, most int, run func(*Sink)) {
		t.Helper()
		clear(counted.reads)
		run(l.sink())
		for key, n := range counted.reads {
			if n > most {
				t.Errorf("%s reads %s %d times, want at most %d", command, key, n, most)
			}
		}
		if len(counted.reads) < files {
			t.Errorf("%s reads only %v", command, counted.reads)
		}
	}
	scan := func(want int) func(*Sink) {
		return func(s *Sink) {
			seen := map[string]int{}
			for _, part := range must(s.Divide(t.Context(), offsets, 1, 1000)) {
				for group, err := range s.ScanRows(t.Context(), part) {
					must(0, must(group, err)(func(p record.Partition, row sinks.StoredRow) error {
						if stored := members(row); stored.Member("__kafka_partition").Text == fmt.Sprint(p.Number) && stored.Member("__kafka_value").Text == fmt.Sprintf("value-%d.", row.Offset) {
							seen[fmt.Sprint(p, row.Offset)]++
						}
						return nil
					}))
				}
			}
			for row, n := range seen {
				if n != 1 {
					t.Errorf("%s has %d rows", row, n)
				}
			}
			if len(seen) != want {
				t.Errorf("%d rows, want %d", len(seen), want)
			}
		}
	}
	reads("a scan", 2, scan(partitions*files*each))
	reads("a rebuild", 2, func(s *Sink) {
		for _, part := range must(s.Divide(t.Context(), offsets, 1, 1000)) {
			w := must(s.Replace())
			defer w.Discard()
			for p, set := range part {
				must(0, w.Add(rows(p, set.Spans()[0].From, set.Spans()[0].To)))
			}
			must(w.Commit(t.Context(), noRejects))
		}
	})
	below, records := map[record.Partition]int64{}, map[record.Partition][]sinks.Erased{}
	for p := range offsets {
		below[p] = int64(p.Number)
		for o := int64(1); o < files*each; o += each {
			records[p] = append(records[p], sinks.Erased{Offset: o, ID: rows(p, o, o+1).IDs[0]})
		}
	}
	reads("a search", 2, func(s *Sink) {
		results := must(s.SearchAll(t.Context(), sinks.NewFilter(), below, false))
		for p, want := range below {
			if results[p].Rows != want {
				t.Errorf("%v has %d rows, want %d", p, results[p].Rows, want)
			}
		}
	})
	reads("an erasure", 3, func(s *Sink) {
		results := must(s.EraseAll(t.Context(), records))
		for p := range records {
			if results[p].Rows != files {
				t.Errorf("%d rows of %v were removed", results[p].Rows, p)
			}
		}
	})
	reads("a scan", 2, scan(partitions*files*(each-1)))
}
