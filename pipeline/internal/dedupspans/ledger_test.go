package dedupspans

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
)

var orders = record.Partition{Topic: "orders"}

func store(t *testing.T, l *Ledger, from, to int64, checked bool) {
	t.Helper()
	l.Add(orders, record.Span{From: from, To: to}, checked)
	if err := l.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, b objstore.Bucket, want string) {
	t.Helper()
	h, err := Read(t.Context(), b, "s")
	if err != nil || len(h) != 1 {
		t.Fatal(h, err)
	}
	if got := fmt.Sprint(h[orders.Path()].entry()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestProcessesKeepEachOthersSpansInFewObjects(t *testing.T) {
	b := storetest.NewFaultBucket()
	first, second := NewLedger(b, "s"), NewLedger(b, "s")
	store(t, first, 0, 10, false)
	store(t, second, 20, 30, true)
	store(t, first, 10, 15, true)
	store(t, NewLedger(b, "s"), 40, 40, true)
	expect(t, b, "{[0, 40) [[0, 15) [20, 30)] [[0, 10)]}")
	if keys := b.Keys(); len(keys) != 1 {
		t.Error(keys)
	}
}

// replacing calls a function after the first listing.
type replacing struct {
	objstore.Bucket
	then func()
}

func (r *replacing) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	defer r.then()
	r.then = func() {}
	return r.Bucket.List(ctx, prefix, after, limit)
}

func TestReaderFollowsAReplacedObject(t *testing.T) {
	b := storetest.NewFaultBucket()
	l := NewLedger(b, "s")
	store(t, l, 0, 10, false)
	expect(t, &replacing{b, func() { store(t, l, 10, 20, true) }}, "{[0, 20) [[0, 20)] [[0, 10)]}")
}

// failingUntil refuses writes before a time.
type failingUntil struct {
	objstore.Bucket
	end time.Time
}

func (f failingUntil) Replace(ctx context.Context, key string, body []byte) error {
	if time.Now().Before(f.end) {
		return errors.New("unavailable")
	}
	return f.Bucket.Replace(ctx, key, body)
}

func TestUncheckedSpansAreStoredPromptlyAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := storetest.NewFaultBucket()
		l := NewLedger(failingUntil{b, time.Now().Add(time.Second)}, "s")
		go l.Run(t.Context(), slog.New(slog.DiscardHandler))
		l.Add(orders, record.Span{To: 10}, false)
		time.Sleep(storeEvery + time.Second)
		expect(t, b, "{[0, 10) [[0, 10)] [[0, 10)]}")
		l.Add(orders, record.Span{From: 10, To: 20}, false)
		time.Sleep(storePause)
		expect(t, b, "{[0, 20) [[0, 20)] [[0, 20)]}")
		key := b.Keys()[0]
		time.Sleep(time.Hour)
		if b.Keys()[0] != key {
			t.Error("an idle stream writes its history again")
		}
	})
}

func TestUncheckedSpansAreJoinedButNeverForgotten(t *testing.T) {
	l := NewLedger(nil, "s")
	var all record.SpanSet
	for i := range int64(3 * maxSpans) {
		s := record.Span{From: i * i, To: i*i + 1}
		all.Add(s)
		l.Add(orders, s, false)
	}
	if got := l.history[orders.Path()].Unchecked; len(got.Spans()) != maxSpans || all.Difference(got).Len() > 0 {
		t.Error(got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"version":1,"partitions":{"t~00000000/0":{"read":{"from":0,"to":9},"passed":[{"from":0,"to":9}],"unchecked":[{"from":2,"to":4}]},"x":null}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		h, again := History{}, History{}
		if h.decode(body) != nil {
			return
		}
		first, _ := h.encode()
		err := again.decode(first)
		if second, _ := again.encode(); err != nil || !bytes.Equal(first, second) {
			t.Errorf("%s became %s: %v", first, second, err)
		}
	})
}
