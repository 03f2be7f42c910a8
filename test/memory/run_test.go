//go:build e2e

package memory

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/pprof/profile"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// backlog is a filled topic. Record n is in partition n % Partitions.
type backlog struct {
	harness.Topic
	records int
}

func produce(t *testing.T, topic harness.Topic, records int, value func(n int) []byte, opts ...kgo.Opt) backlog {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(suite.Kafka.Brokers()...), kgo.DefaultProduceTopic(topic.Name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.Lz4Compression())}, opts...)...)
	harness.Must(t, err)
	defer client.Close()
	result := kgo.AbortingFirstErrPromise(client)
	for n := range records {
		client.Produce(t.Context(), &kgo.Record{Partition: int32(n) % topic.Partitions, Value: value(n)}, result.Promise())
	}
	harness.Must(t, client.Flush(t.Context()))
	harness.Must(t, result.Err())
	return backlog{topic, records}
}

// load is a node whose streams each write the whole backlog to typed Parquet sinks.
type load struct {
	backlog
	t       *testing.T
	dir     string
	streams []harness.Stream
	lakes   []string
	voter   bool // the node is a cluster of one
	// beside, if set, is called with each status of the first stream. The run lasts until it returns true.
	beside func(node *harness.Node, status harness.StreamStatus) (done bool)

	heap int64 // bytes in the saved heap profile
	peak int64 // RSS of the last run
}

func newLoad(t *testing.T, b backlog, streams, sinks int, decode map[string]any) *load {
	l := &load{backlog: b, t: t, dir: harness.Dir(t)}
	for i := range streams {
		s := harness.Stream{Name: fmt.Sprint("s", i), Raw: harness.Raw{To: "file://" + l.dir + "/raw"},
			Decode: map[string]any{"value": decode}, Quarantine: map[string]any{"to": "file://" + l.quarantine()}}
		s.Source.Kafka = harness.Kafka{Brokers: suite.Kafka.Brokers(), Topics: []string{b.Name}, Group: b.Name + s.Name}
		for k := range sinks {
			name := fmt.Sprint("lake", k)
			// A shorter roll.age only saves the wait for the last files; the deadline is the default.
			s.Sinks = append(s.Sinks, harness.Sink{Name: name, Deadline: "5m",
				Parquet: &harness.Parquet{To: "file://" + filepath.Join(l.dir, name), Rows: "typed", Roll: harness.Roll{Age: "10s"}}})
			l.lakes = append(l.lakes, filepath.Join(l.dir, name, s.Name))
		}
		l.streams = append(l.streams, s)
	}
	return l
}

func (l *load) quarantine() string { return filepath.Join(l.dir, "quarantine") }

// run runs the node until every sink covers the backlog, and logs its resource usage.
func (l *load) run() *load {
	t := l.t
	t.Helper()
	node := suite.Node(t, "a", l.streams...)
	if l.voter {
		node.Alone()
	}
	method := node.LimitMemory(*limitMiB << 20)
	node.Start()
	begin := time.Now()
	var last harness.Usage
	harness.Await(t, "the sinks to cover the backlog", 5*time.Minute, func() (string, bool) {
		time.Sleep(200 * time.Millisecond) // the status of 500 partitions is not free
		l.sampleHeap(node)
		status, err := node.Status()
		usage, running := node.Usage()
		if !running {
			t.Fatalf("the node exited with code %d (-1: killed); last peak RSS %d MiB", node.Exit(time.Minute), last.PeakRSS>>20)
		}
		// A cgroup is not charged for pages of the binary that were already cached, so check here too.
		if last = usage; usage.PeakRSS > *limitMiB<<20 {
			t.Fatalf("peak RSS %d MiB exceeds the limit of %d MiB", usage.PeakRSS>>20, *limitMiB)
		}
		pending := slices.ContainsFunc(status.Streams, func(s harness.StreamStatus) bool { return !s.Complete(int64(l.records)) })
		if l.beside != nil && len(status.Streams) > 0 && !l.beside(node, status.Streams[0]) {
			pending = true
		}
		return fmt.Sprintf("%.2000s (error: %v)", status, err), len(status.Streams) == len(l.streams) && !pending
	})
	l.peak = last.PeakRSS
	t.Logf("peak RSS %d of %d MiB (%s), CPU %v, elapsed %v", last.PeakRSS>>20, *limitMiB, method, last.CPU, time.Since(begin).Round(time.Second))
	if code := node.Stop(); code != 0 {
		t.Fatalf("the node exited with code %d after SIGTERM", code)
	}
	return l
}

func (l *load) sampleHeap(node *harness.Node) {
	if *heapDir == "" {
		return
	}
	data, err := node.HeapProfile()
	if err != nil {
		return // run reports an exit
	}
	p, err := profile.ParseData(data)
	harness.Must(l.t, err)
	var inUse int64
	for _, s := range p.Sample {
		inUse += s.Value[len(s.Value)-1]
	}
	if inUse > l.heap {
		l.heap = inUse
		harness.Must(l.t, os.WriteFile(filepath.Join(*heapDir, l.t.Name()+".pprof"), data, 0o644))
	}
}

const countScript = `
import duckdb, json, sys
partitions, condition, *lakes = sys.argv[1:]
query = f"""select count(*), count(distinct seq) filter ({condition}), count(distinct filename)
    from (select __kafka_offset * {partitions} + __kafka_partition as seq, * from read_parquet(?, union_by_name = true, filename = true))"""
print(json.dumps([dict(zip(("Rows", "Correct", "Files"), duckdb.execute(query, [lake + "/**/*.parquet"]).fetchone())) for lake in lakes]))
`

// wantRows checks that each sink has exactly that many rows, all from different records and all meeting
// an SQL condition, in which seq is the number of the record.
func (l *load) wantRows(rows int, condition string) {
	l.t.Helper()
	var got []struct{ Rows, Correct, Files int }
	harness.Must(l.t, servers.PythonJSON(l.t.Context(), countScript, nil, &got, append([]string{fmt.Sprint(l.Partitions), condition}, l.lakes...)...))
	files := 0
	for i, lake := range l.lakes {
		files += got[i].Files
		if got[i].Rows != rows || got[i].Correct != rows {
			l.t.Errorf("%s has %d rows, of which %d are distinct and correct; want %d", lake, got[i].Rows, got[i].Correct, rows)
		}
	}
	l.t.Logf("%d Parquet files", files)
}
