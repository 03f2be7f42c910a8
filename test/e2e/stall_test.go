//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// corruptFirstBatch sets the length of the topic's first batch to 1 in the test broker's log file.
func (b *bed) corruptFirstBatch() (repair func()) {
	b.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...))
	harness.Must(b, err)
	defer client.Close()
	dirs, err := kadm.NewClient(client).DescribeAllLogDirs(b.Context(), nil)
	harness.Must(b, err)
	file, err := os.OpenFile(filepath.Join(dirs.Sorted()[0].Dir, b.topic.Name+"-0", "00000000000000000000.log"), os.O_RDWR, 0)
	harness.Must(b, err)
	b.Cleanup(func() { file.Close() })
	const lengthAt = 8
	original := make([]byte, 4)
	_, err = file.ReadAt(original, lengthAt)
	harness.Must(b, err)
	write := func(length []byte) {
		_, err := file.WriteAt(length, lengthAt)
		harness.Must(b, err)
	}
	write([]byte{0, 0, 0, 1})
	return func() { write(original) }
}

func TestCorruptBrokerLogBlocksTheStream_Long(t *testing.T) {
	suite.NeedsOurOwn(t, servers.EnvBrokers)
	t.Parallel()
	b := lay(t, 1, nil)
	b.Send(harness.Plain(0, 5, 10)...)
	repair := b.corruptFirstBatch()
	b.node.Start()
	b.node.WaitUntil("the stream to be blocked", 2*time.Minute, func(s harness.StreamStatus) bool { return s.State == "blocked" })
	if _, status := b.node.Ask("status"); !strings.Contains(status, "at offset 0: CORRUPT_MESSAGE") {
		t.Errorf("the status does not name the error:\n%s", status)
	}
	repair()
	b.node.WaitUntil("recovery", time.Minute, func(s harness.StreamStatus) bool { return s.State == "running" && s.Complete(5) })
	b.stop()
}

func TestValidateFlagsAGroupWithoutOffsets_Long(t *testing.T) {
	t.Parallel()
	b := lay(t, 1, func(s *harness.Stream) { s.Source.Kafka.Start = "committed" })
	b.Send(harness.Plain(0, 5, 10)...)
	b.node.Start()
	b.node.Says(time.Minute, "has no committed offsets for "+b.topic.Name)
	b.complete(5)
	b.stop()
	if code, said := b.node.Ask("validate", "--connect"); code != 0 {
		t.Errorf("with committed offsets, validate exits with code %d:\n%s", code, said)
	}
	b.stream.Source.Kafka.Group += "-typo"
	if code, said := suite.Node(t, "b", b.stream).Ask("validate", "--connect"); code != 1 || !strings.Contains(said, "-typo has no committed offsets") {
		t.Errorf("with a misspelled group, validate exits with code %d:\n%s", code, said)
	}
}
