package node

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// A rebuild compares the digests of all nodes, which may run release 0.2.0.
func TestQueriesDigestIsThatOfEarlierReleases(t *testing.T) {
	s := &pipeline.Config{Name: "orders", Sinks: []pipeline.SinkConfig{{Name: "archive"}, {Name: "db", From: "b"}},
		Functions: []tables.FunctionConfig{{Name: "f", Takes: []string{"text"}, Returns: "text", Wasm: "/opt/f.wasm", Fuel: 1000, Memory: 1 << 20}},
		Tables: []tables.Config{
			{Name: "a", SQL: "select \"n\"\nfrom orders", Expect: map[string]string{"small": "n < 9", "large": "n > 0"}},
			{Name: "b", SQL: "select * from a", Warn: map[string]string{"odd": "n % 2 = 1"}}}}
	type released struct { // tables.Config, as release 0.2.0 prints it
		Name, SQL string
		Expect    map[string]string
	}
	text := fmt.Sprintf("%q %q", []released{{"a", s.Tables[0].SQL, s.Tables[0].Expect}, {"b", s.Tables[1].SQL, nil}}, map[string]string{"db": "b"}) +
		` "f" ["text"] "text" "f.wasm" "" 1000 1048576`
	want := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	if got := QueriesDigest(s); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if s.TableMisfits = tables.RejectMisfits; QueriesDigest(s) == want {
		t.Error("an option that changes rows does not change the digest")
	}
}
