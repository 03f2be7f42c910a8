package raw_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// interruptedBucket calls a function before each request that it names.
type interruptedBucket struct {
	objstore.Bucket
	before func(op, key string)
}

func (b interruptedBucket) Dirs(ctx context.Context, prefix string) ([]string, error) {
	b.before("dirs", prefix)
	return b.Bucket.Dirs(ctx, prefix)
}

func (b interruptedBucket) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	b.before("list", prefix)
	return b.Bucket.List(ctx, prefix, after, limit)
}

func (b interruptedBucket) Create(ctx context.Context, key string, body []byte) error {
	b.before("create", key)
	return b.Bucket.Create(ctx, key, body)
}

// openCleaner returns the last process that has taken a partition. Its clock is so far ahead that all objects seem old.
func openCleaner(t *testing.T, bucket objstore.Bucket) *bench {
	b := openStore(t, raw.Options{Bucket: bucket, Fold: time.Minute, Now: func() time.Time { return time.Now().Add(time.Hour) }})
	b.p.Number++
	b.begin(0)
	return b
}

func TestCleaningSparesALogThatTookAPartitionMeanwhile(t *testing.T) {
	url := memURL()
	open(t, url).begin(0)
	newcomer, armed := open(t, url), false
	cleaner := openCleaner(t, interruptedBucket{openBucket(t, url), func(op, key string) {
		if armed && op == "dirs" && strings.HasSuffix(key, "/logs/") {
			armed = false
			newcomer.begin(0)
			newcomer.put(0, 10)
		}
	}})
	armed = true
	if err := cleaner.Fold(t.Context()); err != nil || armed {
		t.Fatalf("Fold: %v; the logs were listed: %v", err, !armed)
	}
	next := open(t, url)
	next.begin(10)
	next.clean()
}

func TestCleaningSparesALogThatIsTakingAPartition(t *testing.T) {
	url := memURL()
	cleaner, entries := openCleaner(t, openBucket(t, url)), 0
	newcomer := openStore(t, raw.Options{Bucket: interruptedBucket{openBucket(t, url), func(op, key string) {
		if op != "create" || !strings.Contains(key, "/owners/") {
			return
		}
		if entries++; entries == 2 { // the claim and the log's first object are stored
			if err := cleaner.Fold(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}}})
	newcomer.begin(0)
	open(t, url).begin(0)
}

func TestAProcessCleansAsSoonAsItHasTakenAPartition(t *testing.T) {
	url, listed := memURL(), false
	b := openStore(t, raw.Options{Bucket: interruptedBucket{openBucket(t, url), func(op, key string) {
		listed = listed || op == "dirs" && strings.HasSuffix(key, "/logs/")
	}}})
	if err := b.Fold(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.begin(0)
	listed = false
	if err := b.Fold(t.Context()); err != nil || !listed {
		t.Fatalf("Fold: %v; the logs were listed: %v", err, listed)
	}
}

func TestAProcessThatDoesNotCleanListsTheOwnersOnceAPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		url, listings := memURL(), 0
		openStore(t, raw.Options{Bucket: openBucket(t, url), Codec: "null"}).begin(0)
		idle := openStore(t, raw.Options{Codec: "null", Fold: 30 * time.Second, Bucket: interruptedBucket{openBucket(t, url), func(op, key string) {
			if op == "list" && strings.HasSuffix(key, "/owners/") {
				listings++
			}
		}}})
		listings = 0
		for range 90 {
			if err := idle.Fold(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if listings != 3 {
			t.Errorf("the owner table was listed %d times in three periods", listings)
		}
	})
}

// An erasure waits for a suspended process only until its log has expired.
func TestAProcessDeletesACommitThatArrivesAfterALongSuspension(t *testing.T) {
	for _, c := range []struct {
		period time.Duration
		folded bool
	}{
		{time.Minute, true},
		{time.Minute, false},
		{time.Hour, false}, // an erasure may stop waiting before the period has passed
	} {
		folded := c.folded
		synctest.Test(t, func(t *testing.T) {
			bucket := openBucket(t, memURL())
			successor := openStore(t, raw.Options{Bucket: bucket, Codec: "null", Fold: c.period})
			armed, lateKey := false, ""
			var lines strings.Builder
			sleeper := openStore(t, raw.Options{Codec: "null", Fold: c.period, Log: slog.New(slog.NewTextHandler(&lines, nil)), Bucket: interruptedBucket{bucket, func(op, key string) {
				if !armed || op != "create" {
					return
				}
				armed, lateKey = false, key
				successor.begin(10)
				successor.put(10, 20)
				time.Sleep(3 * time.Minute)
				if !folded { // the log must stay, because it has the only copy of a commit
					return
				}
				if err := successor.Fold(t.Context()); err != nil {
					t.Error(err)
				}
			}}})
			sleeper.begin(0)
			sleeper.put(0, 5)
			if err := sleeper.FoldThrough(t.Context(), time.Now()); err != nil { // so that older objects can always be deleted
				t.Fatal(err)
			}
			sleeper.put(5, 10)
			armed = true
			stored, _ := sleeper.Append(t.Context(), sleeper.p, batches(sleeper.p, 10, 20))
			_, err := bucket.Read(t.Context(), lateKey)
			if stored.Ours || errors.Is(err, objstore.ErrNotFound) != folded {
				t.Errorf("folded %v: the commit gives %+v, and reading %s gives %v", folded, stored, lateKey, err)
			}
			if strings.Contains(lines.String(), "an outdated commit may have records") == folded {
				t.Errorf("folded %v: the log has %q", folded, &lines)
			}
			successor.clean()
			sleeper.begin(20)
			sleeper.put(20, 30)
			openStore(t, raw.Options{Bucket: bucket}).clean()
		})
	}
}
