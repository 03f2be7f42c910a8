package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// site runs whole streams on one raw store and one sink, in fake time. The sink of a cluster is a
// table, because for files recovery would take partitions over too.
type site struct {
	*testing.T
	raw    pipeline.RawConfig
	bucket objstore.Bucket
	table  *pipetest.Table
	leases *lease.Client // nil without a cluster
	host   control.Host  // nil if applies are ignored

	logs map[record.Partition]record.Span // that the source lists; nil if it cannot list them

	auditEvery time.Duration // of a standalone node; 0 if it runs no audits
}

const period = 5 * time.Minute // of folding

func onSites(t *testing.T, kinds string, f func(*site)) {
	for kind := range strings.FieldsSeq(kinds) {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				url := fmt.Sprintf("mem://%x", objstore.NewNonce())
				if kind == "directory" {
					url = "file://" + t.TempDir()
				}
				bucket, err := objstore.Open(t.Context(), url, objstore.Options{})
				s := &site{T: t, bucket: bucket, table: pipetest.NewTable(kind != "cluster")}
				s.must(err)
				t.Cleanup(func() { bucket.Close() })
				s.raw = pipeline.RawConfig{To: config.Location(url), Compression: "null", Fold: config.Duration(period),
					Flush: pipeline.FlushConfig{Bytes: 1 << 20, Records: 1000, Age: config.Duration(time.Second)}}
				if kind == "cluster" {
					s.leases = lease.NewLocal(lease.Options{Holder: "fleet"})
					go s.leases.Run(t.Context())
				}
				f(s)
			})
		})
	}
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

type scriptOptions struct {
	sources.Config
	script *pipetest.Script
	logs   map[record.Partition]record.Span
}

func (o scriptOptions) Ranges(context.Context) (map[record.Partition]record.Span, error) {
	if o.logs == nil {
		return nil, errors.ErrUnsupported
	}
	return o.logs, nil
}

func (o scriptOptions) New(sources.Deps) (sources.Source, error) { return o.script, nil }

type tableOptions struct {
	sinks.Config
	table *pipetest.Table
}

func (o tableOptions) Typed() bool          { return false }
func (o tableOptions) CommitAt() sinks.Roll { return sinks.Roll{Rows: 1000, Age: time.Second} }
func (o tableOptions) New(context.Context, sinks.Deps) (sinks.Sink, error) {
	return erasable{o.table}, nil
}

// erasable reports every row as erased.
type erasable struct{ *pipetest.Table }

func (erasable) Erase(_ context.Context, _ record.Partition, all []sinks.Erased) (sinks.EraseResult, error) {
	return sinks.EraseResult{Rows: int64(len(all))}, nil
}

func (erasable) Search(context.Context, record.Partition, sinks.Query) (sinks.EraseResult, error) {
	return sinks.EraseResult{}, nil
}

// start runs a node until the test ends.
func (s *site) start(name string) *pipetest.Script {
	script, _ := s.startStream(name)
	return script
}

// startStream is start for a test that needs the status.
func (s *site) startStream(name string) (*pipetest.Script, *pipeline.Stream) {
	script := pipetest.NewScript()
	cfg := &pipeline.Config{Name: "s", Raw: s.raw, Budget: 1 << 20, Recovery: pipeline.RecoveryConfig{Window: 1000},
		Quarantine: pipeline.QuarantineConfig{To: s.raw.To + "/quarantine", Budget: 1 << 20},
		Sinks:      []pipeline.SinkConfig{{Name: "t", Deadline: config.Duration(time.Minute), Queue: 1 << 20}}}
	cfg.Source.Options, cfg.Sinks[0].Options = scriptOptions{script: script, logs: s.logs}, tableOptions{table: s.table}
	leases := s.leases
	if s.auditEvery > 0 {
		cfg.Audit.Every = s.auditEvery.String()
		leases = lease.NewLocal(lease.Options{Holder: name})
		go leases.Run(s.Context())
	}
	stream := pipeline.New(cfg, pipeline.Options{Node: name, Instance: "1", Grace: time.Minute, Ingest: true, Recover: true,
		Leases: leases, Control: s.host, Shared: s.leases != nil, Metrics: pipeline.NewMetrics(prometheus.NewRegistry()),
		Log: slog.New(slog.NewTextHandler(s.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))})
	var running sync.WaitGroup
	running.Go(func() {
		if err := stream.Run(s.Context()); err != nil {
			s.Error(err)
		}
	})
	s.Cleanup(running.Wait)
	time.Sleep(time.Second)
	synctest.Wait()
	return script, stream
}

// leave stores ten offsets of each partition in turn, one commit a period, as a process that ends
// afterwards. Each commit becomes a segment or a file of about 9 kB.
func (s *site) leave(partitions ...record.Partition) {
	store, err := raw.Open(s.Context(), raw.Options{Bucket: s.bucket, Stream: "s", Node: "dead", Codec: "null", Roll: 1})
	s.must(err)
	for _, p := range partitions {
		head, err := store.Begin(s.Context(), p, func(context.Context) (int64, error) { return 0, nil })
		s.must(err)
		_, err = store.Append(s.Context(), p, []*record.Batch{new(pipetest.Heap).Batch(p, 0, head.Next, head.Next+10, 800)})
		s.must(err)
		time.Sleep(period)
	}
	s.must(store.Close())
}

// begins checks the first offset that raw has of a partition.
func (s *site) begins(p record.Partition, want int64) {
	s.Helper()
	synctest.Wait()
	store, err := raw.Open(s.Context(), raw.Options{Bucket: s.bucket, Stream: "s", Codec: "null", ReadOnly: true})
	s.must(err)
	defer store.Close()
	if head, err := store.Head(s.Context(), p); err != nil || head.Genesis != want {
		s.Errorf("%v begins at %d, %v, want %d", p, head.Genesis, err, want)
	}
}

// forgets makes a request for all records, and checks that it ends.
func (s *site) forgets(p record.Partition, rows int64) {
	s.Helper()
	r, err := forget.Add(s.Context(), s.bucket, "s", "", forget.Selection{})
	s.must(err)
	var is forget.Progress
	for end := time.Now().Add(6 * period); is.Step != forget.Done && time.Now().Before(end); {
		time.Sleep(time.Minute)
		is, err = forget.ProgressOf(s.Context(), s.bucket, "s", r.ID, p)
		s.must(err)
	}
	if is.Step != forget.Done || is.Rows["t"] < rows {
		s.Errorf("the request has come to %+v, want %d rows", is, rows)
	}
}

// A topic was removed from the configuration while the sink lacked its records.
func TestPartitionThatNoNodeReads_Slow(t *testing.T) {
	onSites(t, "directory bucket cluster", func(s *site) {
		s.leave(bills, bills, bills)
		s.raw.Retain = config.Duration(period)
		s.start("a")
		if s.leases != nil {
			s.start("b")
		}
		if _, local := s.bucket.Local(); !local {
			time.Sleep(4 * raw.HeartbeatEvery)
		}
		time.Sleep(2 * time.Minute)
		s.begins(bills, 20)
		if rows := s.table.Rows(bills); len(rows) != 26 {
			s.Errorf("the sink has %d rows", len(rows))
		}
		s.forgets(bills, 9)
		if left, err := s.bucket.List(s.Context(), "s/logs/dead", "", 0); err != nil || len(left) > 0 {
			s.Errorf("the log of the process that has ended: %v, %v", left, err)
		}
	})
}

// The stream restarts with a new sink, or after an outage of its sink, and one of its topics has been deleted.
func TestAStandaloneNodeSoonFillsThePartitionsOfItsEarlierProcess(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		s.leave(bills)
		s.start("dead")
		time.Sleep(20 * time.Second)
		if rows := s.table.Rows(bills); len(rows) != 9 {
			s.Errorf("the sink has %d rows", len(rows))
		}
	})
}

// behindMetric returns twg_sink_behind_records.
func (s *site) behindMetric(stream *pipeline.Stream) (records float64, known bool) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(&pipeline.Gauges{Streams: func() []*pipeline.Stream { return []*pipeline.Stream{stream} }})
	families, err := registry.Gather()
	s.must(err)
	for _, f := range families {
		if f.GetName() == "twg_sink_behind_records" {
			return f.GetMetric()[0].GetGauge().GetValue(), true
		}
	}
	return 0, false
}

func TestTheBacklogOfAStartingNodeIsUnknownUntilItHasExaminedTheDeletedTopics(t *testing.T) {
	for _, node := range []string{"dead", "new"} {
		onSites(t, "bucket", func(s *site) {
			s.logs = map[record.Partition]record.Span{orders: {}}
			s.leave(bills)
			source, stream := s.startStream(node)
			_, _, err := source.Assign(s.Context(), orders, 0)
			s.must(err)
			for second := 0; len(s.table.Rows(bills)) == 0 && second < 60; second++ {
				st := new(pipeline.Merger).Merge(time.Now(), []pipeline.NodeStatus{{Node: node, Status: stream.Status()}}, true)
				if st.Sinks[0].Behind == 0 || st.Verdict.Level != "work" {
					s.Errorf("node %s after %d s: %d behind, verdict %+v", node, second, st.Sinks[0].Behind, st.Verdict)
				}
				if behind, known := s.behindMetric(stream); known && behind == 0 {
					s.Errorf("node %s after %d s: the metric says that the sink is not behind", node, second)
				}
				time.Sleep(time.Second)
				synctest.Wait()
			}
			time.Sleep(5 * time.Second)
			behind, known := s.behindMetric(stream)
			if k := stream.Status().Sinks[0]; k.Behind != 0 || behind != 0 || !known {
				s.Errorf("node %s is %d behind at the end, and its metric is %v (known: %v)", node, k.Behind, behind, known)
			}
		})
	}
}

func TestNoAuditPassesBeforeTheDeletedTopicsAreFilled(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		s.leave(bills)
		s.auditEvery = 4 * time.Second
		_, stream := s.startStream("dead")
		var audited bool
		for range 60 {
			k := stream.Status().Sinks[0]
			audited = !k.Audit.At.IsZero()
			if audited && len(s.table.Rows(bills)) == 0 {
				s.Fatalf("the sink is empty, and its audit is %+v", k.Audit)
			}
			time.Sleep(time.Second)
			synctest.Wait()
		}
		if !audited {
			s.Error("no audit has run")
		}
	})
}

// A replaced container has a new node.id.
func TestAStandaloneNodeSoonFillsTheDeletedTopicsOfItsPredecessor(t *testing.T) {
	deleted, recreated := bills, bills
	deleted.TopicID[0], recreated.TopicID[0] = 1, 2
	for _, listed := range []record.Partition{orders, recreated} {
		onSites(t, "bucket", func(s *site) {
			s.logs = map[record.Partition]record.Span{listed: {}}
			s.leave(deleted)
			s.start("new")
			time.Sleep(20 * time.Second)
			if rows := s.table.Rows(deleted); len(rows) != 9 {
				s.Errorf("the source lists %v, and the sink has %d rows", listed, len(rows))
			}
		})
	}
}

// The other node may still read the partition, so only its missed heartbeats show that it has stopped.
func TestAStandaloneNodeReportsTheBacklogOfAQuietNeighbor(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		s.logs = map[record.Partition]record.Span{orders: {}, bills: {}}
		s.leave(bills)
		source, stream := s.startStream("new")
		_, _, err := source.Assign(s.Context(), orders, 0)
		s.must(err)
		for _, wait := range []time.Duration{20 * time.Second, 17 * time.Minute} {
			time.Sleep(wait)
			st := new(pipeline.Merger).Merge(time.Now(), []pipeline.NodeStatus{{Node: "new", Status: stream.Status()}}, true)
			k := st.Sinks[0]
			explained := len(k.Warnings) == 1 && strings.Contains(k.Warnings[0], bills.String()+" of node dead")
			if k.Behind != 10 || !explained || st.Verdict.Level != "warn" {
				s.Errorf("after %v: %d behind, warnings %q, verdict %+v", wait, k.Behind, k.Warnings, st.Verdict)
			}
		}
		time.Sleep(3 * time.Minute)
		k := stream.Status().Sinks[0]
		if rows := s.table.Rows(bills); len(rows) != 9 || k.Behind != 0 || len(k.Warnings) > 0 {
			s.Errorf("after 20 minutes: %d rows, %d behind, warnings %q", len(rows), k.Behind, k.Warnings)
		}
	})
}

func TestAStandaloneNodeReportsNoBacklogOfAWorkingNeighbor(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		a := s.start("a")
		epoch, _, err := a.Assign(s.Context(), orders, 0)
		s.must(err)
		_, b := s.startStream("b")
		for i := range int64(120) { // a is busy for a minute, and then idle
			if i < 12 {
				a.Poll(orders, epoch, 10*i, 10*i+10)
			}
			time.Sleep(5 * time.Second)
			if k := b.Status().Sinks[0]; k.Behind > 0 || len(k.Warnings) > 0 {
				s.Fatalf("at step %d: %d behind, warnings %q", i, k.Behind, k.Warnings)
			}
		}
	})
}

func TestAStandaloneNodeSoonSeesThatANeighborHasCommitted(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		s.logs = map[record.Partition]record.Span{orders: {}}
		a := s.start("a")
		epoch, _, err := a.Assign(s.Context(), orders, 0)
		s.must(err)
		s.table.Fault(func(context.Context, string) error { return errors.New("unreachable") })
		a.Poll(orders, epoch, 0, 10)
		_, b := s.startStream("b")
		time.Sleep(130 * time.Second) // the next regular check is two minutes later
		if k := b.Status().Sinks[0]; k.Behind != 10 {
			s.Errorf("during the outage: %d behind, warnings %q", k.Behind, k.Warnings)
		}
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		if k := b.Status().Sinks[0]; k.Behind > 0 || len(k.Warnings) > 0 || len(s.table.Rows(orders)) != 9 {
			s.Errorf("after the outage: %d behind, warnings %q", k.Behind, k.Warnings)
		}
	})
}

func TestTheBacklogOfADeletedTopicIsSoonWritten(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		a := s.start("a")
		epoch, _, err := a.Assign(s.Context(), orders, 0)
		s.must(err)
		s.table.Fault(func(context.Context, string) error { return errors.New("unreachable") })
		a.Poll(orders, epoch, 0, 10)
		time.Sleep(2 * time.Minute) // the lane leaves the records in raw after its deadline
		<-a.Revoke(false, orders)
		s.table.Fault(nil)
		time.Sleep(time.Minute)
		if rows := s.table.Rows(orders); len(rows) != 9 {
			s.Errorf("the sink has %d rows", len(rows))
		}
	})
}

// An idle partition stays with the node that reads it, and also after its topic was deleted.
func TestIdlePartitionStaysWithItsNode(t *testing.T) {
	onSites(t, "bucket", func(s *site) {
		a := s.start("a")
		s.start("b")
		epoch, _, err := a.Assign(s.Context(), orders, 0)
		s.must(err)
		time.Sleep(5 * raw.HeartbeatEvery)
		a.Poll(orders, epoch, 0, 10)
		<-a.Revoke(false, orders)
		time.Sleep(time.Second)
		s.forgets(orders, 9)
		if entries, err := s.bucket.List(s.Context(), "s/owners/", "", 0); err != nil || len(entries) != 2 {
			s.Errorf("%d entries of owners, %v, want those of one takeover", len(entries), err)
		}
	})
}
