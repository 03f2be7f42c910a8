package lane

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/guard"
)

// excess returns by how many bytes the loads must shrink. Once they take more than some tenths of the queue, they shrink
// to half of it, which leaves room for the batches of raw's next commit.
func (l *Lane) excess(tenths int64) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	held, queue := l.mu.bytes-l.mu.queued, l.limits.Load().Queue
	if held <= queue/10*tenths {
		return 0
	}
	return held - queue/2
}

// largest returns the fewest loads whose sizes add up to bytes, or else all that have a size.
func largest(loads []*load, size func(*load) int64, bytes int64) []*load {
	loads = slices.DeleteFunc(slices.Clone(loads), func(ld *load) bool { return size(ld) == 0 })
	slices.SortFunc(loads, func(a, b *load) int { return cmp.Compare(size(b), size(a)) })
	n := 0
	for ; n < len(loads) && bytes > 0; n++ {
		bytes -= size(loads[n])
	}
	return loads[:n]
}

// spillable returns the memory that spilling a load would free.
func (ld *load) spillable() int64 {
	if s := ability.OfWriter(ld.sink).Spiller; s != nil {
		return s.Spillable()
	}
	return 0
}

// spillLargest moves the rows of the largest open files to the disk, so that they need not be closed early.
func (l *Lane) spillLargest(ctx context.Context) {
	if excess := l.excess(spillAbove); excess > 0 {
		l.spill(ctx, largest(slices.Collect(maps.Values(l.loads)), (*load).spillable, excess))
	}
}

// spillWaiting frees the memory of closed files for the next ones, if there are more than can be committed at once.
func (l *Lane) spillWaiting(ctx context.Context) {
	if len(l.ready) > l.commitsAtOnce() {
		l.spill(ctx, slices.DeleteFunc(slices.Clone(l.ready), func(ld *load) bool { return ld.spillable() == 0 }))
	}
}

func (l *Lane) spill(ctx context.Context, loads []*load) {
	if len(loads) == 0 {
		return
	}
	err := guard.InOrder(context.WithoutCancel(ctx), guard.Window[*load]{Items: l.workers()}, loads, func(_ context.Context, ld *load) (struct{}, error) {
		ability.OfWriter(ld.sink).Spiller.Spill()
		return struct{}{}, nil
	}, nil)
	if err != nil { // a panic, which is reported already; its load must never be committed
		panic(errFault)
	}
	for _, ld := range loads {
		l.reweigh(ld)
	}
	l.reads.notify()
	poke(l.wake) // gather may have stopped for lack of memory
}
