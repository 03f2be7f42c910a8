package recovery

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Agents that see different gaps in one window lease it under one name. Other windows have other
// names.
func TestClaimNames(t *testing.T) {
	p := record.Partition{Topic: "o", Number: 3}
	f := func(from, to, grid int64, want string) {
		t.Helper()
		if got := (window{p, record.Span{From: from, To: to}}).claim("s", "k", grid); got != "recovery/s/k/"+p.Path()+"/"+want {
			t.Errorf("[%d, %d) of %d: %s", from, to, grid, got)
		}
	}
	f(0, 50, 50, "00000000000000000000")
	f(17, 50, 50, "00000000000000000000")
	f(17, 18, 50, "00000000000000000000")
	f(50, 100, 50, "00000000000000000050")
	f(17, 50, 0, "00000000000000000017")
}

// Two agents begin with different windows, urgency is kept in groups, and no agent's order changes
// when another starts.
func TestAgentsBeginApart(t *testing.T) {
	p := record.Partition{Topic: "o"}
	name := func(w window) string { return w.claim("s", "k", 0) }
	all := func() (due []window) {
		for i := range int64(3 * apart) {
			due = append(due, window{p, record.Span{From: i, To: i + 1}})
		}
		return due
	}
	met, firsts := 0, map[window]int{}
	for i := range 20 {
		due := all()
		apartFrom(due, fmt.Sprintf("node-%d~x", i), name)
		firsts[due[0]]++
		for n, w := range due {
			if w.s.From/apart != int64(n/apart) {
				t.Fatalf("%v is taken as number %d", w.s, n)
			}
		}
		again := all()
		slices.Reverse(again[:apart])
		apartFrom(again, fmt.Sprintf("node-%d~x", i), name)
		if !slices.Equal(due, again) {
			t.Error("the order depends on how windows were found")
		}
	}
	for _, n := range firsts {
		met += n - 1
	}
	if met > 6 { // of 20 windows out of 64, three match by chance
		t.Errorf("%d of 20 agents begin where another does", met)
	}
}

// Eight sightings tell how long offsets have been in raw, to an eighth of the margin.
func TestSightings(t *testing.T) {
	var s sightings
	start := time.Unix(0, 0)
	margin := 80 * time.Second
	f := func(at time.Duration, next, want int64) {
		t.Helper()
		if got := s.see(next, start.Add(at), margin); got != want {
			t.Errorf("after %v: old is %d, want %d", at, got, want)
		}
	}
	f(0, 100, 0)
	f(79*time.Second, 100, 0)
	f(80*time.Second, 100, 100)
	f(81*time.Second, 200, 100)
	f(85*time.Second, 300, 100) // within an eighth of the last, so it counts from the next sighting
	f(91*time.Second, 300, 100)
	f(161*time.Second, 300, 200)
	f(170*time.Second, 300, 200)
	f(171*time.Second, 300, 300)
	for i := range int64(1000) {
		s.see(300+i, start.Add(200*time.Second+time.Duration(i)*time.Second), margin)
		if len(s.seen) > 9 {
			t.Fatalf("%d sightings are kept", len(s.seen))
		}
	}
}

func TestEachOwnerKeepsOneOfItsPartitions(t *testing.T) {
	partition := func(n int32) record.Partition { return record.Partition{Topic: "orders", Number: n} }
	owners := map[record.Partition]string{}
	for n, node := range []string{"a", "a", "b", "a", "b", "c", "a"} {
		owners[partition(int32(n))] = node
	}
	var behind []window
	for _, n := range []int32{6, 5, 4, 3, 2, 1} { // 0 has no backlog
		behind = append(behind, window{p: partition(n)})
	}
	got := slices.SortedFunc(maps.Keys(lendable(behind, owners)), record.Partition.Compare)
	if want := []record.Partition{partition(3), partition(4), partition(6)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
