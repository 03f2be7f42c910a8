package parquetfile

import (
	"testing"
	"testing/synctest"

	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

func TestRowGroupWaitsForTheMemoryOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out memoryFile
		w := NewWriter(must(NewLayout(nil, Options{Compression: "none"})), &out, 1<<20, new(Ratio)) // pooled codecs cannot cross bubbles
		w.Add(&sinks.Batch{Records: []record.Record{{Value: []byte("v")}}, IDs: make([]record.ID, 1)}, 0, 1, new(Rejects))
		must(w.Finish(nil))
		f := must(Open(t.Context(), &out, "file", out.Tell()))

		must(0, groupMemory.Acquire(t.Context(), maxOpenBytes))
		used := make(chan error, 1)
		go func() {
			used <- f.WithGroup(t.Context(), 0, func(n schema.Node) (string, bool) { return n.Name(), true }, func(*GroupRows) error { return nil })
		}()
		if synctest.Wait(); len(used) > 0 {
			t.Error("a row group was decoded while others held all memory")
		}
		groupMemory.Release(maxOpenBytes)
		must(0, <-used)
		if !groupMemory.TryAcquire(maxOpenBytes) {
			t.Fatal("the row group's memory was not released")
		}
		groupMemory.Release(maxOpenBytes)
	})
}
