package events

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"
)

func TestEqualEventsOfSeveralNodesAreMerged(t *testing.T) {
	down := func(node, sink string, at int64) Event {
		return Event{Node: node, Time: time.Unix(at, 0), Count: 2, Level: "WARN", Text: "down", About: map[string]string{"sink": sink, "error": "object of " + node, "rows": fmt.Sprint(at)}}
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

func TestOneCauseInManyTablesIsOneEventThatNamesOrCountsThem(t *testing.T) {
	f := func(want string, count int, tablesOfNodes ...[]string) {
		t.Helper()
		var all []Event
		for _, tables := range tablesOfNodes {
			kept := Open(filepath.Join(t.TempDir(), "events"))
			for i, table := range tables {
				slog.New(kept.Handler(slog.DiscardHandler)).Warn("down", "sink", "lake", "table", table, "failing_tables", i)
			}
			all = append(all, kept.List()...)
		}
		merged := Merge(all)
		if len(merged) != 1 || merged[0].String() != want || merged[0].Count != count {
			t.Errorf("got %+v, want %q %d times", merged, want, count)
		}
	}
	f("sink lake, table a: down", 3, []string{"a", "a"}, []string{"a"})
	f("sink lake, tables a, b: down", 2, []string{"b", "a"})
	f("sink lake, 5 tables, including a: down", 6, []string{"a", "b", "c"}, []string{"d"}, []string{"e", "a"})
}

func TestAnEventJoinsOneThatAnotherNodeHasRepeatedSince(t *testing.T) {
	repeated := Event{Node: "a", Since: new(time.Unix(100, 0)), Time: time.Unix(500, 0), Count: 5, Level: "WARN", Text: "down"}
	once := Event{Node: "b", Time: time.Unix(101, 0), Count: 1, Level: "WARN", Text: "down"}
	merged := Merge([]Event{once, repeated})
	if len(merged) != 1 || merged[0].Count != 6 {
		t.Errorf("got %+v", merged)
	}
}
