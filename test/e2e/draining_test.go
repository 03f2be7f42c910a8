//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// A node that cannot write to raw keeps draining after the cluster has released it.
func TestANodeThatDrainsSlowlyIsReportedAsStopping_Long(t *testing.T) {
	t.Parallel()
	proxy, err := servers.NewS3Faults(suite.S3)
	harness.Must(t, err)
	t.Cleanup(func() { proxy.Close() })
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	b := lay(t, 3, func(s *harness.Stream) {
		s.Raw = harness.Raw{To: suite.S3.URL(bucket, "raw"), Flush: harness.Flush{Age: "100ms"}}
	})
	proxied := b.stream
	proxied.Raw.To = proxy.URL(bucket, "raw")
	slow := suite.Node(t, "slow", proxied)
	slow.Grace = "5m"
	nodes := []*harness.Node{b.node, suite.Node(t, "b", b.stream), slow}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	prints := func(n *harness.Node, command, pattern string) string {
		t.Helper()
		var text string
		harness.Await(t, command+" on "+n.ID+" to match "+pattern, patience, func() (string, bool) {
			_, text = n.Ask(command)
			return text, regexp.MustCompile(pattern).MatchString(text)
		})
		return text
	}
	sendToEach := func() {
		for partition := range int32(3) {
			b.Send(harness.Plain(partition, 5, 20)...)
		}
	}
	for _, n := range nodes {
		n.WaitUntil("one partition", patience, func(s harness.StreamStatus) bool { return len(s.Partitions) == 1 })
	}
	sendToEach()
	prints(b.node, "status", "caught up|keeping up")

	writes := servers.S3Match{Op: "PutObject"}
	proxy.Add(servers.S3Fault{S3Match: writes, Times: -1, Do: servers.Unavailable()})
	sendToEach()
	slow.WaitUntil("a failed write", patience, func(s harness.StreamStatus) bool { return s.State != "running" })
	release := suite.HoldRebalance(t, b.topic)
	slow.Terminate()

	prints(slow, "members", "no longer follows the cluster")
	status := prints(b.node, "status", "node slow is stopping, so 1 partition is not read")
	if strings.Contains(status, "unreachable") || strings.Contains(status, "restart") {
		t.Errorf("the status takes the node for a failed one:\n%s", status)
	}
	if _, members := b.node.Ask("members"); !regexp.MustCompile(`slow +terminating`).MatchString(members) {
		t.Errorf("the node is not listed as terminating:\n%s", members)
	}
	prints(slow, "members", "cluster group: stopping, size 3\n")

	release()
	proxy.Clear()
	if code := slow.Exit(2 * time.Minute); code != 0 {
		t.Errorf("the node exits with code %d", code)
	}
	prints(b.node, "members", "slow +left")
	prints(b.node, "status", "caught up|keeping up")
	harness.SameRecords(t, "raw", suite.RawByFastavro(t, b.raw, "s"), b.Acked())
}

// The cluster asks a node for a few seconds after its last check-in, although a quick stop ends sooner.
func TestANodeThatHasJustStoppedIsNotReportedAsUnreachable_Long(t *testing.T) {
	t.Parallel()
	b := lay(t, 3, func(s *harness.Stream) { s.Raw.To = suite.Bucket(t, "raw") })
	nodes := []*harness.Node{b.node, suite.Node(t, "b", b.stream), suite.Node(t, "c", b.stream)}
	harness.Gather(t, nodes)
	for _, n := range nodes {
		n.Start()
	}
	for _, n := range nodes {
		n.WaitUntil("one partition", patience, func(s harness.StreamStatus) bool { return len(s.Partitions) == 1 })
	}
	nodes[2].Stop()
	harness.Await(t, "the news of the stop", patience, func() (string, bool) {
		_, members := b.node.Ask("members")
		return members, !regexp.MustCompile(`c +active`).MatchString(members)
	})
	if _, status := b.node.Ask("status"); strings.Contains(status, "c: unreachable") || strings.Contains(status, "c is unreachable") {
		t.Errorf("the status takes the node for a failed one:\n%s", status)
	}
}
