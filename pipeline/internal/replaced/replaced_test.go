package replaced

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// searchOf makes a record of each word: its key, then ! if it is erased, - if it deletes, ? if it was rejected, and 1 if
// it is in the second partition. Its index is its offset and its timestamp.
func searchOf(words string) *Search {
	s := &Search{Partitions: []record.Partition{{Topic: "t"}, {Topic: "t", Number: 1}}, Erased: map[record.Partition]record.SpanSet{}, Rejected: map[record.Partition]record.SpanSet{}}
	records := map[record.Partition][]record.Record{}
	for i, word := range strings.Fields(words) {
		p := s.Partitions[strings.Count(word, "1")]
		records[p] = append(records[p], record.Record{Offset: int64(i), Timestamp: int64(i), Key: []byte(word[:1]), Value: []byte(word)})
		for mark, sets := range map[string]map[record.Partition]record.SpanSet{"!": s.Erased, "?": s.Rejected} {
			if strings.Contains(word, mark) {
				sets[p] = record.NewSpanSet(append(sets[p].Spans(), only(int64(i)))...)
			}
		}
	}
	s.Read = func(_ context.Context, p record.Partition, span record.Span, f func(*record.Record) error) (err error) {
		for _, r := range records[p] {
			if err == nil && span.Overlaps(only(r.Offset)) {
				err = f(&r)
			}
		}
		return err
	}
	return s
}

func TestReplicasLeaveOutOnlyWhatAnErasedLatestRecordHadReplaced(t *testing.T) {
	key := Key{Identify: func(_ context.Context, _ record.Partition, r *record.Record) (string, bool, error) {
		return RowOfBytes(r.Key), strings.Contains(string(r.Value), "-"), nil
	}}
	for _, c := range []struct {
		name, records string
		replica       sinks.Keying
		want          string
	}{
		{"the latest record", "a b a a! b", sinks.Keying{}, "[0 2]"},
		{"a later record stays", "a a! a", sinks.Keying{}, "[]"},
		{"only a rejected record follows", "a a! a?", sinks.Keying{}, "[0]"},
		{"the erased record was rejected", "a a!?", sinks.Keying{}, "[]"},
		{"an earlier one in another partition", "a1 a!", sinks.Keying{}, "[0]"},
		{"a later one in another partition", "a a! a1", sinks.Keying{}, "[]"},
		{"deletes still apply", "a a- a!", sinks.Keying{}, "[0]"},
		{"an erased delete", "a a-!", sinks.Keying{}, "[0]"},
		{"an erased delete that is ignored", "a a-!", sinks.Keying{IgnoreDeletes: true}, "[]"},
		{"an ignored delete follows", "a a! a-", sinks.Keying{IgnoreDeletes: true}, "[0]"},
		{"a key of the record's fields", "a a!", sinks.Keying{Columns: []string{"id"}}, "[0]"},
		{"an unrelated key", "a a!", sinks.Keying{Columns: []string{"id"}, FromValue: true}, "[]"},
	} {
		found := map[record.Partition]Lists{}
		err := searchOf(c.records).Find(t.Context(), key, found)
		if err != nil {
			t.Fatal(err)
		}
		store := &Store{Bucket: storetest.NewFaultBucket(), Stream: "s"}
		var got []int64
		for p, lists := range found {
			if err := store.Add(t.Context(), "request", p, lists); err != nil {
				t.Fatal(err)
			}
			set, err := store.Offsets(t.Context(), p, ListsFor(c.replica, false))
			if err != nil {
				t.Fatal(err)
			}
			for offset := range int64(len(c.records)) {
				if set.Overlaps(only(offset)) {
					got = append(got, offset)
				}
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: offsets %v are left out, want %s", c.name, got, c.want)
		}
	}
}

func TestErasedRowWithoutATimestampIsUnorderedOnlyBesideAnotherPartition(t *testing.T) {
	key := Key{Identify: func(_ context.Context, _ record.Partition, r *record.Record) (string, bool, error) {
		return RowOfBytes(r.Key), false, nil
	}}
	for records, want := range map[string]bool{"a": false, "b1": false, "a1": true} {
		s := searchOf(records)
		s.Erased[s.Partitions[0]] = record.NewSpanSet(only(5))
		s.ReadOlder = func(_ context.Context, _ Key, p record.Partition, _ record.Span, visit func(Write)) error {
			if p == s.Partitions[0] {
				visit(Write{Offset: 5, Timestamp: -1, Row: RowOfBytes([]byte("a"))})
			}
			return nil
		}
		err := s.Find(t.Context(), key, map[record.Partition]Lists{})
		if err != nil || s.Unordered != want {
			t.Errorf("beside %s: unordered is %v; %v", records, s.Unordered, err)
		}
	}
}
