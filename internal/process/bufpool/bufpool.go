// Package bufpool reuses byte buffers by size class. Budgets count the bytes in a buffer and not its
// capacity, so a small request must never receive a large buffer.
package bufpool

import (
	"math/bits"
	"runtime"
	"runtime/metrics"
	"sync"
)

// Largest is the capacity above which buffers are left to the garbage collector.
const Largest = 20 << 20

const smallest = 256

// pools has four size classes for each power of two.
var pools [4 * 32]sync.Pool

// class returns the index and the capacity of the smallest size class that holds n bytes.
func class(n int) (index, capacity int) {
	n = max(n, smallest) - 1
	shift := bits.Len(uint(n)) - 3
	return 4*shift + n>>shift, (n>>shift + 1) << shift
}

// Get returns an empty buffer with a capacity of at least n bytes. Above 256 bytes, the capacity
// exceeds n by at most a quarter.
func Get(n int) *[]byte {
	if n > Largest {
		makeRoom(n)
		return new(make([]byte, 0, n))
	}
	index, capacity := class(n)
	if b, ok := pools[index].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, 0, capacity))
}

// makeRoom collects garbage if n more bytes would exceed the runtime's memory limit. The runtime would
// allocate first and collect concurrently, so the copies of large records could exceed the limit by several buffers.
func makeRoom(n int) {
	s := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"}}
	metrics.Read(s)
	limit, total, released, free := s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64(), s[3].Value.Uint64()
	if total-released-free+uint64(n) > limit {
		runtime.GC()
	}
}

// Put makes a buffer available for reuse. The caller must not use it afterwards. Put ignores nil.
func Put(b *[]byte) {
	if b == nil || cap(*b) > Largest {
		return
	}
	if index, capacity := class(cap(*b)); capacity == cap(*b) {
		*b = (*b)[:0]
		pools[index].Put(b)
	}
}
