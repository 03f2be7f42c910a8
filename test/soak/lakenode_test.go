//go:build e2e

package soak

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var profiles = flag.String("profiles", "", "`directory` that receives the heap and goroutine profiles of each quarter of the run with changing topics")

// lakeNode loads each topic into a Delta table and an Iceberg table, with a commit a second.
type lakeNode struct {
	*harness.Node
	t               *testing.T
	bucket          *servers.S3Faults
	catalogRequests atomic.Int64
}

func startLakeNode(t *testing.T) *lakeNode {
	name, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	proxy, err := servers.NewS3Faults(suite.S3)
	harness.Must(t, err)
	t.Cleanup(func() { proxy.Close() })
	n := &lakeNode{t: t, bucket: proxy}
	lake, settings, _ := strings.Cut(proxy.URL(name, "lake"), "?")
	roll := map[string]string{"age": "1s"}
	catalog := map[string]string{"uri": n.startCatalog(lake + "/iceberg"), "storage": settings}

	stream := harness.Stream{Name: "s"}
	stream.Source.Kafka = harness.Kafka{Brokers: suite.Kafka.Brokers(), Regex: "^" + topicPrefix, Group: topicPrefix}
	stream.Raw = harness.Raw{To: proxy.URL(name, "raw"), Flush: harness.Flush{Age: "1s"}}
	stream.Decode = map[string]any{"value": map[string]string{"registry": "main"}}
	// An audit leaves the runtime's records of its goroutines on the heap, for later ones to use. The hourly default would
	// put the first audit into any quarter, depending on the time of day, and only that quarter would show the step.
	stream.Audit = map[string]any{"every": (*turnoverFor / 4).Truncate(time.Second).String()}
	stream.Quarantine = map[string]any{"to": proxy.URL(name, "quarantine")}
	stream.Sinks = []harness.Sink{
		{Name: "delta", Deadline: "1m", Other: map[string]any{"delta": map[string]any{"to": lake + "/delta/{topic}?" + settings, "roll": roll}}},
		{Name: "iceberg", Deadline: "1m", Other: map[string]any{"iceberg": map[string]any{"catalog": catalog, "table": "soak.{topic}", "roll": roll}}},
	}
	registry := map[string]any{"name": "main", "confluent": map[string][]string{"urls": {startRegistry(t)}}}
	n.Node = suite.Node(t, "lakes", stream)
	n.Registries = []any{registry}
	n.CommandLimit = 2*time.Minute + *turnoverFor/6 // the closing audit reads every file of the run
	// Each sample prints the heap profile, which keeps every stack that has ever allocated. That would take ever more of
	// the node's CPU time, so allocations are only recorded on request.
	n.Env = map[string]string{"GODEBUG": "memprofilerate=0"}
	if *profiles != "" {
		n.Env["GODEBUG"] = "memprofilerate=65536" // the default is too coarse for a small heap
	}
	n.Start()
	return n
}

// startCatalog returns the URL of a catalog in memory.
func (n *lakeNode) startCatalog(warehouse string) string {
	tables := catalogtest.New(warehouse)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.catalogRequests.Add(1)
		tables.ServeHTTP(w, r)
	}))
	n.t.Cleanup(server.Close)
	return server.URL
}

// sample is the state of a node at one time.
type sample struct {
	heap              float64
	connections       float64 // of its HTTP clients
	goroutines, files float64 // without those of the connections
	requests, commits float64 // since its start
	cpuSeconds        float64 // likewise
}

// pooledConnections is how many idle connections the clients of the bucket and of the catalog keep at most. The pools
// follow the largest recent burst of requests, so they are checked against this limit instead of for growth.
const pooledConnections = 2 * 100

func (n *lakeNode) sample() sample {
	connections := n.goroutinesIn("net/http.(*persistConn).readLoop")
	return sample{
		connections: connections,
		goroutines:  n.Metric("go_goroutines") - 2*connections,
		files:       n.Metric("process_open_fds") - connections,
		heap:        n.liveHeap(),
		requests:    float64(n.bucket.Traffic().All.Requests) + float64(n.catalogRequests.Load()),
		commits:     n.Metric("twg_sink_write_seconds_count"),
		cpuSeconds:  n.Metric("process_cpu_seconds_total"),
	}
}

// goroutinesIn returns how many have a function on their stack.
func (n *lakeNode) goroutinesIn(function string) (count float64) {
	text, err := n.Profile("goroutine?debug=2")
	harness.Must(n.t, err)
	return float64(strings.Count(string(text), "\n"+function+"("))
}

// liveHeap returns the MiB that are reachable. The second collection empties the pools.
func (n *lakeNode) liveHeap() float64 {
	_, err := n.Profile("heap?gc=1")
	harness.Must(n.t, err)
	text, err := n.Profile("heap?gc=1&debug=1")
	harness.Must(n.t, err)
	_, value, _ := strings.Cut(string(text), "# HeapAlloc = ")
	var bytes float64
	_, err = fmt.Sscan(value, &bytes)
	harness.Must(n.t, err)
	return bytes / (1 << 20)
}

// keepProfiles stores the node's profiles if -profiles is set.
func (n *lakeNode) keepProfiles(quarter int) {
	if *profiles == "" {
		return
	}
	harness.Must(n.t, os.MkdirAll(*profiles, 0o755))
	for _, name := range []string{"heap", "goroutine"} {
		data, err := n.Profile(name + "?gc=1")
		harness.Must(n.t, err)
		harness.Must(n.t, os.WriteFile(filepath.Join(*profiles, fmt.Sprintf("%s-%d.pprof", name, quarter)), data, 0o644))
	}
}

// wantAllRecords checks that the costs were those of a node that did its work.
func (n *lakeNode) wantAllRecords(load *turnover) {
	for _, sink := range n.Streams[0].Sinks {
		label := fmt.Sprintf("sink=%q", sink.Name)
		what := fmt.Sprintf("sink %s to write %d rows and to reject %d records", sink.Name, load.rows, load.rejects)
		harness.Await(n.t, what, 2*time.Minute, func() (string, bool) {
			rows := int64(n.Metric("twg_sink_rows_total", label))
			rejects := int64(n.Metric("twg_quarantine_records_total", label))
			return fmt.Sprint(rows, " rows and ", rejects, " rejects"), rows == load.rows && rejects == load.rejects
		})
	}
	began := time.Now()
	code, report := n.Audit()
	n.t.Logf("the closing audit took %v", time.Since(began).Round(time.Second))
	if code != 0 || len(report.Findings) > 0 {
		n.t.Errorf("audit exited with code %d: %+v", code, report.Findings)
	}
}
