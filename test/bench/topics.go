//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
	"github.com/stream-arrow/twgd/test/servers"
)

// layout is a way to load each of many topics into its own table.
type layout string

const (
	deltaTables     layout = "Delta"
	icebergTables   layout = "Iceberg"
	separateStreams layout = "Delta, a stream for each topic"
	deltaReplicas   layout = "Delta replicas"
	icebergReplicas layout = "Iceberg replicas"
)

func (l layout) isReplica() bool { return l == deltaReplicas || l == icebergReplicas }

func (l layout) hasCatalog() bool { return l == icebergTables || l == icebergReplicas }

const (
	partitionsPerTopic = 3
	topicsLimitMiB     = 512
)

// manyTopics runs a node for each layout. They read the same topics at the same time.
type manyTopics struct {
	*bench
	broker   string // its address
	topics   []string
	rollAge  time.Duration
	s3       *servers.S3Server
	producer *kgo.Client
	nodes    []*topicsNode
	sent     int
	changes  *changeFeed // nil if the records are only appended
	ends     []func() error
}

// topicsNode has its own bucket, proxy and catalog, so that its requests can be counted.
type topicsNode struct {
	*node
	layout          layout
	dir             string
	env             []string
	proxy           *servers.S3Faults
	catalogRequests atomic.Int64
	longestDelay    float64 // in seconds
}

// measureTopics returns a section that watches so many topics while they are idle, and with a trickle of records.
func measureTopics(count int, layouts ...layout) func(context.Context, *bench) error {
	return func(ctx context.Context, b *bench) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
		defer cancel()
		m := &manyTopics{bench: b, rollAge: 2 * time.Duration(b.slow) * time.Second}
		defer func() { err = errors.Join(err, m.close()) }()
		if slices.ContainsFunc(layouts, layout.isReplica) {
			m.changes = newChangeFeed()
		}
		if err := m.createTopics(ctx, count); err != nil {
			return err
		}
		if m.s3, err = servers.S3(ctx); err != nil {
			return err
		}
		m.ends = append(m.ends, m.s3.Close)
		for _, l := range layouts {
			if err := m.addNode(ctx, l); err != nil {
				return err
			}
		}
		for _, step := range []func(context.Context) error{m.createTables, m.watchIdle, m.watchTrickle, m.awaitRows} {
			if err = step(ctx); err != nil {
				break
			}
		}
		m.compareDelays()
		if err := errors.Join(err, m.reportMemory()); err != nil {
			return err
		}
		return m.auditReplicas(ctx)
	}
}

func (m *manyTopics) close() (err error) {
	for _, end := range slices.Backward(m.ends) {
		err = errors.Join(err, end())
	}
	return err
}

// createTopics starts a broker in memory, because Kafka needs minutes to create thousands of partitions. Each topic gets a record.
func (m *manyTopics) createTopics(ctx context.Context, count int) (err error) {
	m.say("creating %d topics", count)
	for n := range count {
		m.topics = append(m.topics, fmt.Sprint("topic", n))
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitionsPerTopic, m.topics...))
	if err != nil {
		return err
	}
	m.ends = append(m.ends, func() error { broker.Close(); return nil })
	m.broker = broker.ListenAddrs()[0]
	if m.producer, err = kgo.NewClient(kgo.SeedBrokers(m.broker)); err != nil {
		return err
	}
	m.ends = append(m.ends, func() error { m.producer.Close(); return nil })
	return m.send(ctx, func(int) int { return 1 })
}

// send produces records. count returns how many the topic with a number gets.
func (m *manyTopics) send(ctx context.Context, count func(topic int) int) error {
	var records []*kgo.Record
	for n, topic := range m.topics {
		for range count(n) {
			id, deleted := m.sent, false
			if m.changes != nil {
				id, deleted = m.changes.next(topic)
			}
			r := &kgo.Record{Topic: topic, Key: fmt.Append(nil, id)}
			if !deleted {
				r.Value = fmt.Appendf(nil, `{"id":%d,"customer":"customer-%d","amount":%d.5}`, id, m.sent%5000, m.sent%977)
			}
			records = append(records, r)
			m.sent++
		}
	}
	return m.producer.ProduceSync(ctx, records...).FirstErr()
}

func (m *manyTopics) addNode(ctx context.Context, l layout) (err error) {
	n := &topicsNode{layout: l}
	if n.dir, err = m.scratch(); err != nil {
		return err
	}
	bucket, err := m.s3.NewBucket(ctx)
	if err != nil {
		return err
	}
	if n.proxy, err = servers.NewS3Faults(m.s3); err != nil {
		return err
	}
	m.ends = append(m.ends, n.proxy.Close)
	n.proxy.SetLatency(1)
	for name, value := range m.s3.Env() {
		n.env = append(n.env, name+"="+value)
	}
	keys := fmt.Sprintf("id: bench, memory_limit: %dMiB", topicsLimitMiB)
	if n.node, err = launch(m.twgd, n.dir, keys, "version: 2\nstreams:\n"+m.streamsOf(n, bucket), n.env); err != nil {
		return err
	}
	m.ends = append(m.ends, n.kill)
	m.nodes = append(m.nodes, n)
	return nil
}

// streamsOf returns the YAML of a node's streams.
func (m *manyTopics) streamsOf(n *topicsNode, bucket string) string {
	stream := func(name, topics, sink string) string {
		if n.layout.isReplica() {
			sink += ", keep: latest"
		}
		return fmt.Sprintf(`  - name: %s
    source: {kafka: {brokers: [%q], %s, group: %s-%s}}
    raw: {to: %q}
    decode: {value: {format: json, columns: {id: bigint, customer: text, amount: double}}}
    sinks: [{name: lake, %s, roll: {age: %v}}}]
`, name, m.broker, topics, bucket, name, n.proxy.URL(bucket, "raw"), sink, m.rollAge)
	}
	root, settings, _ := strings.Cut(n.proxy.URL(bucket, "lake"), "?")
	delta := func(table string) string { return fmt.Sprintf(`delta: {to: "%s/%s?%s"`, root, table, settings) }
	const all = "topics_regex: ^topic"
	switch n.layout {
	case deltaTables, deltaReplicas:
		return stream("all", all, delta("{topic}"))
	case icebergTables, icebergReplicas:
		return stream("all", all, fmt.Sprintf(`iceberg: {catalog: {uri: %q, storage: %q}, table: "bench.{topic}"`, m.startCatalog(n, root), settings))
	}
	var streams strings.Builder
	for _, topic := range m.topics {
		streams.WriteString(stream(topic, "topics: ["+topic+"]", delta(topic)))
	}
	return streams.String()
}

// startCatalog returns the URL of a catalog in memory, which is as slow as a write to the bucket.
func (m *manyTopics) startCatalog(n *topicsNode, warehouse string) string {
	tables := catalogtest.New(warehouse)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.catalogRequests.Add(1)
		time.Sleep(60 * time.Millisecond)
		tables.ServeHTTP(w, r)
	}))
	m.ends = append(m.ends, func() error { server.Close(); return nil })
	return server.URL
}

func (m *manyTopics) createTables(ctx context.Context) error {
	m.say("waiting for the first row of each table")
	return m.awaitRows(ctx)
}

// awaitRows waits until each node has written as many rows as were sent. A node may not answer while it starts.
func (m *manyTopics) awaitRows(ctx context.Context) error {
	for _, n := range m.nodes {
		for {
			metrics, err := n.metrics()
			rows := int(metrics["twg_sink_rows_total"])
			if n.layout.isReplica() {
				rows = int(metrics["twg_sink_records_total"]) // a record that is replaced before its commit is never a row
			}
			if rows > m.sent {
				return wantRows(rows, m.sent)
			}
			if rows == m.sent {
				break
			}
			if err != nil {
				m.say("%s: %v", n.layout, err)
			} else {
				m.say("%s: %d of %d rows", n.layout, rows, m.sent)
			}
			if err := n.sleep(ctx, 10*time.Second); err != nil {
				return errors.Join(err, n.logTail())
			}
		}
	}
	return nil
}

func (m *manyTopics) watchIdle(ctx context.Context) error {
	m.say("idle for %v", m.rollAge)
	return m.count("idle", func() error { return m.nodes[0].sleep(ctx, m.rollAge) }, aim{AtMost: 250})
}

func (m *manyTopics) watchTrickle(ctx context.Context) error {
	m.say("a trickle for %v", m.rollAge/2+2*m.rollAge)
	if err := m.trickle(ctx, m.rollAge/2); err != nil {
		return err
	}
	err := m.count("trickle", func() error { return m.profiled(func() error { return m.trickle(ctx, 2*m.rollAge) }) })
	for _, n := range m.nodes {
		m.add(n, "trickle, longest delay of a record", "s", n.longestDelay, aim{AtMost: 1.5 * m.rollAge.Seconds()})
	}
	return err
}

// profiled stores a CPU profile of each node while work runs, if -profile is set.
func (m *manyTopics) profiled(work func() error) error {
	if m.profile == "" {
		return work()
	}
	var running []*cpuProfile
	for _, n := range m.nodes {
		p, err := beginProfile(n.dir)
		if err != nil {
			return err
		}
		running = append(running, p)
	}
	failures := work()
	for i, p := range running {
		found, err := p.end()
		if err == nil {
			err = m.keepProfile(m.report.section+", "+string(m.nodes[i].layout), found)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// trickle sends 50 records a second to 5% of the topics, and one in ten seconds to 60%.
func (m *manyTopics) trickle(ctx context.Context, length time.Duration) error {
	began := time.Now()
	for second := range int(length.Seconds()) {
		err := m.send(ctx, func(topic int) int {
			switch {
			case topic%20 == 0:
				return 50
			case topic%20 <= 12 && (topic+second)%10 == 0:
				return 1
			}
			return 0
		})
		if second%5 == 0 {
			m.noteDelays()
		}
		if err := errors.Join(err, m.nodes[0].sleep(ctx, time.Until(began.Add(time.Duration(second+1)*time.Second)))); err != nil {
			return err
		}
	}
	return nil
}

// noteDelays skips a node that is too busy to answer.
func (m *manyTopics) noteDelays() {
	for _, n := range m.nodes {
		delay, err := n.highest("twg_sink_behind_seconds")
		if err != nil {
			m.say("%s: a sample of the delay is missing: %v", n.layout, err)
			continue
		}
		n.longestDelay = max(n.longestDelay, delay)
	}
}

// count reports the requests and the CPU time of each node while wait runs. The aims apply to all requests of one stream.
func (m *manyTopics) count(phase string, wait func() error, aims ...aim) error {
	var before []activity
	for _, n := range m.nodes {
		n.proxy.ResetTraffic()
		n.catalogRequests.Store(0)
		before = append(before, activityOf(n.cmd.Process.Pid))
	}
	if err := wait(); err != nil {
		return err
	}
	for i, n := range m.nodes {
		after, traffic, catalog := activityOf(n.cmd.Process.Pid), n.proxy.Traffic(), int(n.catalogRequests.Load())
		took := after.at.Sub(before[i].at)
		perMinute := func(name string, requests int, aims ...aim) {
			m.add(n, phase+", "+name, "per minute", float64(requests)/took.Minutes(), aims...)
		}
		if n.layout == separateStreams {
			perMinute("requests", traffic.All.Requests)
		} else {
			perMinute("requests", traffic.All.Requests+catalog, aims...)
		}
		perMinute("writes and listings", traffic.Put.Requests+traffic.List.Requests)
		perMinute("reads", traffic.Get.Requests)
		if n.layout.hasCatalog() {
			perMinute("catalog requests", catalog)
		}
		m.add(n, phase+", CPU", "cores", (after.cpu-before[i].cpu).Seconds()/took.Seconds())
	}
	return nil
}

// add also prints the figure, because a section takes minutes.
func (m *manyTopics) add(n *topicsNode, name, unit string, value float64, aims ...aim) {
	name = fmt.Sprintf("%s: %s", n.layout, name)
	m.say("%s: %s %s", name, number(value), unit)
	m.report.add(name, unit, []float64{value}, aims...)
}

// reportMemory also stores a heap profile of each node if -profile is set.
func (m *manyTopics) reportMemory() (err error) {
	for _, n := range m.nodes {
		peak := field(procFile(n.cmd.Process.Pid, "status"), "VmHWM") << 10
		if peak == 0 {
			err = errors.Join(err, fmt.Errorf("%s: the node has ended: %w", n.layout, n.logTail()))
			continue
		}
		m.add(n, "peak memory", "MiB", float64(peak)/(1<<20), aim{AtMost: topicsLimitMiB})
		if m.profile != "" {
			name := m.report.section + "-" + strings.NewReplacer(",", "", " ", "-").Replace(string(n.layout)) + "-heap.pprof"
			err = errors.Join(err, saveHeapProfile(n.dir, filepath.Join(m.profile, name)))
		}
	}
	return err
}
