//go:build e2e

package kill

import (
	"fmt"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// A node reads one partition's backlog into a slow bucket, so several of its objects are under way
// whenever it is killed. In each round a completion also fails, and the reply to another is lost.
func TestKillWhileUploadsOverlap(t *testing.T) {
	const records, size, kills = 4000, 100_000, 3
	faults, err := servers.NewS3Faults(suite.S3)
	harness.Must(t, err)
	t.Cleanup(func() { faults.Close() })
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	h := lay(t, faults.URL(bucket, "raw"), "", 1, func(s *harness.Stream) {
		s.Budget, s.Raw.Compression, s.Raw.Flush, s.Sinks = "128MiB", "null", harness.Flush{Bytes: "9MiB", Age: "1s"}, nil
	})
	want := h.producer.Send(harness.Plain(0, records, size)...)
	faults.SetLatency(4)
	n, completion := h.nodes[0], servers.S3Match{Op: "CompleteMultipartUpload", Key: "/logs/"}
	for range kills {
		faults.Add(servers.S3Fault{S3Match: completion, Do: servers.DropAnswer()}, servers.S3Fault{S3Match: completion, Do: servers.ErrorInOK("AccessDenied")})
		before := faults.Count(completion)
		n.Start()
		harness.Await(t, "three objects that were sent in advance", time.Minute, func() (string, bool) {
			sent := faults.Count(completion) - before
			return fmt.Sprint(sent), sent >= 3
		})
		time.Sleep(h.within(200 * time.Millisecond))
		n.Kill()
		harness.NotBeyondEnds(t, suite.Committed(t, h.topic), suite.RawEnds(t, h.raw, h.topic))
	}
	faults.SetLatency(0)
	n.Start()
	n.WaitUntil("the backlog in raw", 2*time.Minute, func(s harness.StreamStatus) bool { return s.Raw() == records })
	h.end()
	h.compareRaw(want)
}
