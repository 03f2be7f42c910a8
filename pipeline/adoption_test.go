package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// peers is a cluster whose leader reports the states that a test sets. Its sink commits rows after a minute.
type peers struct {
	*site
	view    liveness.View
	perNode bool
	sink    sinks.Sink // replaces the table if it is set

	mu       sync.Mutex
	states   map[string]liveness.State
	draining string // the node that is reported as draining
}

func onPeers(t *testing.T, f func(*peers)) {
	for _, sink := range []string{"table", "files"} {
		t.Run(sink, func(t *testing.T) {
			onSites(t, "cluster", func(s *site) {
				s.table = pipetest.NewTable(sink == "files")
				c := &peers{site: s, perNode: true, states: map[string]liveness.State{}}
				go c.report()
				f(c)
				if wrong, _, _ := s.table.Wrong(); len(wrong) > 0 {
					s.Errorf("the sink was used incorrectly: %q", wrong)
				}
			})
		})
	}
}

func (c *peers) report() {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-c.Context().Done():
			return
		case <-tick:
		}
		var all []liveness.Process
		c.mu.Lock()
		for node, state := range c.states {
			all = append(all, liveness.Process{Node: node, Instance: "1", State: state, Draining: node == c.draining})
		}
		c.mu.Unlock()
		c.view.Update(time.Now(), all)
	}
}

func (c *peers) set(node string, state liveness.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.states[node] = state
}

type describedScript struct {
	scriptOptions
	perNode bool
}

func (o describedScript) Describe() sources.Description {
	return sources.Description{PerNode: o.perNode}
}

type slowTable struct {
	tableOptions
	sink sinks.Sink
}

func (o slowTable) New(ctx context.Context, d sinks.Deps) (sinks.Sink, error) {
	if o.sink != nil {
		return o.sink, nil
	}
	return o.tableOptions.New(ctx, d)
}

func (slowTable) CommitAt() sinks.Roll { return sinks.Roll{Rows: 1000, Age: time.Minute} }

type peer struct {
	*pipetest.Script
	*pipeline.Stream
}

// start runs a node until the test ends. One that is cut off gets no verdicts.
func (c *peers) start(name string, edit ...func(*pipeline.Options)) peer {
	c.set(name, liveness.Alive)
	script := pipetest.NewScript()
	cfg := &pipeline.Config{Name: "s", Raw: c.raw, Budget: 1 << 20, Recovery: pipeline.RecoveryConfig{Window: 1000},
		Quarantine: pipeline.QuarantineConfig{To: c.raw.To + "/quarantine", Budget: 1 << 20},
		Sinks:      []pipeline.SinkConfig{{Name: "t", Deadline: config.Duration(5 * time.Minute), Queue: 1 << 20}}}
	cfg.Source.Options, cfg.Sinks[0].Options = describedScript{scriptOptions{script: script}, c.perNode}, slowTable{tableOptions{table: c.table}, c.sink}
	opt := pipeline.Options{Node: name, Instance: "1", Ordinal: -1, Grace: time.Minute, Ingest: true, Recover: true, Peers: &c.view,
		Leases: c.leases, Shared: true, Metrics: pipeline.NewMetrics(prometheus.NewRegistry()),
		Log: slog.New(slog.NewTextHandler(c.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
	for _, f := range edit {
		f(&opt)
	}
	stream := pipeline.New(cfg, opt)
	var running sync.WaitGroup
	running.Go(func() {
		if err := stream.Run(c.Context()); err != nil {
			c.Error(err)
		}
	})
	c.Cleanup(running.Wait)
	c.pass(2 * time.Second)
	return peer{script, stream}
}

func cutOff(o *pipeline.Options) { o.Peers = new(liveness.View) }

func (c *peers) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// reader starts a node that reads the partition orders.
func (c *peers) reader(name string, edit ...func(*pipeline.Options)) (peer, uint64) {
	n := c.start(name, edit...)
	epoch, _, err := n.Assign(c.Context(), orders, 0)
	c.must(err)
	return n, epoch
}

// store stores ten offsets of bills as node "dead", which writes nothing to the sink.
func (c *peers) store() {
	c.set("dead", liveness.Alive)
	store, err := raw.Open(c.Context(), raw.Options{Bucket: c.bucket, Stream: "s", Node: "dead", Codec: "null"})
	c.must(err)
	_, err = store.Begin(c.Context(), bills, func(context.Context) (int64, error) { return 0, nil })
	c.must(err)
	_, err = store.Append(c.Context(), bills, []*record.Batch{new(pipetest.Heap).Batch(bills, 0, 0, 10, 80)})
	c.must(errors.Join(err, store.Close()))
}

// has checks that the sink has so many rows of p, and each of them once.
func (c *peers) has(p record.Partition, want int) {
	c.Helper()
	rows := c.table.Rows(p)
	if len(rows) != want || want > 0 && slices.Max(slices.Collect(maps.Values(rows))) > 1 {
		c.Errorf("the sink has %v of %v, want %d rows", rows, p, want)
	}
}

func (c *peers) takeovers() int {
	entries, err := c.bucket.List(c.Context(), "s/owners/", "", 0)
	c.must(err)
	return len(entries) / 2
}

// overview returns the status of the cluster, in which only n answers.
func (c *peers) overview(name string, n peer) pipeline.Status {
	all := []pipeline.NodeStatus{{Node: name, Status: n.Status()}}
	st := new(pipeline.Merger).Merge(time.Now(), all, false)
	st.Account(c.Context(), n.Stream, all, true)
	return st
}

func TestBacklogOfAGoneNodeArrivesOnTime(t *testing.T) {
	for _, state := range []liveness.State{liveness.Failed, liveness.Left} {
		t.Run(state.String(), func(t *testing.T) {
			onPeers(t, func(c *peers) {
				c.start("a")
				c.start("b")
				c.store()
				c.pass(55 * time.Second)
				c.set("dead", state)
				c.pass(6 * time.Second) // one more than the rows would have waited anyway
				c.has(bills, 9)
				if n := c.takeovers(); n != 2 {
					c.Errorf("%d takeovers, want the first owner's and one adoption", n)
				}
				c.forgets(bills, 9)
			})
		})
	}
}

func TestStatusCountsTheBacklogOfAnUnreachableNode(t *testing.T) {
	onPeers(t, func(c *peers) {
		a, _ := c.reader("a")
		c.store()
		c.pass(time.Second)
		describe := func(st pipeline.Status) string {
			var parts []string
			for _, p := range st.Partitions {
				parts = append(parts, fmt.Sprintf("%s adopted=%v", p.Topic, p.Adopted))
			}
			for _, u := range st.Unread {
				parts = append(parts, u.Topic+" of "+u.Owner)
			}
			return fmt.Sprintf("%s; behind %s", strings.Join(parts, ", "), st.Sinks[0].Behind)
		}
		check := func(want, verdict string, backlog int64) {
			c.Helper()
			st := c.overview("a", a)
			if got := describe(st); got != want || !strings.Contains(st.Verdict.Text, verdict) {
				c.Errorf("the status is %q, %+v, want %q, %q", got, st.Verdict, want, verdict)
			}
			if got := a.Backlog()[0].Records; got != backlog {
				c.Errorf("the recovery backlog is %d, want %d", got, backlog)
			}
		}
		check("orders adopted=false, bills of dead; behind 10", "node dead is unreachable, so 1 partition is not read", 0)
		c.set("dead", liveness.Failed)
		c.pass(6 * time.Second)
		check("bills adopted=true, orders adopted=false; behind 10", "writing the backlog of bills/", 10)
		c.pass(time.Minute)
		check("bills adopted=true, orders adopted=false; behind 0", "running", 0)
	})
}

func TestStatusAdvisesNoRestartOfANodeThatStops(t *testing.T) {
	onPeers(t, func(c *peers) {
		c.perNode = false // so that the partition is not adopted at once
		a, _ := c.reader("a")
		c.store()
		check := func(state liveness.State, draining, want string) {
			c.Helper()
			c.mu.Lock()
			c.states["dead"], c.draining = state, draining
			c.mu.Unlock()
			c.pass(time.Second)
			st := c.overview("a", a)
			text := st.Verdict.Text
			if !strings.HasPrefix(text, want) || !strings.HasSuffix(text, "; wait until other nodes take over") || st.Sinks[0].Behind != 10 {
				c.Errorf("the verdict is %q with a backlog of %v, want %q with 10", text, st.Sinks[0].Behind, want)
			}
		}
		check(liveness.Alive, "dead", "node dead is stopping, so 1 partition is not read")
		check(liveness.Left, "", "node dead is stopped, so 1 partition is not read")
	})
}

func TestStatusSaysWhenItCannotAccountForANode(t *testing.T) {
	st := pipeline.Status{State: "running", Partitions: []pipeline.PartitionStatus{{Topic: "t"}}}
	if st.Account(t.Context(), nil, nil, false); st.Verdict.Text != "caught up with the source" {
		t.Errorf("with all nodes, the verdict is %+v", st.Verdict)
	}
	if st.Account(t.Context(), nil, nil, true); st.Verdict.Level != "warn" || !st.Unchecked {
		t.Errorf("without raw and with a silent node, the verdict is %+v", st.Verdict)
	}
}

func TestStatusIsCaughtUpOnlyIfEverySinkIs(t *testing.T) {
	for behind, want := range map[pipeline.Count]string{
		0:                "caught up with the source",
		2:                "keeping up with the source; sink lake has 2 records to commit",
		pipeline.Unknown: "running; backlog of sink lake not known yet",
	} {
		st := pipeline.Status{State: "running", Partitions: []pipeline.PartitionStatus{{Topic: "t"}},
			Sinks: []pipeline.SinkStatus{{Name: "db", State: "live"}, {Name: "lake", State: "live", Behind: behind}}}
		if got := new(pipeline.Merger).Merge(time.Now(), []pipeline.NodeStatus{{Status: st}}, true).Verdict; got.Text != want {
			t.Errorf("%v behind: the verdict is %+v, want %q", behind, got, want)
		}
	}
}

func TestNodeThatIsCutOffKeepsItsPartition(t *testing.T) {
	onPeers(t, func(c *peers) {
		x, epoch := c.reader("x", cutOff)
		c.start("a")
		c.start("b")
		x.Poll(orders, epoch, 0, 10)
		c.set("x", liveness.Failed)
		for next := int64(10); next < 100; next += 10 {
			c.pass(10 * time.Second)
			x.Poll(orders, epoch, next, next+10)
		}
		c.pass(5 * time.Second)
		if n := c.takeovers(); n != 3 {
			c.Errorf("%d takeovers, want the first, one adoption and one return", n)
		}
		c.pass(3 * time.Minute)
		c.has(orders, 86)
		if slices.Contains(x.Calls(), "rejoin") {
			c.Errorf("the source got %q", x.Calls())
		}
	})
}

func TestNodeThatIsCutOffAndOftenIdleLosesNothing_Slow(t *testing.T) {
	onPeers(t, func(c *peers) {
		x, epoch := c.reader("x", cutOff)
		c.start("a")
		c.start("b")
		x.Poll(orders, epoch, 0, 10)
		c.set("x", liveness.Failed)
		for next := int64(10); next < 100; next += 10 {
			c.pass(50 * time.Second)
			x.Poll(orders, epoch, next, next+10)
		}
		c.pass(3 * time.Minute)
		c.has(orders, 86)
		if slices.Contains(x.Calls(), "rejoin") {
			c.Errorf("the source got %q", x.Calls())
		}
	})
}

// comeBack takes bills over as node "dead", stores ten offsets and dies again.
func (c *peers) comeBack(from int64) {
	store, err := raw.Open(c.Context(), raw.Options{Bucket: c.bucket, Stream: "s", Node: "dead", Codec: "null"})
	c.must(err)
	_, err = store.Begin(c.Context(), bills, nil)
	c.must(err)
	_, err = store.Append(c.Context(), bills, []*record.Batch{new(pipetest.Heap).Batch(bills, 0, from, from+10, 80)})
	c.must(errors.Join(err, store.Close()))
}

func TestPartitionThatAGoneNodeTookBackIsAdoptedAgain(t *testing.T) {
	onPeers(t, func(c *peers) {
		a := c.start("a")
		c.store()
		c.set("dead", liveness.Failed)
		c.pass(10 * time.Minute)
		for i, pause := range []time.Duration{30 * time.Second, time.Minute, time.Minute} {
			c.comeBack(int64(10 + 10*i))
			c.pass(pause - time.Second)
			unread := c.overview("a", a).Unread
			if len(unread) != 1 || unread[0].Owner != "dead" || unread[0].For == nil {
				c.Fatalf("before the pause of %v has ended, the unread partitions are %+v", pause, unread)
			}
			if got := *unread[0].For; got > pause.Seconds() || got < pause.Seconds()-6 {
				c.Errorf("%v after the claim, the partition has been unread for %v s", pause, got)
			}
			c.pass(7 * time.Second)
			if st := c.overview("a", a); len(st.Unread) != 0 || len(st.Partitions) != 1 || !st.Partitions[0].Adopted {
				c.Fatalf("after the pause of %v, the status has %+v and %+v", pause, st.Partitions, st.Unread)
			}
		}
		c.pass(time.Minute)
		c.has(bills, 34) // every seventh offset has no record
	})
}

// mentions counts the log lines that contain a text.
type mentions struct {
	text  string
	lines atomic.Int32
}

func (m *mentions) Write(line []byte) (int, error) {
	if strings.Contains(string(line), m.text) {
		m.lines.Add(1)
	}
	return len(line), nil
}

func TestNodeWarnsOfAWriterOutsideItsCluster(t *testing.T) {
	for _, perNode := range []bool{true, false} {
		for joins, want := range map[bool]int32{false: 1, true: 0} {
			onPeers(t, func(c *peers) {
				c.perNode = perNode
				warnings := &mentions{text: "cluster.join"}
				a, epoch := c.reader("a", func(o *pipeline.Options) { o.Log = slog.New(slog.NewTextHandler(warnings, nil)) })
				c.pass(10 * time.Second)
				other, err := raw.Open(c.Context(), raw.Options{Bucket: c.bucket, Stream: "s", Node: "other", Codec: "null"})
				c.must(err)
				defer other.Close()
				_, err = other.Begin(c.Context(), orders, nil)
				c.must(err)
				a.Poll(orders, epoch, 0, 10)
				if c.pass(20 * time.Second); joins {
					c.set("other", liveness.Alive)
				}
				if c.pass(time.Minute); warnings.lines.Load() != want {
					c.Errorf("per node %v, joins %v: %d warnings, want %d", perNode, joins, warnings.lines.Load(), want)
				}
			})
		}
	}
}

func TestReturningNodeTakesItsPartitionBackWhileIdle(t *testing.T) {
	onPeers(t, func(c *peers) {
		x, _ := c.reader("x")
		a := c.start("a")
		for _, step := range []struct {
			state   liveness.State
			adopted int
		}{{liveness.Failed, 1}, {liveness.Alive, 0}} {
			c.set("x", step.state)
			c.pass(10 * time.Second)
			if got := a.Status().Partitions; len(got) != step.adopted || len(x.Status().Partitions) != 1 {
				c.Errorf("while x is %v, a lists %+v", step.state, got)
			}
		}
	})
}

// The node still holds rows that the adopter erases, and has its partition back before it commits them.
func TestFormerOwnerDoesNotWriteErasedRows(t *testing.T) {
	onPeers(t, func(c *peers) {
		x, epoch := c.reader("x", cutOff)
		x.Poll(orders, epoch, 0, 10)
		c.pass(5 * time.Second)
		adopter, err := raw.Open(c.Context(), raw.Options{Bucket: c.bucket, Stream: "s", Node: "a", Codec: "null", Fold: period})
		c.must(err)
		defer adopter.Close()
		_, err = adopter.Begin(c.Context(), orders, nil)
		c.must(err)
		_, err = adopter.Erase(c.Context(), orders, record.NewSpanSet(record.Span{To: 10}))
		c.must(err)
		x.Poll(orders, epoch, 10, 12)
		c.pass(3 * time.Minute)
		if rows := c.table.Rows(orders); !maps.Equal(rows, map[int64]int{11: 1}) {
			c.Errorf("the sink has the offsets %v", rows)
		}
	})
}

// topicSink is a write-only sink that records the order of its commits.
type topicSink struct {
	*pipetest.Table
	commits chan record.Span
}

func (topicSink) Traits() sinks.Traits { return sinks.Traits{Kind: "topic", WriteOnly: true} }

func (s topicSink) Begin() (sinks.Writer, error) {
	w, err := s.Table.Begin()
	return topicWriter{w, s.commits}, err
}

type topicWriter struct {
	sinks.Writer
	commits chan record.Span
}

func (w topicWriter) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	receipt, err := w.Writer.Commit(ctx, report)
	if err == nil {
		set := receipt.Spans[orders]
		w.commits <- set.Spans()[0]
	}
	return receipt, err
}

func TestWriteOnlySinkKeepsItsOrderThroughATakeover(t *testing.T) {
	onPeers(t, func(c *peers) {
		commits := make(chan record.Span, 100)
		c.table = pipetest.NewTable(false)
		c.sink = topicSink{c.table, commits}
		x, epoch := c.reader("x", cutOff)
		stalled := make(chan struct{})
		c.table.Fault(func(ctx context.Context, op string) error {
			select {
			case <-stalled:
			default:
				if op == "commit" {
					return &sinks.Error{Kind: sinks.Retry, Reason: "unreachable"}
				}
			}
			return nil
		})
		x.Poll(orders, epoch, 0, 10)
		c.pass(70 * time.Second) // its commit fails
		adopter, err := raw.Open(c.Context(), raw.Options{Bucket: c.bucket, Stream: "s", Node: "a", Codec: "null"})
		c.must(err)
		defer adopter.Close()
		_, err = adopter.Begin(c.Context(), orders, nil)
		c.must(err)
		close(stalled)
		x.Poll(orders, epoch, 10, 1300) // more than a load takes
		c.pass(3 * time.Minute)
		next := int64(0)
		for range len(commits) {
			s := <-commits
			if s.From != next {
				c.Errorf("%v is committed after offset %d", s, next)
			}
			next = s.To
		}
		if next != 1300 {
			c.Errorf("the commits end at %d", next)
		}
	})
}

func TestPartitionThatItsSourceDoesNotReassignIsAdoptedLater(t *testing.T) {
	onPeers(t, func(c *peers) {
		c.perNode = false
		c.start("a")
		c.store()
		c.pass(time.Minute)
		c.set("dead", liveness.Left)
		if c.pass(10 * time.Second); c.takeovers() != 1 {
			c.Error("the source had no time to reassign the partition")
		}
		if c.pass(8 * time.Second); c.takeovers() != 2 {
			c.Error("the partition was not adopted")
		}
		c.has(bills, 9)
	})
}

// The dead node had the rows in an open file for most of the roll age.
func TestNextReaderCommitsInheritedRowsOnTime(t *testing.T) {
	onPeers(t, func(c *peers) {
		c.perNode = false
		a := c.start("a")
		c.store()
		c.pass(50 * time.Second)
		_, _, err := a.Assign(c.Context(), bills, 0)
		c.must(err)
		c.pass(9 * time.Second)
		c.has(bills, 0)
		c.pass(2 * time.Second)
		c.has(bills, 9)
	})
}

func TestMetricsListAnAdoptedPartition(t *testing.T) {
	onPeers(t, func(c *peers) {
		a := c.start("a")
		c.store()
		c.set("dead", liveness.Left)
		c.pass(3 * time.Second)
		registry := prometheus.NewRegistry()
		registry.MustRegister(&pipeline.Gauges{Streams: func() []*pipeline.Stream { return []*pipeline.Stream{a.Stream} }})
		families, err := registry.Gather()
		c.must(err)
		want := map[string]float64{"twg_source_lag_records": 0, "twg_sink_behind_records": 10}
		for _, f := range families {
			if n, listed := want[f.GetName()]; listed && f.GetMetric()[0].GetGauge().GetValue() == n {
				delete(want, f.GetName())
			}
		}
		if len(want) > 0 {
			c.Errorf("missing or different: %v", want)
		}
	})
}

func TestRecoveryNodeWritesWhatNoNodeAdopts(t *testing.T) {
	onPeers(t, func(c *peers) {
		c.start("r", func(o *pipeline.Options) { o.Ingest = false })
		c.store()
		c.pass(2 * time.Second)
		c.set("dead", liveness.Left)
		c.pass(45 * time.Second)
		c.has(bills, 9)
	})
}
