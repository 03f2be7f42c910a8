package lane

import (
	"runtime"
	"slices"
)

// This file divides Limits.Queue among queued batches, loads, decoded columns and blocks read from raw.

const (
	workerQueue = 8 << 20 // of the queue per worker, whose encoder has buffers of its own
	maxSlice    = 1 << 20

	spillAbove = 6 // tenths of the queue that loads may take before they are spilled
	tightAbove = 7 // and before they are closed early
)

// workers is how many slices are decoded and encoded at a time.
func (l *Lane) workers() int {
	if l.opt.Workers > 0 {
		return l.opt.Workers
	}
	return max(1, min(runtime.GOMAXPROCS(0), int(l.limits.Load().Queue/workerQueue)))
}

// sliceSize is how many bytes of columns a worker decodes before it adds them to a load.
func (l *Lane) sliceSize() int64 {
	return min(max(l.limits.Load().Queue/16/int64(l.workers()), 1), maxSlice)
}

// large is the size above which a record or a block of raw is processed alone.
func (l *Lane) large() int64 { return l.limits.Load().Queue / 4 }

// readAhead is how many bytes of one partition the reader may queue. The rest of the queue stays free
// for loads and for partitions that keep up.
func (l *Lane) readAhead() int64 { return max(l.large()/int64(l.workers()), 1) }

// readers is how many partitions are read from raw at a time. Each holds a block and fills a row
// group; too many would force files to be closed early. The mutex is held.
func (l *Lane) readers() int {
	if l.mu.block == 0 {
		return 1
	}
	workers := l.workers()
	return max(1, min(workers, max(4, workers/2), int(l.large()/l.mu.block)))
}

func (l *Lane) tooManyReaders() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.reading) > l.readers()
}

// noteBlock records the size of a block read from raw. A large one is forgotten gradually.
func (l *Lane) noteBlock(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.block = max(bytes, l.mu.block-l.mu.block/16)
	if len(l.mu.reading) < l.readers() {
		l.reads.notify()
	}
}

// charge counts working memory against the queue, or returns it if bytes is negative.
func (l *Lane) charge(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.working += bytes; bytes < 0 {
		l.reads.notify()
	}
}

// trimDecoders frees what large values have left in the decoders, which are idle, and counts the rest.
func (l *Lane) trimDecoders() {
	v, held := &l.values, int64(0)
	if surplus := len(v.decoders) - l.workers(); surplus > 0 && v.preparing+len(v.waiting) == 0 { // left by preparations
		v.decoders = slices.Delete(v.decoders, 0, surplus)
	}
	for _, d := range v.decoders {
		held += d.trim(l.sliceSize())
	}
	l.charge(held - v.held)
	v.held = held
}

// room reports whether the lane may take more bytes. The mutex is held.
func (l *Lane) room(bytes int64) bool {
	return !l.mu.released && (l.mu.bytes == 0 || l.mu.bytes+l.mu.working+bytes <= l.limits.Load().Queue)
}

// loadsTight reports whether the loads alone nearly fill the lane, so that they are closed early. The
// mutex is held.
func (l *Lane) loadsTight() bool {
	return l.mu.bytes-l.mu.queued > l.limits.Load().Queue/10*tightAbove
}

// overfull reports whether decoding has expanded the loads beyond the queue. The mutex is held.
func (l *Lane) overfull() bool { return l.loadsTight() && l.mu.bytes > l.limits.Load().Queue }

// tight reports whether the lane is nearly full. The mutex is held.
func (l *Lane) tight() bool { return l.mu.bytes > l.limits.Load().Queue/10*tightAbove }
