//go:build e2e

package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// far is a store in memory that takes as long for a request as object storage, and counts them. Ten
// years of all segments do not fit into memory, so it keeps those of partition 0. It counts the others,
// and fails a request that asks for them.
type far struct {
	*storetest.FaultBucket
	slow          atomic.Bool
	writes, reads atomic.Int64 // listings are billed like writes
	segments      atomic.Int64
}

const distance = 30 * time.Millisecond

func (b *far) request(n *atomic.Int64) {
	n.Add(1)
	if b.slow.Load() {
		time.Sleep(distance)
	}
}

func (b *far) Create(ctx context.Context, key string, body []byte) error {
	b.request(&b.writes)
	if strings.Contains(key, "/segments/") {
		b.segments.Add(1)
	}
	if !kept(key) {
		return nil
	}
	return b.FaultBucket.Create(ctx, key, body)
}

func kept(key string) bool {
	return !strings.Contains(key, "/segments/") || strings.Contains(key, "/0/segments/")
}

func (b *far) Stage(ctx context.Context) (objstore.Stage, error) {
	s, err := b.FaultBucket.Stage(ctx)
	return &farStage{Stage: s, bucket: b}, err
}

// farStage publishes an object with one request.
type farStage struct {
	objstore.Stage
	bucket *far
	body   bytes.Buffer
}

func (s *farStage) Write(p []byte) (int, error) { return s.body.Write(p) }

func (s *farStage) Publish(ctx context.Context, key string) error {
	return s.bucket.Create(ctx, key, s.body.Bytes())
}

func (b *far) Replace(ctx context.Context, key string, body []byte) error {
	b.request(&b.writes)
	return b.FaultBucket.Replace(ctx, key, body)
}

func (b *far) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	b.request(&b.writes)
	if !kept(prefix) { // readers list segments before they read one
		return nil, fmt.Errorf("%s is listed, so the figure depends on segments that the bench does not keep", prefix)
	}
	return b.FaultBucket.List(ctx, prefix, after, limit)
}

func (b *far) Read(ctx context.Context, key string) ([]byte, error) {
	b.request(&b.reads)
	return b.FaultBucket.Read(ctx, key)
}

func (b *far) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	b.request(&b.reads)
	return b.FaultBucket.ReadRange(ctx, key, off, n)
}

// taken returns the requests since the last call.
func (b *far) taken() (writes, reads int64) { return b.writes.Swap(0), b.reads.Swap(0) }

// past is a stream with a history, as three nodes have written it.
type past struct {
	bucket     *far
	now        atomic.Int64 // in milliseconds, the clock of the nodes
	partitions int
	days       int
	next       int64  // the end of every partition
	name       string // of its age, in front of each figure
}

const historyNodes = 3

func (h *past) open(ctx context.Context, node string, readOnly bool) (*raw.Store, error) {
	return raw.Open(ctx, raw.Options{Bucket: h.bucket, Stream: "orders", Codec: "zstd", Node: node, ReadOnly: readOnly, Gather: 5 * time.Millisecond,
		Now: func() time.Time { return time.UnixMilli(h.now.Load()) }})
}

func fromStart(context.Context) (int64, error) { return 0, nil }

// at calls f for many partitions at once, as a node does.
func (h *past) at(partitions []int, parallel int, f func(p record.Partition) error) error {
	slots, failed := make(chan struct{}, parallel), make(chan error, 1)
	var all sync.WaitGroup
	for _, n := range partitions {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if err := f(benchPartition(n)); err != nil {
				select {
				case failed <- err:
				default:
				}
			}
		})
	}
	all.Wait()
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

func (h *past) of(node int) (out []int) {
	for p := node; p < h.partitions; p += historyNodes {
		out = append(out, p)
	}
	return out
}

func (h *past) all() (out []int) {
	for p := range h.partitions {
		out = append(out, p)
	}
	return out
}

// commit lets one node store a record of each of some partitions.
func (h *past) commit(ctx context.Context, s *raw.Store, partitions []int, offset int64, value []byte) error {
	return h.at(partitions, len(partitions), func(p record.Partition) error {
		b := &record.Batch{Partition: p, First: offset, Next: offset + 1, Records: []record.Record{{Offset: offset, Value: value}}}
		st, err := s.Append(ctx, p, []*record.Batch{b.Weigh(nil)})
		if err == nil && !st.Ours {
			err = fmt.Errorf("%v: %+v", p, st)
		}
		return err
	})
}

// measureHistory is what raw costs on object storage: a start, reading and searching beside a long
// history, and the requests of a year.
func measureHistory(ctx context.Context, b *bench) error {
	h := &past{bucket: &far{FaultBucket: storetest.NewFaultBucket()}, partitions: 1000}
	if b.records <= 120_000 {
		h.partitions = 90
	}
	h.now.Store(time.Now().Truncate(24 * time.Hour).Add(2 * time.Hour).UnixMilli()) // behind the hour in which nodes fold
	value := make([]byte, 200)
	for i := range value {
		value[i] = byte('a' + rand.IntN(26))
	}
	for _, years := range slices.Compact([]int{1, max(1, b.years)}) {
		h.name = fmt.Sprintf("year %d: ", years)
		if err := h.grow(ctx, years*365, value); err != nil {
			return err
		}
		b.report.add(h.name+"segments", "all", []float64{float64(h.bucket.segments.Load())})
		if err := h.search(ctx, b); err != nil {
			return err
		}
		if err := h.hour(ctx, b, value); err != nil {
			return err
		}
	}
	return nil
}

// start opens a node that takes some partitions over.
func (h *past) start(ctx context.Context, node string, partitions []int) (*raw.Store, error) {
	s, err := h.open(ctx, node, false)
	if err != nil {
		return nil, err
	}
	return s, h.at(partitions, len(partitions), func(p record.Partition) error { _, err := s.Begin(ctx, p, fromStart); return err })
}

// grow stores a commit a day of all partitions and folds it, until the history has so many days.
func (h *past) grow(ctx context.Context, days int, value []byte) error {
	s, err := h.start(ctx, "old", h.all())
	if err != nil {
		return err
	}
	defer s.Close()
	for ; h.days < days; h.next++ {
		if err := h.commit(ctx, s, h.all(), h.next, value); err != nil {
			return err
		}
		if err := h.endDay(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (h *past) endDay(ctx context.Context, s *raw.Store) error {
	h.days++
	h.now.Add(24 * time.Hour.Milliseconds())
	return s.Fold(ctx)
}

// search looks for times and offsets as a process that has just started.
func (h *past) search(ctx context.Context, b *bench) error {
	h.bucket.slow.Store(true)
	defer h.bucket.slow.Store(false)
	p := benchPartition(0)
	var times, reads []float64
	for range 10 * b.runs {
		s, err := h.open(ctx, "", true)
		if err != nil {
			return err
		}
		if _, err := s.Head(ctx, p); err != nil {
			return err
		}
		begin := time.Now()
		at, err := s.Since(ctx, p, time.UnixMilli(h.now.Load()).Add(-time.Duration(1+rand.IntN(h.days))*24*time.Hour))
		if err != nil {
			return err
		}
		times = append(times, time.Since(begin).Seconds())
		begin = time.Now()
		if err := s.Read(ctx, p, record.Span{From: at, To: at + 1}, func(*record.Batch) error { return nil }); err != nil {
			return err
		}
		reads = append(reads, time.Since(begin).Seconds())
	}
	b.report.add(h.name+"the offset of a time", "s", times, aim{AtMost: 0.5})
	b.report.add(h.name+"one commit by its offset", "s", reads)
	return nil
}

// hour lets three nodes store an hour of records that trickle, one a partition every five seconds.
// Then one node restarts, another reads the hour, and it is folded.
func (h *past) hour(ctx context.Context, b *bench, value []byte) error {
	var nodes []*raw.Store
	for n := range historyNodes {
		s, err := h.start(ctx, fmt.Sprint("node-", n), h.of(n))
		if err != nil {
			return err
		}
		defer s.Close()
		nodes = append(nodes, s)
	}
	h.bucket.taken()
	const commits = 720
	hour := record.Span{From: h.next, To: h.next + commits}
	for ; h.next < hour.To; h.next++ {
		for n, s := range nodes {
			if err := h.commit(ctx, s, h.of(n), h.next, value); err != nil {
				return err
			}
		}
		h.now.Add(5000)
	}
	writes, reads := h.bucket.taken()
	b.report.add(h.name+"writes for a commit of a node", "each", []float64{float64(writes) / commits / historyNodes})
	b.report.add(h.name+"reads for a commit of a node", "each", []float64{float64(reads) / commits / historyNodes})
	err := h.timed(b, fmt.Sprintf("a node takes over all %d partitions", h.partitions), 3, func() (*raw.Store, error) { return h.start(ctx, "new", h.all()) })
	if err != nil {
		return err
	}
	if err := h.timed(b, "reading an hour of all partitions", 10, func() (*raw.Store, error) { return h.read(ctx, hour) }); err != nil {
		return err
	}
	return h.year(ctx, b, float64(writes), float64(reads))
}

// timed reports the time and the requests of a process that has just started, and the heap that it
// holds afterwards.
func (h *past) timed(b *bench, what string, seconds float64, f func() (*raw.Store, error)) error {
	h.bucket.slow.Store(true)
	defer h.bucket.slow.Store(false)
	var took, asked, held []float64
	for range b.runs {
		h.bucket.taken()
		before, begin := liveHeap(), time.Now()
		s, err := f()
		if err != nil {
			return err
		}
		writes, reads := h.bucket.taken()
		took, asked = append(took, time.Since(begin).Seconds()), append(asked, float64(writes+reads))
		held = append(held, liveHeap()-before)
		s.Close()
	}
	b.report.add(h.name+what, "s", took, aim{AtMost: seconds})
	b.report.add(h.name+"requests for that", "all", asked)
	b.report.add(h.name+"heap after that", "MiB", held)
	return nil
}

// liveHeap returns the MiB that are reachable. The second collection empties pools.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func (h *past) read(ctx context.Context, span record.Span) (*raw.Store, error) {
	s, err := h.open(ctx, "", true)
	if err != nil {
		return nil, err
	}
	return s, h.at(h.all(), 32, func(p record.Partition) error {
		n := int64(0)
		err := s.Read(ctx, p, span, func(b *record.Batch) error { n += int64(len(b.Records)); return nil })
		if err == nil && n != span.Len() {
			err = fmt.Errorf("%v has %d records, want %d", p, n, span.Len())
		}
		return err
	})
}

// year folds the hour as a day is folded, and adds up what a year costs at the prices of S3: $5 for a
// million writes and listings, $0.40 for a million reads. Deletions are free.
func (h *past) year(ctx context.Context, b *bench, writes, reads float64) error {
	s, err := h.start(ctx, "folding", h.all())
	if err != nil {
		return err
	}
	defer s.Close()
	h.bucket.taken()
	begin, used := time.Now(), ownCPU()
	if err := h.endDay(ctx, s); err != nil {
		return err
	}
	b.report.add(h.name+"folding the hour into segments", "s", []float64{time.Since(begin).Seconds()})
	b.report.add(h.name+"processor time of that", "s", []float64{(ownCPU() - used).Seconds()})
	foldWrites, foldReads := h.bucket.taken()
	// An hour of commits, 24 times a day; folding reads each object once, and writes each segment once.
	writes, reads = (writes*24+float64(foldWrites))*365, (reads*24+float64(foldReads)*24)*365
	b.report.add(h.name+"writes and listings of commits and folding", "millions", []float64{writes / 1e6})
	b.report.add(h.name+"reads of commits and folding", "millions", []float64{reads / 1e6})
	b.report.add(h.name+"price of these requests at S3", "$", []float64{writes*5/1e6 + reads*0.4/1e6})
	return nil
}
