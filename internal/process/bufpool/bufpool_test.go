package bufpool

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestCapacityFollowsTheRequest(t *testing.T) {
	for n := 2 * Largest; n > 0; n = n * 7 / 8 {
		b := Get(n)
		if len(*b) != 0 || cap(*b) < n || cap(*b) > max(smallest, n+n/4) {
			t.Fatalf("Get(%d): length %d, capacity %d", n, len(*b), cap(*b))
		}
		*b = append(*b, 1)
		Put(b)
	}
}

func TestBufferBetweenClassesIsNotReused(t *testing.T) {
	Put(new(make([]byte, 1000)))
	if got := cap(*Get(1024)); got != 1024 {
		t.Fatalf("capacity %d, want 1024", got)
	}
}

func TestGarbageIsCollectedBeforeALargeBufferExceedsTheMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, c := range []struct {
		name        string
		room        int64 // below the limit
		size        int
		collections uint32
	}{
		{"a large buffer fits", 4 * Largest, 2 * Largest, 0},
		{"a large buffer does not fit", Largest, 2 * Largest, 1},
		{"a pooled buffer does not fit", Largest / 2, Largest, 0},
	} {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		debug.SetMemoryLimit(int64(before.Sys-before.HeapIdle) + c.room)
		Get(c.size)
		runtime.ReadMemStats(&after)
		if got := after.NumForcedGC - before.NumForcedGC; got != c.collections {
			t.Errorf("%s: Get has waited for %d collections, want %d", c.name, got, c.collections)
		}
	}
}
