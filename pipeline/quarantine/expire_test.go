package quarantine

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

var noon = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

// put stores a file that was closed some seconds after noon, and returns its key.
func put(b *storetest.FaultBucket, stream, sink string, seconds int) string {
	key := File{Stream: stream, Sink: sink, Time: noon.Add(time.Duration(seconds) * time.Second), Node: "n~i"}.key()
	b.Put(key, nil)
	return key
}

func TestExpireDeletesOnlyTheOldFilesOfTheStream(t *testing.T) {
	b := storetest.NewFaultBucket()
	for i := range expiryPage + 1 {
		put(b, "s", "db", -1-i)
	}
	put(b, "s", "former", -1)
	b.Put("s/db/0-notes.txt", nil)
	want := []string{"s/db/0-notes.txt", put(b, "s", "db", 0), put(b, "s", "lake", 1), put(b, "s2", "db", -1)}
	n, err := Expire(t.Context(), b, "s", noon)
	if got := slices.Sorted(slices.Values(b.Keys())); err != nil || n != expiryPage+2 || !slices.Equal(got, want) {
		t.Errorf("Expire returns %d, %v, and leaves %q, want %q", n, err, got, want)
	}
}

func TestRequestsOfExpireDoNotGrowWithTheFilesThatStay(t *testing.T) {
	b := storetest.NewFaultBucket()
	for i := range 3 * expiryPage {
		put(b, "s", "db", i)
	}
	requests := 0
	b.Fault(func(storetest.Call) storetest.Fault {
		requests++
		return storetest.None
	})
	if n, err := Expire(t.Context(), b, "s", noon); n != 0 || err != nil || requests != 2 {
		t.Errorf("Expire returns %d, %v after %d requests, want 2", n, err, requests)
	}
}
