//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// TestAnyNodeShowsAll: each node of a cluster says who reads which partition. When one is killed the others
// name its partitions, until the group has given them to somebody.
func TestAnyNodeShowsAll(t *testing.T) {
	t.Parallel()
	topic := suite.Topic(t, 6, nil)
	raw := suite.Bucket(t, "raw")
	var nodes []*harness.Node
	for _, id := range []string{"a", "b", "c"} {
		s := suite.Stream(topic, raw)
		s.Source.Kafka.Session = "15s"
		nodes = append(nodes, suite.Node(t, id, s))
	}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	// seen is who reads each partition, as a node says.
	seen := func(n *harness.Node) (readers, verdict string) {
		_, body, err := n.Get("/overview")
		if err != nil {
			return err.Error(), ""
		}
		var o struct {
			Streams []struct {
				Verdict    struct{ Text string }
				Partitions []struct{ Node string }
			}
		}
		if err := json.Unmarshal(body, &o); err != nil || len(o.Streams) != 1 {
			return fmt.Sprint(err), ""
		}
		for _, p := range o.Streams[0].Partitions {
			readers += p.Node
		}
		return readers, o.Streams[0].Verdict.Text
	}
	shared := func(readers string, among string, each int) bool {
		for _, id := range among {
			if strings.Count(readers, string(id)) != each {
				return false
			}
		}
		return len(readers) == 6
	}
	for _, n := range nodes {
		harness.Await(t, n.ID+" to show that each node reads two partitions", time.Minute, func() (string, bool) {
			readers, _ := seen(n)
			return readers, shared(readers, "abc", 2)
		})
	}
	release := suite.HoldRebalance(t, topic)
	nodes[1].Kill()
	harness.Await(t, "two partitions without a reader", patience, func() (string, bool) {
		_, verdict := seen(nodes[0])
		return verdict, strings.HasPrefix(verdict, "node b is unreachable, so 2 partitions are not read")
	})
	release()
	harness.Await(t, "the others to read them", patience, func() (string, bool) {
		readers, verdict := seen(nodes[2])
		return readers + ": " + verdict, shared(readers, "ac", 3) && !strings.Contains(verdict, "reachable")
	})
}
