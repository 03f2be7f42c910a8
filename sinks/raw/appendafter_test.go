package raw_test

import (
	"context"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// preparingBucket is a slow bucket that can receive objects in advance. It fails the test if an
// object of a log is created before its predecessor.
type preparingBucket struct {
	objstore.Bucket
	t                *testing.T
	transfer, create time.Duration

	mu             sync.Mutex
	random         *rand.Rand // nil: no faults
	newest         string     // later objects have smaller names
	open, mostOpen int        // prepared objects
}

// draw returns a delay of about d, and whether the request fails.
func (b *preparingBucket) draw(d time.Duration) (time.Duration, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.random == nil {
		return d, false
	}
	return time.Duration(b.random.Int64N(2*int64(d))) + 1, b.random.IntN(12) == 0
}

func (b *preparingBucket) count(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.open += n
	b.mostOpen = max(b.mostOpen, b.open)
}

func (b *preparingBucket) Create(ctx context.Context, key string, body []byte) error {
	time.Sleep(b.transfer)
	return b.store(ctx, key, body)
}

func (b *preparingBucket) store(ctx context.Context, key string, body []byte) error {
	if !strings.Contains(key, "/logs/") {
		return b.Bucket.Create(ctx, key, body)
	}
	delay, refused := b.draw(b.create)
	if time.Sleep(delay); refused {
		return errNo
	}
	err := b.Bucket.Create(ctx, key, body)
	b.mu.Lock()
	if err == nil && b.newest != "" && key > b.newest {
		b.t.Errorf("%s was created after %s", path.Base(key), path.Base(b.newest))
	}
	if err == nil {
		b.newest = key
	}
	b.mu.Unlock()
	if _, lost := b.draw(b.create); lost {
		return &objstore.Error{Op: "create", Key: key, Kind: objstore.ErrUnknown}
	}
	return err
}

func (b *preparingBucket) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	body, err := b.Bucket.ReadRange(ctx, key, off, n)
	delay, failed := b.draw(b.create)
	if time.Sleep(delay); failed {
		return nil, errNo
	}
	return body, err
}

func (b *preparingBucket) Prepare(_ context.Context, key string, body []byte) objstore.Prepared {
	b.count(1)
	delay, failed := b.draw(b.transfer)
	if time.Sleep(delay); failed {
		b.count(-1)
		return nil
	}
	return preparedObject{b, key, body}
}

type preparedObject struct {
	bucket *preparingBucket
	key    string
	body   []byte
}

func (o preparedObject) Discard(context.Context) { o.bucket.count(-1) }

func (o preparedObject) Create(ctx context.Context) error {
	defer o.Discard(ctx)
	return o.bucket.store(ctx, o.key, o.body)
}

// appendRun starts n commits of three offsets each at once, and returns their results in order.
func appendRun(ctx context.Context, s *raw.Store, p record.Partition, first int64, n int) []sinks.Stored {
	results := make([]sinks.Stored, n)
	var previous chan struct{}
	for i := range results {
		next, after, returned := batches(p, first+3*int64(i), first+3*int64(i+1)), previous, make(chan struct{})
		go func() {
			defer close(returned)
			if after == nil {
				results[i], _ = s.Append(ctx, p, next)
			} else {
				results[i], _ = s.AppendAfter(ctx, p, next, after)
			}
		}()
		previous = returned
	}
	<-previous
	return results
}

// readOffsets returns the offsets of a partition's records, and its end.
func readOffsets(t *testing.T, s *raw.Store, p record.Partition) (got []int64, end int64) {
	t.Helper()
	err := s.Read(t.Context(), p, record.Span{To: 1 << 60}, func(b *record.Batch) error {
		for _, r := range b.Records {
			got = append(got, r.Offset)
		}
		end = b.Next
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return got, end
}

func TestCommitsOfOnePartitionAreSentAtOnceAndCreatedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := &preparingBucket{Bucket: storetest.NewFaultBucket(), t: t, transfer: time.Second, create: time.Millisecond}
		s := ownerOf(t, bucket, 1).Store
		s.TreatAllObjectsAsLarge()
		began := time.Now()
		for i, got := range appendRun(t.Context(), s, partition(0), 0, 8) {
			if !got.Ours || got.Next != int64(3*i+3) || got.Bytes == 0 {
				t.Errorf("commit %d: %+v", i, got)
			}
		}
		if took := time.Since(began); took > 3*bucket.transfer || bucket.mostOpen != 6 || bucket.open != 0 {
			t.Errorf("8 commits took %v; %d objects were sent in advance, and %d are left", took, bucket.mostOpen, bucket.open)
		}
		if got, _ := readOffsets(t, s, partition(0)); !slices.Equal(got, offsets(0, 24)) {
			t.Errorf("raw has the offsets %v", got)
		}
	})
}

// Each partition keeps several commits under way while requests fail and answers are lost, until
// another process takes over. It must find every acknowledged record, once and in order.
func TestCommitsThatFollowEachOtherSurviveFaultsAndTakeover(t *testing.T) {
	const partitions = 3
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			bucket := &preparingBucket{Bucket: storetest.NewFaultBucket(), t: t, transfer: 40 * time.Millisecond, create: 10 * time.Millisecond}
			s := ownerOf(t, bucket, partitions).Store
			s.TreatAllObjectsAsLarge()
			bucket.random = rand.New(rand.NewPCG(seed, 7))
			var acknowledged [partitions]int64
			var writers sync.WaitGroup
			for n := range int32(partitions) {
				writers.Go(func() {
					for lost := false; !lost; {
						for _, got := range appendRun(t.Context(), s, partition(n), acknowledged[n], 2+2*int(n)) {
							acknowledged[n], lost = max(acknowledged[n], got.Next), lost || got.Lost
						}
					}
				})
			}
			time.Sleep(2 * time.Second)
			next := ownerOf(t, bucket.Bucket, partitions).Store
			writers.Wait()
			for n, want := range acknowledged {
				if got, end := readOffsets(t, next, partition(int32(n))); want == 0 || end < want || !slices.Equal(got, offsets(0, end)) {
					t.Errorf("seed %d, partition %d: offsets %v, acknowledged up to %d", seed, n, got, want)
				}
			}
			if bucket.mostOpen < 2 || bucket.open != 0 {
				t.Errorf("seed %d: %d objects were sent in advance at once, and %d are left", seed, bucket.mostOpen, bucket.open)
			}
		})
	}
}
