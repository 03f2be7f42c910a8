package raw

import (
	"reflect"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// FuzzCommit checks that parseCommit accepts only valid commits, and allocates no more than the
// input justifies.
func FuzzCommit(f *testing.F) {
	at, of := time.UnixMilli(1_700_000_000_000), identity(record.Partition{Topic: "t", Number: 3})
	for _, b := range []*record.Batch{
		{First: 0, Next: 5, Records: []record.Record{{Offset: 0, Key: []byte("k"), Headers: []record.Header{{Key: "\xff"}}}, {Offset: 3, Value: []byte{}}}},
		{First: 7, Next: 9},
		{First: 9, Next: 100, Gap: "retention"},
	} {
		entries, count := appendCommit(nil, kindRecord, of, []*record.Batch{b}, at)
		f.Add(entries, int64(count))
	}
	f.Fuzz(func(t *testing.T, entries []byte, count int64) {
		c, err := parseCommit(nil, entries, count, of)
		if err != nil {
			return
		}
		if c.first < 0 || c.next <= c.first || len(c.records)*smallest > len(entries) || c.gap != "" && len(c.records) > 0 {
			t.Fatalf("%+v", c)
		}
		b := &record.Batch{First: c.first, Next: c.next, LeaderEpoch: c.epoch, Records: c.records, Gap: c.gap}
		mustFollow(c.first, []*record.Batch{b})
		again, n := appendCommit(nil, kindRecord, of, []*record.Batch{b}, c.written)
		if d, err := parseCommit(nil, again, int64(n), of); err != nil || int64(n) != count || d.first != c.first || d.next != c.next || len(d.records) != len(c.records) {
			t.Fatalf("%+v was written and read back as %+v, %v", c, d, err)
		}
	})
}

// FuzzBlock checks that a block of several commits is decoded only as it was written, and that no
// commit takes part of another one.
func FuzzBlock(f *testing.F) {
	at, of := time.UnixMilli(1_700_000_000_000), identity(record.Partition{Topic: "t", Number: 3})
	var block []byte
	count := 0
	for _, b := range []*record.Batch{
		{First: 0, Next: 5, Records: []record.Record{{Offset: 0, Key: []byte("k")}, {Offset: 3, Value: []byte{}}}},
		{First: 5, Next: 9},
		{First: 9, Next: 100, Gap: "retention"},
		{First: 100, Next: 101, Records: []record.Record{{Offset: 100, Headers: []record.Header{{Key: "\xff"}}}}},
	} {
		n := 0
		block, n = appendCommit(block, kindRecord, of, []*record.Batch{b}, at)
		count += n
		f.Add(block, int64(count))
	}
	f.Fuzz(func(t *testing.T, entries []byte, count int64) {
		decode := func(entries []byte, count int64) (all []commit, err error) {
			d, err := decodeBlock(nil, entries, count, of)
			for err == nil && d.left > 0 {
				var c commit
				if c, err = d.next(); err == nil {
					all = append(all, c)
				}
			}
			return all, err
		}
		all, err := decode(entries, count)
		if err != nil {
			return
		}
		var again []byte
		entriesAgain := 0
		for _, c := range all {
			b := &record.Batch{First: c.first, Next: c.next, LeaderEpoch: c.epoch, Records: c.records, Gap: c.gap}
			mustFollow(c.first, []*record.Batch{b})
			n := 0
			again, n = appendCommit(again, kindRecord, of, []*record.Batch{b}, c.written)
			entriesAgain += n
		}
		same, err := decode(again, int64(entriesAgain))
		if err != nil || int64(entriesAgain) != count || !reflect.DeepEqual(all, same) {
			t.Fatalf("%+v was written and read back as %+v, %v", all, same, err)
		}
	})
}
