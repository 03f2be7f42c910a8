package fold

import (
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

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
		var keys Keys
		for _, i := range order {
			keys.Add(records[i].key, records[i].at, Change{Unchanged: records[i].unchanged})
		}
		all := keys.Rows()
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
		var keys Keys
		for _, i := range rand.Perm(3) {
			keys.Add("k", Position{Partition: p, Offset: int64(i)}, changes[i])
		}
		rows := keys.Rows()[*p]
		if at, rejected := rows[0].Rejected(); len(rows) != 2 || rows[2] != rows[0] || !rejected || at.Offset != 2 {
			t.Fatalf("the rows are %v, want the written offset 0 and the rejected offset 2", rows)
		}
		keys.Add("k", Position{Partition: p, Offset: 3}, changes[3])
		rows = keys.Rows()[*p]
		by, _ := rows[3].Supplier("x")
		if _, rejected := rows[3].Rejected(); len(rows) != 1 || rejected || by.Offset != 1 {
			t.Fatalf("the rows are %v and x comes from offset %d, want row 3 with the value of the rejected offset 1", rows, by.Offset)
		}
	}
}

func TestUnchangedFieldFollowsChangesOfTheKey(t *testing.T) {
	p0, p1 := &record.Partition{Topic: "t"}, &record.Partition{Topic: "t", Number: 1}
	var keys Keys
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
	rows := keys.Rows()[*p1]
	x, _ := rows[2].Supplier("x")
	y, _ := rows[2].Supplier("y")
	if _, found := rows[5].Supplier("x"); x != (Position{p1, 0, 5, false}) || y != (Position{p0, 1, 5, false}) || found {
		t.Errorf("the suppliers are %+v and %+v, and that of e is found: %v", x, y, found)
	}
}
