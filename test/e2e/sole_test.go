//go:build e2e

package e2e

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// soleSink is the only sink of a stream without raw, with an independent reader of its record ids.
type soleSink struct {
	sink        harness.Sink
	ids         func() []string
	atLeastOnce bool
}

// killSoleSink kills the nodes of a stream without raw while records arrive. After each kill the sink
// must have every record below the group's offsets, and in the end all of them. It returns the records.
func killSoleSink(t *testing.T, to soleSink, nodes, kills int) []harness.Record {
	t.Helper()
	topic := suite.Topic(t, 3, nil)
	stream := suite.Stream(topic, "")
	stream.Sinks, stream.State = []harness.Sink{to.sink}, map[string]any{"to": "file://" + harness.Dir(t), "shared": nodes > 1}
	all := make([]*harness.Node, nodes)
	for i := range all {
		all[i] = suite.Node(t, string(rune('a'+i)), stream).Start()
	}
	producer, dice := suite.Producer(t, topic), rand.New(rand.NewPCG(1, 2))
	producer.Begin(500)
	committed := func() (sum int64) {
		for _, at := range suite.Committed(t, topic) {
			sum += max(at, 0)
		}
		return sum
	}
	for n := range kills {
		before := committed()
		harness.Await(t, "offsets to advance", 3*time.Minute, func() (string, bool) { return "", committed() > before })
		time.Sleep(time.Duration(dice.IntN(1000)) * time.Millisecond)
		all[n%nodes].Kill()
		offsets, has := suite.Committed(t, topic), map[string]bool{}
		for _, id := range to.ids() {
			has[id] = true
		}
		acked := producer.Acked()
		for i, id := range suite.IDs(topic, acked) {
			if r := acked[i]; r.Offset < offsets[r.Partition] && !has[id] {
				t.Fatalf("offset %d of partition %d is committed, but the sink lacks offset %d", offsets[r.Partition], r.Partition, r.Offset)
			}
		}
		all[n%nodes].Start()
	}
	acked := producer.End()
	harness.Await(t, "all offsets to be committed", 3*time.Minute, func() (string, bool) { return "", committed() == int64(len(acked)) })
	for _, node := range all {
		if code := node.Stop(); code != 0 {
			t.Errorf("node %s exited with code %d", node.ID, code)
		}
	}
	ids, audit := to.ids(), []string{"audit", "--rows", "--values"}
	if to.atLeastOnce {
		ids, audit = distinct(ids), audit[:1]
	}
	harness.SameIDs(t, "the sink", ids, suite.IDs(topic, acked))
	if code, printed := all[0].Ask(audit...); code != 0 {
		t.Errorf("%q exited with code %d:\n%s", audit, code, printed)
	}
	return acked
}

func distinct(ids []string) (out []string) {
	seen := map[string]bool{}
	for _, id := range ids {
		if !seen[id] {
			seen[id], out = true, append(out, id)
		}
	}
	return out
}

func soleParquet(t *testing.T, nodes, kills int) {
	lake := "file://" + harness.Dir(t)
	sink := harness.ToParquet("lake", lake)
	sink.Parquet.Shared, sink.Deadline = nodes > 1, ""
	acked := killSoleSink(t, soleSink{sink: sink, ids: func() []string { return suite.LakeIDs(t, lake, "s") }}, nodes, kills)
	harness.SameRecords(t, "the lake", suite.Lake(t, lake, "s"), acked)
}

func solePostgres(t *testing.T, nodes, kills int) {
	dsn := suite.Database(t)
	killSoleSink(t, soleSink{sink: harness.ToPostgres("db", dsn), ids: func() []string { return harness.TableIDs(t, dsn, "orders") }}, nodes, kills)
}

func TestSoleParquetSurvivesAKill_Long(t *testing.T) {
	t.Parallel()
	soleParquet(t, 1, 1)
}

func TestSoleParquetOnTwoNodes_Long(t *testing.T) {
	t.Parallel()
	soleParquet(t, 2, 8)
}

func TestSolePostgresOnTwoNodes_Long(t *testing.T) {
	t.Parallel()
	solePostgres(t, 2, 8)
}
