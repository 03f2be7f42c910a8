package node

import (
	"testing"

	"github.com/stream-arrow/twgd/pipeline"
)

func TestAClusterThatNeedsAnOperatorLeadsEachVerdict(t *testing.T) {
	unread := pipeline.Status{Name: "orders", Verdict: pipeline.Verdict{Level: "warn", Text: "58 partitions are not assigned"}}
	blocked := pipeline.Status{Name: "bills", Verdict: pipeline.Verdict{Level: "bad", Text: "sink db blocked"}}
	deduplicated := []pipeline.Config{{Name: "orders"}, {Name: "clicks", Dedup: pipeline.DedupConfig{Mode: "drop"}}}
	f := func(cluster, level, text string, stream pipeline.Status, configs ...pipeline.Config) {
		t.Helper()
		st := Status{Cluster: []byte(cluster), Streams: []pipeline.Status{stream}}
		st.showClusterFault(configs)
		if got := st.Streams[0].Verdict; got.Level != level || got.Text != text {
			t.Errorf("with the cluster %s: got %v, want %s %q", cluster, got, level, text)
		}
	}
	const restoring = `{"state": "restoring", "mend": "run twgd restore"}`
	f(restoring, "bad", "run twgd restore", unread)
	f(restoring, "bad", "run twgd restore; until then, duplicates pass into the sinks of clicks", unread, deduplicated...)
	f(restoring, "bad", "run twgd restore; also: sink db blocked", blocked)
	f(`{"state": "no_quorum", "mend": "1 of 3 voters: start b, c again"}`, "bad", "the cluster has no quorum: 1 of 3 voters: start b, c again", unread)
	for _, cluster := range []string{"", "null", `{"state": "restoring"}`} {
		f(cluster, "warn", unread.Verdict.Text, unread)
	}
}
