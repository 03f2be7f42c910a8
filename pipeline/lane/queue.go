package lane

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// entry is a batch in the queue of one lane. It stays there until its last slice is in a load.
type entry struct {
	*Offered
	number int64 // in the order of queueing
	queued time.Time
	reader *progress // if it was read from raw

	progress *progress // of its partition when it was queued
	era      int       // of progress

	from    int64 // offsets below are in loads
	longest int   // length of the longest value; 0 until it is needed
}

// span returns the offsets that are in no load yet.
func (e *entry) span() record.Span { return record.Span{From: e.from, To: e.Batch.Next} }

func (e *entry) longestValue() int {
	if e.longest == 0 {
		e.longest = 1
		for i := range e.Batch.Records {
			e.longest = max(e.longest, len(e.Batch.Records[i].Value))
		}
	}
	return e.longest
}

// take queues a batch. reader is nil unless the batch was read from raw. The mutex is held.
func (l *Lane) take(o *Offered, reader *progress) {
	o.Batch.Retain()
	l.mu.offered++
	e := &entry{Offered: o, number: l.mu.offered, queued: time.Now(), reader: reader, from: o.Batch.First}
	if e.progress = l.mu.progress[o.Batch.Partition]; e.progress != nil {
		e.era = e.progress.era
	}
	l.mu.queue = append(l.mu.queue, e)
	l.count(e, o.Batch.Bytes)
	l.hold(o.Batch.Partition, o.Batch.Span())
	poke(l.wake)
}

// count adds to the queued bytes. The mutex is held.
func (l *Lane) count(e *entry, bytes int64) {
	l.mu.bytes += bytes
	l.mu.queued += bytes
	if e.reader != nil {
		e.reader.ahead += bytes
	}
}

// dequeue removes and frees an entry near the front of the queue. The mutex is held.
func (l *Lane) dequeue(e *entry) {
	q := l.mu.queue
	copy(q[1:], q[:slices.Index(q, e)])
	q[0], l.mu.queue = nil, q[1:]
	l.free(e)
}

// free releases an entry that has left the queue. The mutex is held.
func (l *Lane) free(e *entry) {
	l.count(e, -e.Batch.Bytes)
	e.Batch.Release()
	if len(l.mu.reading) > 0 || l.mu.putting > 0 {
		l.reads.notify()
	}
}

// drop lets go of the rest of a queued batch. The reader fetches it again.
func (l *Lane) drop(e *entry, fault bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unhold(e.Batch.Partition, e.span())
	l.setBack(e.Batch.Partition, fault, now)
	l.dequeue(e)
}

// dropQueue lets go of all queued batches. The mutex is held.
func (l *Lane) dropQueue() {
	for len(l.mu.queue) > 0 {
		e := l.mu.queue[0]
		l.unhold(e.Batch.Partition, e.span())
		l.dequeue(e)
	}
}
