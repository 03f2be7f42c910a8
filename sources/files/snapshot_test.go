package files

import (
	"slices"
	"testing"
	"time"
)

func TestEachVersionOfASnapshotBeginsWithATruncate(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.Shards = 1
		f.write("a.ndjson", "1\n")
		f.start()
		f.expect(settled, "a.ndjson:1 1")
		f.stop()
		f.config.Snapshot = true
		f.start()
		f.expect(settled) // reading it again would bring back erased rows
		f.append("a.ndjson", "2")
		f.expect(settled, "a.ndjson:0 {}", "a.ndjson:1 1", "a.ndjson:2 2")

		f.write("b.ndjson", "3\n")
		f.expectTrouble("", "a snapshot is one file")
		f.rename("a.ndjson", ".a")
		f.start()
		f.expect(settled, "b.ndjson:0 {}", "b.ndjson:1 3")
		f.remove("b.ndjson")
		f.expect(settled)
		f.rename(".a", "a.ndjson")
		f.expect(settled, "a.ndjson:0 {}", "a.ndjson:1 1", "a.ndjson:2 2")
	})
}

func TestInterruptedSnapshotHasOneTruncate(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.Shards, f.config.Snapshot, f.config.RateLimit = 1, true, 10
		text, want := numbered("a.ndjson", 1, 300)
		f.write("a.ndjson", text)
		f.start()
		first := f.take(15 * time.Second)
		f.start()
		rest := f.take(time.Minute)
		if len(first) == 0 || len(rest) == 0 || !slices.Equal(append(first, rest...), slices.Insert(want, 0, "a.ndjson:0 {}")) {
			f.Errorf("read %q, and after a restart %q", first, rest)
		}
	})
}
