package parquet

import (
	"errors"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/sinks"
)

// storeEmpty commits a batch without rows, and then stores its files.
func storeEmpty(t *testing.T, s *Sink, b *sinks.Batch) {
	t.Helper()
	w := loadOf(t, s, b)
	_, err := w.Commit(t.Context(), nil)
	noError(t, err)
	noError(t, ability.OfWriter(w).EmptyStorer.StoreEmpty(t.Context()))
}

func TestEmptyFileKeepsALateWritersRowsOut(t *testing.T) {
	s := newSink(t, openFaulty(t, memURL(t)), Options{})
	_, err := loadOf(t, s, rowsOf(partition, 0, 5, plains(0, 5)...)).Commit(t.Context(), nil)
	noError(t, err)
	late := loadOf(t, s, rowsOf(partition, 5, 8, plains(5, 8)...))
	storeEmpty(t, s, rowsOf(partition, 5, 8))
	_, err = late.Commit(t.Context(), nil)
	expectBlocked(t, err, "already exists")
	expectRows(t, s, partition, plains(0, 5))
}

func TestEmptyFileReplacesNoRows(t *testing.T) {
	s := newSink(t, openFaulty(t, memURL(t)), Options{})
	_, err := loadOf(t, s, rowsOf(partition, 0, 5, plains(0, 5)...)).Commit(t.Context(), nil)
	noError(t, err)
	storeEmpty(t, s, rowsOf(partition, 0, 5))
	expectRows(t, s, partition, plains(0, 5))
}

func TestTopicWithoutFilesGetsNoEmptyFile(t *testing.T) {
	for _, by := range []string{"none", "day"} {
		s := newSink(t, openFaulty(t, memURL(t)+by), Options{PartitionBy: by})
		storeEmpty(t, s, rowsOf(partition, 0, 5))
		if files, _, err := s.Files(t.Context(), partition); err != nil || len(files) != 0 {
			t.Errorf("partition_by %s: files %v, %v", by, files, err)
		}
	}
}

func TestEmptyFilesCompleteTheManifestOfAnInterruptedWriter(t *testing.T) {
	l := newDayLake(t, Options{})
	late := loadOf(t, l.Sink, onDays(0, "2121"))
	l.bucket.set(failing("publish", errors.New("unreachable")))
	if _, err := late.Commit(t.Context(), nil); err == nil || l.holds(spanOf(0, 4)) {
		t.Fatalf("an interrupted commit returned %v", err)
	}
	l.bucket.set(nil)
	storeEmpty(t, l.Sink, onDays(0, "    "))
	_, err := late.Commit(t.Context(), nil)
	expectBlocked(t, err, "already exists")
	l.expect("1[] 2[]", spanOf(0, 4))
}
