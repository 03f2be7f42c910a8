package events

import (
	"fmt"
	"testing"
	"time"
)

func TestEqualEventsOfSeveralNodesAreMerged(t *testing.T) {
	down := func(node, sink string, at int64) Event {
		return Event{Node: node, Time: time.Unix(at, 0), Count: 2, Level: "WARN", Text: "down", About: map[string]string{"sink": sink, "error": "object of " + node}}
	}
	leads := func(node string, at int64) Event {
		return Event{Node: node, Time: time.Unix(at, 0), Count: 1, Level: "INFO", Text: "leads"}
	}
	merged := Merge([]Event{down("a", "db", 901), down("a", "db", 5), leads("a", 1), down("b", "db", 903), down("b", "lake", 902), down("c", "db", 900), leads("c", 2)})
	got := ""
	for _, e := range merged {
		got += fmt.Sprintf("%s %s %s %v %d; ", e.Text, e.About["sink"], e.Node, e.Nodes, e.Count)
	}
	if want := "down db b [a b c] 6; down lake b [] 2; down db a [] 2; leads  c [] 1; leads  a [] 1; "; got != want || merged[0].Since.Unix() != 900 {
		t.Errorf("got %s since %v, want %s", got, merged[0].Since, want)
	}
}
