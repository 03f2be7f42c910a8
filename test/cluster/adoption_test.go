//go:build linux && e2e

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/fleet"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// adoptionPatience is far below the timeouts that apply without a verdict: 12 minutes for files and 15 for Kafka.
const adoptionPatience = 3 * time.Minute

// listening is a cluster of three nodes with an HTTP source and raw on S3.
type listening struct {
	*fleet.Fleet
	t         *testing.T
	dsn, lake string
	copy      harness.Topic
	sent      []string // acknowledged values
}

const listenerAddress = "127.0.0.1:8080" // on each node's host

// newListening starts the cluster with Postgres, Parquet and Kafka sinks. An empty age leaves all
// settings at their defaults.
func newListening(t *testing.T, age string, edit ...func(*fleet.Options, *harness.Stream)) *listening {
	t.Parallel()
	c := &listening{t: t, dsn: suite.Database(t), lake: suite.Bucket(t, "lake"), copy: suite.Topic(t, 1, nil)}
	stream := harness.Stream{Name: "s", Raw: harness.Raw{To: suite.Bucket(t, "raw")}, Sinks: []harness.Sink{
		{Name: "db", Postgres: &harness.Postgres{DSN: c.dsn, Table: "orders", Rows: "bytes"}},
		{Name: "lake", Parquet: &harness.Parquet{To: c.lake, Rows: "bytes", Roll: harness.Roll{Age: age}}},
		{Name: "copy", Other: map[string]any{"kafka": map[string]any{"brokers": suite.Kafka.Brokers(), "topic": c.copy.Name}}},
	}}
	stream.Source.Other = map[string]any{"http": map[string]any{"listen": listenerAddress, "key": "id"}}
	endpoint, err := url.Parse(suite.S3.Endpoint())
	harness.Must(t, err)
	o := fleet.Options{Program: suite.Program, Nodes: 3, Forward: append([]string{endpoint.Host, suite.Postgres.Addr()}, suite.Kafka.Brokers()...)}
	for _, f := range edit {
		f(&o, &stream)
	}
	o.Streams = []any{stream}
	c.Fleet = fleet.New(t, o)
	c.Form()
	for _, n := range c.Nodes {
		n.Ready(time.Minute)
	}
	return c
}

// post sends one record, without retries, and returns its key.
func (c *listening) post(n *fleet.Node) string {
	c.t.Helper()
	key := fmt.Sprintf("%s-%d", n.Name, len(c.sent))
	value := fmt.Sprintf(`{"id":%q}`, key)
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: n.Host().Dial, DisableKeepAlives: true}}
	postJSON(c.t, &client, listenerAddress, value)
	c.sent = append(c.sent, value)
	return key
}

func postJSON(t *testing.T, client *http.Client, address, value string) {
	t.Helper()
	resp, err := client.Post("http://"+address, "application/json", strings.NewReader(value))
	harness.Must(t, err)
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		t.Fatalf("posting %s to %s: status %d: %s", value, address, resp.StatusCode, body)
	}
}

// overview is the first stream of /overview.
type overview struct {
	Verdict    struct{ Level, Text string }
	Partitions []struct {
		Partition int
		Node      string
		Adopted   bool
		RawNext   int64 `json:"raw_next"`
	}
	Unread []struct {
		Partition int
		Owner     string
	}
	Sinks []harness.SinkStatus
}

// await asks n for the status of the cluster until it meets a condition.
func (c *listening) await(n *fleet.Node, what string, cond func(overview) bool) {
	c.t.Helper()
	harness.Await(c.t, what, adoptionPatience, func() (string, bool) {
		_, out := n.Ask("status", "-o", "json")
		var all struct{ Streams []overview }
		err := json.NewDecoder(strings.NewReader(out)).Decode(&all)
		return out, err == nil && len(all.Streams) == 1 && cond(all.Streams[0])
	})
}

// holds reports whether one node has the partition of another, and nobody else.
func (o overview) holds(of *fleet.Node, adopted bool) bool {
	n := 0
	for _, p := range o.Partitions {
		if p.Partition == of.Number-1 {
			if n++; p.Adopted != adopted || (p.Node == of.Name) == adopted {
				return false
			}
		}
	}
	return n == 1
}

// drained waits until the status says that all sinks have caught up. It must not say so before they cover
// every acknowledged record. The delays since a fault are logged.
func (c *listening) drained(n *fleet.Node, fault time.Time) {
	c.t.Helper()
	done := map[string]bool{}
	c.await(n, "all sinks to catch up", func(o overview) bool {
		var raw int64
		for _, p := range o.Partitions {
			raw += p.RawNext
		}
		for _, k := range o.Sinks {
			if k.Behind == nil || *k.Behind > 0 {
				continue
			}
			if complete := k.Covered != nil && *k.Covered >= raw && raw >= int64(len(c.sent)); complete && !done[k.Name] {
				done[k.Name] = true
				c.t.Logf("sink %s is complete %.1f s after the fault", k.Name, time.Since(fault).Seconds())
			} else if !complete && o.Verdict.Level == "good" {
				c.t.Errorf("the status says %q while sink %s lacks records: %+v", o.Verdict.Text, k.Name, o)
			}
		}
		return len(done) == len(o.Sinks) && o.Verdict.Level == "good"
	})
}

// stored returns the values in Postgres and Parquet.
func (c *listening) stored() map[string][]string {
	out := map[string][]string{"db": harness.Query[string](c.t, c.dsn, "select convert_from(__kafka_value, 'UTF8') from orders order by 1")}
	for _, r := range suite.Lake(c.t, c.lake, "s") {
		out["lake"] = append(out["lake"], string(r.Value))
	}
	return out
}

// verify compares the sinks with what was acknowledged. Kafka may have repeats.
func (c *listening) verify() {
	c.t.Helper()
	for name, values := range c.stored() {
		sameValues(c.t, name, values, c.sent)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(suite.Kafka.Brokers()...), kgo.ConsumeTopics(c.copy.Name))
	harness.Must(c.t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	var copied []string
	for len(copied) < len(c.sent) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if !slices.Contains(copied, string(r.Value)) {
				copied = append(copied, string(r.Value))
			}
		})
	}
	sameValues(c.t, "copy", copied, c.sent)
}

func sameValues(t *testing.T, sink string, got, want []string) {
	t.Helper()
	if got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		t.Errorf("sink %s has %q, want %q", sink, got, want)
	}
}

// postWithBacklog sends a record that stays in raw, because the sinks are paused meanwhile. Call the result
// to resume them.
func (c *listening) postWithBacklog(to, via *fleet.Node) (resume func()) {
	c.t.Helper()
	each := func(command string) {
		for _, sink := range []string{"db", "lake", "copy"} {
			// A busy node may confirm too late, which gives code 6.
			harness.Await(c.t, "all nodes to confirm the "+command, time.Minute, func() (string, bool) {
				code, out := via.Ask("sink", command, "s/"+sink)
				if code != 0 && code != 6 {
					c.t.Fatalf("sink %s exits with code %d: %s", command, code, out)
				}
				return out, code == 0
			})
		}
	}
	each("pause")
	c.post(to)
	return func() { each("resume") }
}

func TestPartitionOfAStoppedNodeIsAdopted_Long(t *testing.T) {
	c := newListening(t, "1s")
	leader := c.Leader(time.Minute)
	n, _ := follower(c.Fleet, leader)
	key := c.post(n)
	resume := c.postWithBacklog(n, leader)
	n.Stop()
	stopped := time.Now()
	c.await(leader, "the adoption", func(o overview) bool { return o.holds(n, true) })
	t.Logf("the partition is adopted %.1f s after the exit", time.Since(stopped).Seconds())
	c.await(leader, "the backlog to be counted", func(o overview) bool {
		return !slices.ContainsFunc(o.Sinks, func(k harness.SinkStatus) bool { return k.Behind != nil && *k.Behind == 0 })
	})
	resume()
	c.drained(leader, stopped)
	c.verify()

	if code, out := leader.Ask("forget", "--key", key, "--yes", "--no-wait"); code != 0 {
		t.Fatalf("forget exits with code %d: %s", code, out)
	}
	harness.Await(t, "the erasure", adoptionPatience, func() (string, bool) {
		rows := c.stored()
		return fmt.Sprint(rows), slices.Equal(rows["db"], c.sent[1:]) && slices.Equal(rows["lake"], c.sent[1:])
	})

	n.Start()
	n.Ready(time.Minute)
	c.post(n)
	c.await(leader, "the partition to return", func(o overview) bool { return o.holds(n, false) })
}

func TestPartitionOfAKilledNodeIsAdopted_Long(t *testing.T) {
	var catalog *servers.IcebergServer
	c := newListening(t, "", func(o *fleet.Options, s *harness.Stream) {
		var err error
		catalog, err = servers.Iceberg(t.Context(), servers.IcebergOptions{})
		harness.Must(t, err)
		t.Cleanup(func() { catalog.Close() })
		address, err := url.Parse(catalog.URL)
		harness.Must(t, err)
		o.Forward = append(o.Forward, address.Host)
		s.Sinks = append(s.Sinks, harness.Sink{Name: "ice", Other: map[string]any{"iceberg": map[string]any{"catalog": map[string]string{"uri": catalog.URL}, "table": "orders"}}})
	})
	leader := c.Leader(time.Minute)
	other, _ := follower(c.Fleet, leader)
	key := c.post(leader)
	leader.Kill()
	killed := time.Now()
	harness.Await(t, "twgd recover to count the record that Parquet lacks", adoptionPatience, func() (string, bool) {
		_, out := other.Ask("recover", "-o", "json")
		var backlog []struct{ Records int }
		_ = json.Unmarshal([]byte(out[max(strings.Index(out, "[\n"), 0):]), &backlog) // after a warning about the killed node
		return out, len(backlog) > 1 && backlog[1].Records == 1
	})
	c.drained(other, killed)
	c.verify()
	var ids []string
	harness.Must(t, catalog.Python(t.Context(), `print(json.dumps([row[0] for row in duck().execute('select id from lake."default".orders').fetchall()]))`, nil, &ids))
	sameValues(t, "ice", ids, []string{key})
}

func TestSuspendedNodeTakesItsPartitionBack_Long(t *testing.T) {
	c := newListening(t, "10s")
	leader := c.Leader(time.Minute)
	n, _ := follower(c.Fleet, leader)
	c.post(n)
	n.Pause()
	c.drained(leader, time.Now())
	c.await(leader, "the adoption", func(o overview) bool { return o.holds(n, true) })
	n.Continue()
	for range 5 {
		c.post(n)
	}
	c.await(leader, "the partition to return", func(o overview) bool { return o.holds(n, false) })
	c.drained(leader, time.Now())
	c.verify()
	c.audit(leader)
}

func (c *listening) audit(n *fleet.Node) {
	c.t.Helper()
	harness.Await(c.t, "a clean audit", time.Minute, func() (string, bool) {
		code, out := n.Ask("audit", "--rows", "--skip-sink", "copy")
		return out, code == 0
	})
}

func TestNodeBehindAOneWayPartitionKeepsAccepting_Long(t *testing.T) {
	c := newListening(t, "3s")
	leader := c.Leader(time.Minute)
	n, other := follower(c.Fleet, leader)
	c.Lab.Cut(n.Number, leader.Number)
	c.Lab.Cut(n.Number, other.Number)
	adoptions := func() int { return strings.Count(n.Log(), "took back this node's partition") }
	harness.Await(t, "the adoption", adoptionPatience, func() (string, bool) {
		c.post(n)
		return "", adoptions() > 0
	})
	for range 20 {
		c.post(n)
	}
	c.await(leader, "the unreachable owner", func(o overview) bool {
		return o.Verdict.Level == "warn" && len(o.Unread) == 1 && o.Unread[0].Owner == n.Name
	})
	c.Lab.Heal()
	c.await(leader, "the partition to return", func(o overview) bool { return o.holds(n, false) })
	c.drained(leader, time.Now())
	c.verify()
	c.audit(leader)
	if got := adoptions(); got != 1 {
		t.Errorf("the partition was adopted %d times", got)
	}
}

func TestNodesWithTheSameOrdinalHaveTheirOwnPartitions(t *testing.T) {
	t.Parallel()
	ids := []string{"ip-10-0-1-17", "ip-10-0-2-17", "ip-10-0-3-40"}
	ports, release, err := servers.Ports(len(ids))
	harness.Must(t, err)
	t.Cleanup(release)
	address := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	raw, dsn := suite.Bucket(t, "raw"), suite.Database(t)
	var nodes []*harness.Node
	for i, id := range ids {
		s := harness.Stream{Name: "s", Raw: harness.Raw{To: raw, Flush: harness.Flush{Age: "100ms"}}, Sinks: []harness.Sink{harness.ToPostgres("db", dsn)}}
		s.Source.Other = map[string]any{"http": map[string]any{"listen": address(i)}}
		nodes = append(nodes, suite.Node(t, id, s))
	}
	harness.Gather(t, nodes)
	start := func(i int) {
		nodes[i].Ordinal = nil
		nodes[i].Start().WaitUntil("its partition", time.Minute, func(s harness.StreamStatus) bool { return len(s.Partitions) > 0 })
	}
	post := func(i int) {
		postJSON(t, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, address(i), fmt.Sprintf(`{"node":%q}`, ids[i]))
	}
	for i := range nodes {
		start(i)
	}
	nodes[0].Full(time.Minute, 3)
	for i := range 9 {
		post(i % 3)
	}
	nodes[0].Stop()
	harness.Await(t, "the adoption", adoptionPatience, func() (string, bool) {
		return "", strings.Contains(nodes[1].Log()+nodes[2].Log(), "taking over a partition")
	})
	start(0)
	post(0)
	want := []string{"ip-10-0-1-17 17 4", "ip-10-0-2-17 derived 3", "ip-10-0-3-40 40 3"}
	harness.Await(t, "all rows", adoptionPatience, func() (string, bool) {
		got := harness.Query[string](t, dsn, `select concat_ws(' ', node, case when __kafka_partition < 1000000 then __kafka_partition::text else 'derived' end, count(*))
			from (select convert_from(__kafka_value, 'UTF8')::json->>'node' as node, * from orders) r group by node, __kafka_partition order by 1`)
		return fmt.Sprint(got), slices.Equal(got, want)
	})
}
