package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

var tablesFlag = flag.Int("tables", 100, "the number of tables that TestManyTablesOpenTogether_Slow opens")

func TestManyTablesOpenTogether_Slow(t *testing.T) {
	t.Parallel()
	r := simulate(t, must(os.Executable()), scenario{Seed: *seedFlag, Nodes: 1, Tables: *tablesFlag})
	if r.Violation != nil {
		t.Fatal(r.report())
	}
	t.Logf("%s", must(os.ReadFile(filepath.Join(r.job.Reports, historyFile))))
}

const partitionsPerTable = 3

const manyTablesConfig = `version: 2
node: {id: twgd-0, data_dir: "%s"}
streams:
  - name: many
    source: {kafka: {brokers: ["broker:9092"], topics_regex: "^topic", group: twgd}}
    raw: {to: "s3://bucket/raw"}
    decode: {value: {format: json, columns: {id: bigint}}}
    sinks:
      - name: lake
        delta: {to: "s3://bucket/tables/many/{topic}"}
`

// These allow 30 seconds for 1,000 tables. Opening one table after the other takes about 300 ms for each.
const (
	startTime    = 10 * time.Second
	timePerTable = 20 * time.Millisecond
)

func topicNumber(n int) string { return fmt.Sprint("topic", n) }

func topicTable(n int) table { return table{Stream: "many", Sink: topicNumber(n), Delta: true} }

// startTables loads a Delta table for each of many topics with `run --once`, in a store with the latency of S3. It then
// starts a node, which has to open them all. It does not return.
func (w *world) startTables() {
	w.turn.Lock()
	m, requests := w.machines[0], &requestCounts{counts: map[string]int{}}
	w.store.distance = 30 * time.Millisecond
	w.store.observe = requests.add
	check(os.WriteFile(m.file, fmt.Appendf(nil, manyTablesConfig, m.dataDir()), 0o644))
	w.produceToTopics()

	w.runOnce(m)
	w.checkTopicTables()
	w.checkOpening(m, requests)
	w.end(nil)
}

// checkTopicTables checks that each table has the record of its topic.
func (w *world) checkTopicTables() {
	for n := range w.Tables {
		var ids []int
		for _, r := range must(w.reader.rows(topicTable(n))) {
			ids = append(ids, r.id)
		}
		if !slices.Equal(ids, []int{n}) {
			w.fail(wrongRow, "%v has the ids %v", topicTable(n), ids)
		}
	}
}

// checkOpening starts a node, and checks how soon its sink is live, and what it has read by then.
func (w *world) checkOpening(m *machine, requests *requestCounts) {
	requests.reset()
	began := time.Now()
	w.start(m)
	for !w.isLive(m) && time.Since(began) < patience {
		w.sleep(500 * time.Millisecond)
	}
	took := time.Since(began)
	w.note("%d tables are live after %v and %d requests for them", w.Tables, took, requests.count("tables/"))
	if limit := startTime + time.Duration(w.Tables)*timePerTable; took > limit {
		w.fail(stuck, "the sink is live after %v, which is more than %v", took, limit)
	}
	for n := range w.Tables {
		if requests.count(topicTable(n).Folder()) == 0 {
			w.fail(falseSuccess, "the sink is live before it has opened %v", topicTable(n))
		}
	}
}

// produceToTopics creates the topics, and sends each a record whose id is the topic's number.
func (w *world) produceToTopics() {
	var topics []string
	var records []*kgo.Record
	for n := range w.Tables {
		topics = append(topics, topicNumber(n))
		records = append(records, &kgo.Record{Topic: topicNumber(n), Value: fmt.Appendf(nil, `{"id":%d}`, n)})
	}
	producer := w.sources.producer
	w.outside(func() {
		check(must(kadm.NewClient(producer).CreateTopics(context.Background(), partitionsPerTable, 1, nil, topics...)).Error())
		check(producer.ProduceSync(context.Background(), records...).FirstErr())
	})
}

// runOnce is `twgd run --once`, without signal handlers.
func (w *world) runOnce(m *machine) {
	p := w.newProcess("once", m.shell)
	defer p.kill()
	cfg := must(nodeconfig.Load(program.Format, m.file, nodeconfig.Peer{}))
	options := node.Options{Build: program.Build, Embedded: true, Log: w.logger(p), Socket: must(p.Listen(socketPort))}
	var loads node.Loads
	var err error
	w.outside(func() { loads, err = node.Once(p.ctx, cfg, options) })
	err = errors.Join(err, errors.Join(loads.Failures...))
	if err != nil {
		w.fail(falseAlarm, "run --once has failed: %.300v", err)
	}
	w.note("run --once has ended")
}

// isLive reports whether the node has all partitions, and calls its sink live.
func (w *world) isLive(m *machine) bool {
	var status struct {
		Streams []struct {
			Partitions []struct{}
			Sinks      []struct{ State string }
		}
	}
	if json.Unmarshal(w.query(m, "status"), &status) != nil || len(status.Streams) == 0 {
		return false
	}
	s := status.Streams[0]
	return len(s.Partitions) == w.Tables*partitionsPerTable && s.Sinks[0].State == "live"
}

// requestCounts counts the requests to the store. It is safe for concurrent use.
type requestCounts struct {
	mu     sync.Mutex
	counts map[string]int // by key
}

func (c *requestCounts) add(r request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[r.key]++
}

func (c *requestCounts) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.counts)
}

// count returns the number of requests for keys with a prefix.
func (c *requestCounts) count(prefix string) (sum int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, n := range c.counts {
		if strings.HasPrefix(key, prefix) {
			sum += n
		}
	}
	return sum
}
