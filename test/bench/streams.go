//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/servers"
)

// The streams are numbered, and each kind ends before one of these. All but the last kind have a single owner.
const (
	postgresStreams = 4
	restStreams     = 10
	soleStreams     = 40
	allStreams      = 50
)

// measureStreams scales a cluster with many streams from one node to three, under load.
func measureStreams(ctx context.Context, b *bench) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	m := &manyStreams{b: b}
	defer func() { err = errors.Join(err, m.close()) }()
	for _, step := range []func(context.Context) error{m.openServers, m.createStreams, m.scaleIn, m.scaleOut, m.checkRows} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	var peak int64
	for _, n := range m.nodes {
		peak = max(peak, field(procFile(n.cmd.Process.Pid, "status"), "VmHWM")<<10)
	}
	b.report.add("50 streams: most connections of sinks", "connections", []float64{float64(m.connections)}, aim{AtMost: 30})
	b.report.add("50 streams: peak memory of a node", "MB", []float64{float64(peak) / 1e6}, aim{AtMost: 300})
	return nil
}

type manyStreams struct {
	b        *bench
	s3       *servers.S3Server
	dsn      string
	db       *pgx.Conn
	producer *kgo.Client
	ends     []func() error

	config string
	places []place
	nodes  []*node

	sent        atomic.Int32 // records of each stream
	connections int          // the most that were seen
}

func (m *manyStreams) openServers(ctx context.Context) error {
	server, err := servers.Postgres(ctx, servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical"}})
	if err != nil {
		return err
	}
	m.ends = append(m.ends, server.Close)
	if m.dsn, err = server.NewDatabase(ctx); err != nil {
		return err
	}
	if m.db, err = pgx.Connect(ctx, m.dsn); err != nil {
		return err
	}
	m.ends = append(m.ends, func() error { return m.db.Close(ctx) })
	if m.s3, err = servers.S3(ctx); err != nil {
		return err
	}
	m.ends = append(m.ends, m.s3.Close)
	if m.producer, err = kgo.NewClient(kgo.SeedBrokers(m.b.kafka.Brokers()...)); err != nil {
		return err
	}
	m.ends = append(m.ends, func() error { m.producer.Close(); return nil })
	m.places, err = m.b.places(3)
	return err
}

func (m *manyStreams) close() (err error) {
	for _, n := range m.nodes {
		err = errors.Join(err, n.kill())
	}
	for _, end := range slices.Backward(m.ends) {
		err = errors.Join(err, end())
	}
	return err
}

func streamName(i int) string { return fmt.Sprintf("many%02d", i) }

func (m *manyStreams) createStreams(ctx context.Context) error {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var records []string
		for n := range int(m.sent.Load()) {
			records = append(records, feedRecord(n+1))
		}
		fmt.Fprintf(w, `{"data":[%s]}`, strings.Join(records, ","))
	}))
	m.ends = append(m.ends, func() error { api.Close(); return nil })
	bucket, err := m.s3.NewBucket(ctx)
	m.config = "streams:\n"
	for i := 0; i < allStreams && err == nil; i++ {
		name := streamName(i)
		source := fmt.Sprintf("{kafka: {brokers: [%q], topics: [%s], group: %[2]s}}, decode: {value: {format: json, columns: {n: bigint}}}", m.b.kafka.Brokers()[0], name)
		switch {
		case i < postgresStreams:
			source = fmt.Sprintf("{postgres: {dsn: %q, slot: %s, publication: %[2]s, tables: [public.%[2]s_source]}}", m.dsn, name)
			_, err = m.db.Exec(ctx, "CREATE TABLE "+name+"_source (n bigint PRIMARY KEY)")
		case i < restStreams:
			source = fmt.Sprintf("{rest: {url: %q, records: data, poll: 1s}}", api.URL)
		case i < soleStreams:
			_, err = m.b.kafka.CreateTopic(ctx, name, 1, nil)
		default:
			_, err = m.b.kafka.CreateTopic(ctx, name, 3, nil)
		}
		m.config += fmt.Sprintf("  - {name: %s, source: %s, raw: {to: %q}, sinks: [{name: db, postgres: {dsn: %q, table: %[1]s, rows: typed}}]}\n",
			name, source, m.s3.URL(bucket, "raw"), m.dsn)
	}
	return err
}

// start starts the nodes that are down.
func (m *manyStreams) start() error {
	var env []string
	for name, value := range m.s3.Env() {
		env = append(env, name+"="+value)
	}
	for _, p := range m.places[len(m.nodes):] {
		n, err := p.launchWith(m.b, m.places, m.config, env)
		if err != nil {
			return err
		}
		m.nodes = append(m.nodes, n)
	}
	return nil
}

// scaleIn forms the cluster, and leaves all streams to its first node.
func (m *manyStreams) scaleIn(ctx context.Context) error {
	m.b.say("streams: 3 nodes, then 1")
	allRead := func([]int) bool { return true }
	if err := m.start(); err != nil {
		return err
	}
	if _, err := m.loadUntil(ctx, allRead); err != nil {
		return err
	}
	if err := m.checkRows(ctx); err != nil {
		return err
	}
	for last := len(m.nodes) - 1; last > 0; last-- {
		if _, err := m.nodes[last].stop(); err != nil {
			return err
		}
		m.nodes = m.nodes[:last]
	}
	_, err := m.loadUntil(ctx, allRead)
	return err
}

func (m *manyStreams) scaleOut(ctx context.Context) error {
	m.b.say("streams: 3 nodes again")
	began, earlier := time.Now(), m.moves()
	if err := m.start(); err != nil {
		return err
	}
	if _, err := m.loadUntil(ctx, func(owned []int) bool { return slices.Max(owned)-slices.Min(owned) <= 1 }); err != nil {
		return fmt.Errorf("waiting for a balanced cluster: %w", err)
	}
	balanced := time.Now()
	owned, err := m.loadUntil(ctx, func([]int) bool { return time.Since(balanced) > 45*time.Second })
	if err != nil {
		return err
	}
	r := &m.b.report
	r.add("50 streams: until balanced", "s", []float64{balanced.Sub(began).Seconds()})
	r.add("50 streams: moves, of which 26 are needed", "moves", []float64{float64(m.moves() - earlier)})
	r.add("50 streams: single-owner streams of the busiest node", "shares", []float64{float64(slices.Max(owned)*len(owned)) / soleStreams}, aim{AtMost: 1.5})
	return nil
}

func (m *manyStreams) moves() (moves int) {
	for _, n := range m.nodes {
		moves += strings.Count(n.printed(), `msg="took over the stream`)
	}
	return moves
}

// loadUntil sends records until all single-owner streams are read, and done accepts their number on each node.
func (m *manyStreams) loadUntil(ctx context.Context, done func(owned []int) bool) ([]int, error) {
	for {
		var connections, total int
		err := m.db.QueryRow(ctx, "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'twgd/%'").Scan(&connections)
		if err := errors.Join(err, m.send(ctx)); err != nil {
			return nil, err
		}
		m.connections = max(m.connections, connections)
		owned := make([]int, len(m.nodes))
		for i, n := range m.nodes {
			if err := n.sleep(ctx, time.Second/time.Duration(len(m.nodes))); err != nil {
				return nil, errors.Join(err, n.logTail())
			}
			owned[i] = ownedStreams(n)
			total += owned[i]
		}
		if total == soleStreams && done(owned) {
			return owned, nil
		}
	}
}

// send adds one record to each stream.
func (m *manyStreams) send(ctx context.Context) error {
	n := int(m.sent.Add(1))
	var inserts string
	for i := range postgresStreams {
		inserts += fmt.Sprintf("INSERT INTO %s_source VALUES (%d);", streamName(i), n)
	}
	var records []*kgo.Record
	for i := restStreams; i < allStreams; i++ {
		records = append(records, &kgo.Record{Topic: streamName(i), Key: fmt.Append(nil, n), Value: []byte(feedRecord(n))})
	}
	_, err := m.db.Exec(ctx, inserts)
	return errors.Join(err, m.producer.ProduceSync(ctx, records...).FirstErr())
}

// ownedStreams counts the single-owner streams that a node reads. One that does not answer yet has none.
func ownedStreams(n *node) (owned int) {
	resp, err := http.Get(n.url + "/status")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	var status struct {
		Streams []struct {
			Name       string
			Partitions []struct{}
		}
	}
	if json.NewDecoder(resp.Body).Decode(&status) != nil {
		return 0
	}
	for _, s := range status.Streams {
		if s.Name < streamName(soleStreams) && len(s.Partitions) > 0 {
			owned++
		}
	}
	return owned
}

// checkRows waits until each table has exactly the records that were sent.
func (m *manyStreams) checkRows(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for i := 0; i < allStreams; {
		var exact bool
		err := m.db.QueryRow(ctx, "SELECT ARRAY(SELECT n::integer FROM "+streamName(i)+" ORDER BY 1) = ARRAY(SELECT generate_series(1, $1::integer))", m.sent.Load()).Scan(&exact)
		if exact {
			i++
		} else if ended := m.nodes[0].sleep(waiting, time.Second); ended != nil {
			return fmt.Errorf("table %s does not have each record once: %w", streamName(i), errors.Join(err, ended, m.nodes[0].logTail()))
		}
	}
	return nil
}
