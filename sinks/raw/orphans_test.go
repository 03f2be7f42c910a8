package raw_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// overtaken runs a function once, before an entry of owners is created.
type overtaken struct {
	objstore.Bucket
	by func()
}

func (b *overtaken) Create(ctx context.Context, key string, body []byte) error {
	if f := b.by; f != nil && strings.Contains(key, "/owners/") {
		b.by = nil
		f()
	}
	return b.Bucket.Create(ctx, key, body)
}

func TestAdopter(t *testing.T) {
	for name, want := range map[string]int{"the owner has ended": 1, "a claim was abandoned": 1, "a reader is faster": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := storetest.NewFaultBucket()
				slow := &overtaken{Bucket: bucket}
				owner, s := openStore(t, raw.Options{Bucket: bucket}), openStore(t, raw.Options{Bucket: slow})
				owner.begin(0)
				owner.put(0, 10)
				switch name {
				case "a claim was abandoned":
					failing := openStore(t, raw.Options{Bucket: &faulty{Bucket: bucket, script: []string{"no"}}})
					if _, err := failing.Begin(t.Context(), orders, from(0)); err == nil {
						t.Fatal("the takeover was completed")
					}
				case "a reader is faster":
					slow.by = func() { openStore(t, raw.Options{Bucket: bucket}).begin(10) }
				}
				adopter := s.Adopter()
				for round, want := range []int{0, 0, 0, want} {
					time.Sleep(raw.HeartbeatEvery)
					if err := adopter.Round(t.Context()); err != nil || len(s.Owned()) != want {
						t.Fatalf("round %d: it owns %v, %v", round, s.Owned(), err)
					}
				}
				s.holds(0, 10)
			})
		})
	}
}
