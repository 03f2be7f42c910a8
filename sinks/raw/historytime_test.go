package raw

import (
	"context"
	"encoding/base64"
	"math"
	"math/rand/v2"
	"sort"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// outline is a bucket with the names of many segments. It makes their headers when they are read,
// and counts requests.
type outline struct {
	objstore.Bucket
	series         *objstore.Series
	header         func(first, next int64, blocks []blockEntry) []byte
	starts         []blockEntry // of the segments, in order
	end            int64
	blocks         int // in each segment
	listed, looked int
}

func (b *outline) key(i int) string {
	s := historySegment{written: time.UnixMilli(b.starts[i].written)}
	return b.series.Key(b.starts[i].first, s.label())
}

func (b *outline) List(_ context.Context, _, after string, limit int) (out []objstore.Entry, err error) {
	b.listed += max(1, (limit+999)/1000)
	last := len(b.starts) - 1
	from := sort.Search(len(b.starts), func(i int) bool { return b.key(last-i) > after })
	for i := last - from; i >= 0 && len(out) < limit; i-- {
		out = append(out, objstore.Entry{Key: b.key(i)})
	}
	return out, nil
}

// index returns the blocks of segment i, which are equally long.
func (b *outline) index(i int) (blocks []blockEntry) {
	from, to := b.starts[i], blockEntry{first: b.end, written: b.starts[i].written + 1000}
	if i+1 < len(b.starts) {
		to = b.starts[i+1]
	}
	for k := range int64(b.blocks) {
		n := int64(b.blocks)
		e := blockEntry{first: from.first + (to.first-from.first)*k/n, written: from.written + (to.written-from.written)*k/n, commits: 1}
		blocks = append(blocks, e)
	}
	return append(blocks, to)
}

func (b *outline) ReadRange(_ context.Context, key string, off, n int64) ([]byte, error) {
	b.looked++
	i := sort.Search(len(b.starts), func(i int) bool { return b.key(i) <= key })
	blocks := b.index(i)
	body := b.header(b.starts[i].first, blocks[b.blocks].first, blocks[:b.blocks])
	return body[off:min(off+n, int64(len(body)))], nil
}

func newOutline(t *testing.T) (*outline, *history) {
	b := &outline{blocks: 100}
	h := newPartition(t, b, "zstd").history
	b.series = &h.series
	b.header = func(first, next int64, blocks []blockEntry) []byte {
		codec, _ := avrofile.NewCodec("zstd")
		var same objstore.Nonce
		m := meta(h.stream, h.c.partition, first, same)
		(&totals{next: next}).describe(m)
		var index []byte
		last := blockEntry{first: first}
		for _, e := range blocks {
			index, last = appendEntry(index, last, e, 50_000), e
		}
		m["twgd.index"] = base64.StdEncoding.EncodeToString(index)
		out, _ := appendSealed(nil, codec, m, same)
		return out
	}
	return b, h
}

// TestSince_Slow compares the search for a time with a plain one, and counts its requests: at even
// rates, with busy days and quiet nights, and with a stream that grows tenfold in ten years.
func TestSince_Slow(t *testing.T) {
	rates := map[string]func(day float64) float64{
		"even":    func(float64) float64 { return 1 },
		"nights":  func(day float64) float64 { return 1.01 + math.Sin(day*2*math.Pi) },
		"growing": func(day float64) float64 { return math.Exp(day / 1500) },
	}
	for _, size := range []struct{ days, perDay, most int }{{365, 1, 2}, {3650, 33, 9}} {
		for name, rate := range rates {
			b, h := newOutline(t)
			b.end = 1_000_000
			began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
			for i := range size.days * size.perDay {
				day := float64(i) / float64(size.perDay)
				b.starts = append(b.starts, blockEntry{first: b.end, written: began.UnixMilli() + int64(day*86400)*1000})
				b.end += 1000 + int64(1_700_000*rate(day))/int64(size.perDay)
			}
			rng := rand.New(rand.NewPCG(3, 4))
			sum, most := 0, 0
			const rounds = 30
			for range rounds {
				at := began.UnixMilli() - 86_400_000 + rng.Int64N(int64(size.days+2)*86_400_000)
				b.listed, b.looked = 0, 0
				got, found, err := h.since(t.Context(), 0, time.UnixMilli(at))
				// The last block that begins before that time, and the one before it.
				i := max(0, sort.Search(len(b.starts), func(i int) bool { return b.starts[i].written >= at })-1)
				blocks := b.index(i)[:b.blocks]
				k := max(0, sort.Search(b.blocks, func(k int) bool { return blocks[k].written >= at })-1)
				want, least := blocks[k].first, blocks[max(0, k-1)].first
				if k == 0 && i > 0 {
					least = b.index(i - 1)[b.blocks-1].first
				}
				if err != nil || !found || got.From > want || got.From < least || got.To < want {
					t.Fatalf("%s, %d segments: %v, %v, %v for %d, want %d", name, len(b.starts), got, found, err, at, want)
				}
				sum, most = sum+b.listed+b.looked, max(most, b.listed+b.looked)
			}
			t.Logf("%s, %d segments: %.1f requests, at most %d", name, len(b.starts), float64(sum)/rounds, most)
			if most > size.most {
				t.Errorf("%s, %d segments: %d requests", name, len(b.starts), most)
			}
		}
	}
	_, h := newOutline(t)
	if _, found, err := h.since(t.Context(), 0, time.Now()); found || err != nil {
		t.Error(found, err)
	}
}

// TestRequests counts what the simple questions cost.
func TestRequests(t *testing.T) {
	b, h := newOutline(t)
	for i := range int64(3000) {
		b.starts = append(b.starts, blockEntry{first: i * 100_000, written: i * 86_400_000})
	}
	b.end = 300_000_000
	f := func(what string, listed, looked int, ask func() bool) {
		t.Helper()
		b.listed, b.looked = 0, 0
		if ok := ask(); !ok || b.listed != listed || b.looked != looked {
			t.Errorf("%s: %v, %d listings and %d reads, want %d and %d", what, ok, b.listed, b.looked, listed, looked)
		}
	}
	end := func() bool { return first(h.end(t.Context())) == b.end }
	f("the end", 1, 1, end)
	f("when an offset was written", 1, 1, func() bool {
		return first(h.written(t.Context(), 123_456_789)).Equal(time.UnixMilli(1234*86_400_000 + 56*864_000))
	})
	b.blocks = 4000
	f("the end, with a long index", 1, 1, end)
	b.blocks = 20_000
	f("the end, with an index that is too long for one read", 1, 2, end)
}

func first[T any](v T, ok bool, err error) (none T) {
	if err != nil || !ok {
		return none
	}
	return v
}
