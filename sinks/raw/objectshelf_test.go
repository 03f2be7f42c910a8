package raw

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
)

// writtenLog is a cache with the objects that a process has written, one each second. Every third has no body.
type writtenLog struct {
	*objectCache
	t       *testing.T
	objects []*logObject
	reads   int // from the store
}

func writeLog(t *testing.T, objects int, fileSize int64) *writtenLog {
	w := &writtenLog{objectCache: newObjectCache(t.TempDir()), t: t}
	t.Cleanup(func() { w.close() })
	w.limit = fileSize
	codec, err := avrofile.NewCodec("snappy")
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(5, 6))
	for n := range objects {
		header := avrofile.Header{Size: 1 + rng.Int64N(50), Codec: codec}
		header.Sync[0], header.Sync[15] = byte(n), byte(rng.Uint32())
		body := make([]byte, int(header.Size)+n%3*rng.IntN(500))
		for i := range body {
			body[i] = byte(rng.Uint32())
		}
		o := &logObject{number: int64(n), logIndex: randomIndex(rng, 20), header: header, size: int64(len(body)), body: body}
		w.objects = append(w.objects, o)
		w.put(objectKey{"log", o.number}, o)
		time.Sleep(time.Second)
	}
	return w
}

// check compares what the cache returns for an object with what was written.
func (w *writtenLog) check(want *logObject) (got *cachedObject) {
	w.t.Helper()
	read := func(context.Context) (*logObject, error) {
		w.reads++
		return want, nil
	}
	for place := range int32(20) {
		o, entry, err := w.locate(w.t.Context(), objectKey{"log", want.number}, place, read)
		if err != nil || entry != want.entry(place) {
			w.t.Fatalf("object %d, place %d: got %+v, %v; want %+v", want.number, place, entry, err, want.entry(place))
		}
		got = o
	}
	if got.size != want.size || got.header.Size != want.header.Size || got.header.Sync != want.header.Sync || got.header.Codec != want.header.Codec {
		w.t.Fatalf("object %d has %d bytes and the header %+v, want %d and %+v", want.number, got.size, got.header, want.size, want.header)
	}
	body := w.read(got, 0, got.bodySize())
	if body == nil && got.bodySize() > 0 {
		w.reads++ // a reader now fetches its block
	} else if !bytes.Equal(body, want.body[want.header.Size:]) {
		w.t.Fatalf("object %d has another body", want.number)
	}
	return got
}

func (w *writtenLog) checkAll() {
	w.t.Helper()
	for _, o := range w.objects {
		w.check(o)
	}
}

func TestOldCommitsLeaveMemoryAndAreReadWithoutARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeLog(t, 1000, maxBodies)
		w.checkAll()
		if recent := int(indexAge / time.Second); len(w.kept) != recent || w.reads > 0 {
			t.Errorf("%d objects are in memory after %d requests, want %d and none", len(w.kept), w.reads, recent)
		}
		if !w.whole("log", []int64{0, 1, 500, 999}) || w.whole("log", []int64{1000}) {
			t.Error("the cache does not know which objects it has")
		}
	})
}

func TestShelvedObjectsThatWereOverwrittenAreFetchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeLog(t, 1000, 200_000)
		w.check(w.objects[900])
		if w.reads > 0 {
			t.Error("a recent object was fetched")
		}
		w.checkAll()
		if w.reads == 0 {
			t.Error("no object was overwritten")
		}
	})
}

func TestAShelvedObjectThatIsDamagedIsFetchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := writeLog(t, 100, maxBodies)
		w.forget(w.check(w.objects[1]))
		w.checkAll()
		if w.reads != 1 {
			t.Errorf("%d objects were fetched, want 1", w.reads)
		}
	})
}

func TestExpiredObjectsLeaveTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		w := writeLog(t, 3*shelfSize, maxBodies)
		w.expire(began.Add(shelfSize * time.Second))
		if len(w.shelves) != 2 || w.whole("log", []int64{shelfSize - 1}) || !w.whole("log", []int64{shelfSize}) {
			t.Errorf("%d shelves remain, want the last 2", len(w.shelves))
		}
		w.expire(time.Now())
		if len(w.shelves) > 0 || len(w.kept) > 0 || w.indexMemory != 0 {
			t.Errorf("%d shelves, %d objects and %d bytes of indexes remain", len(w.shelves), len(w.kept), w.indexMemory)
		}
	})
}
