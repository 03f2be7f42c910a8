package rowset

import (
	"fmt"
	"testing"
)

func TestEveryOuterRowHasAGroup(t *testing.T) {
	g := Groups{Rows: []int32{1, 0, 3}, Owners: []int32{2, 2, 2, 5}, Outer: []int32{0, 2, 4, 5}}
	got := ""
	for owner, group := range g.Each(func(group []int32) []int32 { return group[:min(len(group), 1)] }).All() {
		got += fmt.Sprint(owner, group)
	}
	if want := "0 []2 [1]4 []5 [3]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOuterKeepsOneRowWithoutAMatch(t *testing.T) {
	if got, want := fmt.Sprint(Outer([]int32{0, 0, 3, 3, 3, 4}, []int32{3, 4})), "[0 3 4 5] [0 5]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
