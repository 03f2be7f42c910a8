package nodeconfig

import "testing"

func TestDemandTellsUnsetSizesFromThoseSetToTheirDefault(t *testing.T) {
	c, err := parse(`
version: 2
streams:
  - name: orders
    source: {http: {listen: "127.0.0.1:8080"}}
    raw: {to: "file:///data/raw"}
    sinks: [{name: a, queue: 64MiB, parquet: {to: "file:///data/a"}}, {name: b, parquet: {to: "file:///data/b"}}]
  - name: refunds
    source: {files: {from: "file:///data/in"}}
    raw: {to: "file:///data/raw"}
    budget: 64MiB
`)
	if err != nil {
		t.Fatal(err)
	}
	if d := c.Demand(); d.UnsetBudgets != 64<<20 || d.UnsetQueues != 64<<20 || !d.ReadsFiles {
		t.Errorf("the demand is %+v", d)
	}
}
