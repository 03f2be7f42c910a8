package tables

import (
	"encoding/json"
	"testing"
)

func TestStatusOfSeveralNodes(t *testing.T) {
	node := func(lake, db int64) []Status {
		g := New(Definitions{Stream: "orders", Tables: []Config{
			{Name: "clean", SQL: "select * from orders", Expect: map[string]string{"positive": "n > 0"}},
			{Name: "large", SQL: "select n from clean where n > 9"},
			{Name: "unused", SQL: "select n from clean"},
		}}, nil, true)
		for _, k := range []struct {
			sink, table string
			n           int64
		}{{"archive", "", 0}, {"lake", "clean", lake}, {"db", "large", db}} {
			tap, err := g.Tap(k.sink, k.table, nil)
			if err != nil {
				t.Fatal(err)
			}
			tap.Committed(Tally{"clean": {Written: 10 * k.n, Rejected: 3 * k.n, Rules: map[string]int64{"positive": 2 * k.n}}, "large": {Filtered: 10 * k.n}})
		}
		g.Status() // must not change what the next call returns
		return g.Status()
	}
	all := Merge(Merge(nil, node(3, 1)), node(1, 4))
	for i, want := range []string{
		`{"name":"clean","from":"orders","sinks":["lake"],"written":50,"filtered":0,"rejected":15,"rules":{"positive":10},"by_sink":{` +
			`"db":{"written":50,"filtered":0,"rejected":15,"rules":{"positive":10}},"lake":{"written":40,"filtered":0,"rejected":12,"rules":{"positive":8}}}}`,
		`{"name":"large","from":"clean","sinks":["db"],"written":0,"filtered":50,"rejected":0,"by_sink":{"db":{"written":0,"filtered":50,"rejected":0}}}`,
		`{"name":"unused","from":"clean","sinks":[],"written":0,"filtered":0,"rejected":0,"by_sink":{}}`,
	} {
		if got, _ := json.Marshal(all[i]); string(got) != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if got := all[0].Failed(); got != 5 {
		t.Errorf("%d records failed in the query, want 5", got)
	}
}

func TestStatusCountsTheTableOfAReplica(t *testing.T) {
	g := New(Definitions{Stream: "orders", Tables: []Config{{Name: "open", SQL: "select * from orders where n > 0"}}}, nil, true)
	tap, err := g.Tap("current", "open", nil)
	if err != nil {
		t.Fatal(err)
	}
	tap.KeepLatest(keyed{})
	tap.Committed(Tally{"open": {Written: 3, Filtered: 2}})
	if got := g.Status()[0]; len(got.Sinks) != 1 || got.Written != 3 || got.BySink["current"].Filtered != 2 {
		t.Errorf("the status is %+v", got)
	}
}
