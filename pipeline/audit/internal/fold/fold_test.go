package fold

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

// newKeys returns Keys that sort on disk.
func newKeys(t *testing.T, partitions ...*record.Partition) *Keys {
	keys := New(partitions)
	keys.changes.Memory, keys.moved.Memory, keys.rows.Memory = 200, 200, 200
	t.Cleanup(func() { keys.Close() })
	return keys
}

func rowsOf(t *testing.T, keys *Keys) map[record.Partition]map[int64]*Key {
	t.Helper()
	defer keys.Close()
	if err := keys.Fold(t.Context()); err != nil {
		t.Fatal(err)
	}
	all, c := map[record.Partition]map[int64]*Key{}, keys.Cursor(t.Context())
	for _, p := range keys.partitions[1:] {
		for offset := range int64(10) {
			key, err := c.At(p, offset)
			if err != nil {
				t.Fatal(err)
			}
			if key != nil && all[*p] == nil {
				all[*p] = map[int64]*Key{}
			}
			if key != nil {
				all[*p][offset] = key
			}
		}
	}
	return all
}

func TestTruncateRemovesTheEarlierRecordsOfItsTopic(t *testing.T) {
	p0, p1, other := &record.Partition{Topic: "t"}, &record.Partition{Topic: "t", Number: 1}, &record.Partition{Topic: "u"}
	for _, applied := range []bool{true, false} {
		keys := newKeys(t, p0, p1, other)
		keys.Add("gone", Position{p0, 0, 9, false}, Change{Rejected: applied})
		keys.Add("again", Position{p0, 1, 1, false}, Change{})
		keys.Truncate(Position{p0, 2, 5, false}, applied)
		keys.Add("again", Position{p0, 3, 1, false}, Change{Unchanged: []string{"x"}})
		keys.Add("before", Position{p1, 0, 4, false}, Change{})
		keys.Add("after", Position{p1, 1, 6, false}, Change{})
		keys.Add("elsewhere", Position{other, 0, 1, false}, Change{})
		all := rowsOf(t, keys)
		_, supplied := all[*p0][3].Supplier("x")
		if (all[*p0][0] == nil) != applied || (all[*p1][0] == nil) != applied || supplied == applied || all[*p1][1] == nil || all[*other][0] == nil {
			t.Errorf("applied %v: the rows are %v, and x is supplied: %v", applied, all, supplied)
		}
		if ignored := keys.IgnoredTruncates(); (len(ignored) == 0) != applied {
			t.Errorf("applied %v: the ignored truncates are %v", applied, ignored)
		}
	}
}

func TestAnyOrderGivesTheSameRows(t *testing.T) {
	p0, p1 := &record.Partition{Topic: "t"}, &record.Partition{Topic: "t", Number: 1}
	records := []struct {
		key       string
		at        Position
		unchanged []string
	}{
		{"kept", Position{p0, 0, 9, false}, nil},
		{"kept", Position{p0, 1, 8, false}, []string{"y"}},
		{"kept", Position{p0, 2, 7, false}, []string{"x", "y"}},
		{"gone", Position{p0, 3, 1, false}, nil},
		{"gone", Position{p1, 0, 1, true}, nil},
		{"again", Position{p1, 1, 1, false}, nil},
		{"again", Position{p1, 2, 2, true}, nil},
		{"again", Position{p0, 4, 3, false}, []string{"x"}},
	}
	for range 200 {
		order := rand.Perm(len(records))
		keys := newKeys(t, p0, p1)
		for _, i := range order {
			keys.Add(records[i].key, records[i].at, Change{Unchanged: records[i].unchanged})
		}
		all := rowsOf(t, keys)
		rows := all[*p0]
		if len(all) != 1 || len(rows) != 2 || rows[2] == nil || rows[4] == nil {
			t.Fatalf("order %v: the rows are %v, want offsets 2 and 4 of partition 0", order, all)
		}
		x, _ := rows[2].Supplier("x")
		y, _ := rows[2].Supplier("y")
		if deleted, _ := rows[4].Supplier("x"); x != records[1].at || y != records[0].at || !deleted.Deleted {
			t.Fatalf("order %v: the suppliers are %+v, %+v and %+v", order, x, y, deleted)
		}
	}
}

func TestRejectedRecordCountsUntilALaterOne(t *testing.T) {
	p := &record.Partition{Topic: "t"}
	changes := []Change{{}, {Rejected: true}, {Rejected: true, Unchanged: []string{"x"}}, {Unchanged: []string{"x"}}}
	for range 50 {
		first := func(n int) map[int64]*Key {
			keys := newKeys(t, p)
			for _, i := range rand.Perm(n) {
				keys.Add("k", Position{Partition: p, Offset: int64(i)}, changes[i])
			}
			return rowsOf(t, keys)[*p]
		}
		rows := first(3)
		if at, rejected := rows[0].Rejected(); len(rows) != 2 || !reflect.DeepEqual(rows[2], rows[0]) || !rejected || at.Offset != 2 {
			t.Fatalf("the rows are %v, want the written offset 0 and the rejected offset 2", rows)
		}
		rows = first(4)
		by, _ := rows[3].Supplier("x")
		if _, rejected := rows[3].Rejected(); len(rows) != 1 || rejected || by.Offset != 1 {
			t.Fatalf("the rows are %v and x comes from offset %d, want row 3 with the value of the rejected offset 1", rows, by.Offset)
		}
	}
}

func TestUnchangedFieldFollowsChangesOfTheKey(t *testing.T) {
	p0, p1 := &record.Partition{Topic: "t"}, &record.Partition{Topic: "t", Number: 1}
	keys := newKeys(t, p0, p1)
	remove := func(key string, at Position, newKey string) {
		keys.Leave(key, at, newKey)
		keys.Add(key, at, Change{})
	}
	// Key a becomes b and then c, all at one time, and is used again. The delete of lost is not in raw.
	keys.Add("b", Position{p0, 0, 5, false}, Change{Unchanged: []string{"x", "y"}, OldKey: "a"})
	keys.Add("b", Position{p0, 1, 5, false}, Change{Unchanged: []string{"x"}})
	remove("b", Position{p0, 2, 5, true}, "c")
	keys.Add("a", Position{p1, 0, 5, false}, Change{})
	remove("a", Position{p1, 1, 5, true}, "b")
	keys.Add("c", Position{p1, 2, 5, false}, Change{Unchanged: []string{"x", "y"}, OldKey: "b"})
	keys.Add("a", Position{p1, 3, 5, false}, Change{})
	remove("a", Position{p1, 4, 5, true}, "d")
	keys.Add("e", Position{p1, 5, 5, false}, Change{Unchanged: []string{"x"}, OldKey: "lost"})
	rows := rowsOf(t, keys)[*p1]
	x, _ := rows[2].Supplier("x")
	y, _ := rows[2].Supplier("y")
	if _, found := rows[5].Supplier("x"); x != (Position{p1, 0, 5, false}) || y != (Position{p0, 1, 5, false}) || found {
		t.Errorf("the suppliers are %+v and %+v, and that of e is found: %v", x, y, found)
	}
}
