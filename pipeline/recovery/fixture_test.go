package recovery_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/fileranges"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	orders = record.Partition{Cluster: "c", Topic: "orders", Number: 0}
	bills  = record.Partition{Cluster: "c", Topic: "bills", Number: 3}
	away   = &sinks.Error{Kind: sinks.Retry, Reason: "away"}
)

func sp(from, to int64) record.Span { return record.Span{From: from, To: to} }

// process is one node: a stream with one lane and its recovery.
type process struct {
	store  *raw.Store
	raw    *pipetest.Raw
	lane   *lane.Lane
	stream *pipeline.Intake
	agent  *recovery.Agent
	survey *recovery.Scanner // nil if nothing is shared
	claims *client
	reg    *prometheus.Registry
	trail  trail
	stop   context.CancelFunc
	ended  chan error
	parts  int // goroutines that report their end
}

type trail struct {
	mu      sync.Mutex
	offsets map[int64]bool
}

func (r *trail) report(_ context.Context, rejects []sinks.Reject) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.offsets == nil {
		r.offsets = map[int64]bool{}
	}
	for _, j := range rejects {
		r.offsets[j.Offset] = true
	}
	return nil
}

func (r *trail) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.offsets)
}

// site is what the processes share.
type site struct {
	*testing.T
	bucket *storetest.FaultBucket
	table  *pipetest.Table
	src    *pipetest.Script
	leases *leases
	sink   string // its name
}

// options of one process.
type options struct {
	lane  lane.Options
	agent recovery.Options

	node   string // uses the site's shared leases under this name; empty: not shared
	reader bool   // reads no source
	watch  bool   // searches for gaps, but fills none

	surveyed bool // the agent starts after the first scan of raw, so that its first search has all partitions
}

func onSite(t *testing.T, files bool, f func(*site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, bucket: storetest.NewFaultBucket(), table: pipetest.NewTable(files), src: pipetest.NewScript(), leases: newLeases(), sink: "t"}
		f(s)
		synctest.Wait()
		if live, _, err := s.src.Heap.Live(); live != 0 || err != nil {
			s.Errorf("%d batches are not released, %v", live, err)
		}
		if wrong, loads, _ := s.table.Wrong(); len(wrong) > 0 || loads != 0 {
			s.Errorf("the sink was misused: %v, %d loads are not discarded", wrong, loads)
		}
	})
}

// start starts a process with the site's script as its source.
func (s *site) start(opt options) *process {
	s.Helper()
	store, err := raw.Open(s.Context(), raw.Options{Bucket: s.bucket, Stream: "s", Codec: "null", Fold: 240 * time.Hour})
	if err != nil {
		s.Fatal(err)
	}
	p := &process{store: store, raw: pipetest.Watch(store), ended: make(chan error, 8)}
	lo := opt.lane
	lo.Stream, lo.Name, lo.Raw, lo.Report = "s", "t", p.raw, p.trail.report
	if lo.Sink == nil {
		lo.Sink = s.table
	}
	if s.table.Files {
		lo.Ranges = fileranges.New(fileranges.Options{Raw: store, Bucket: s.bucket, Stream: "s", Sink: s.sink, Cell: 50})
	}
	if lo.Roll == (sinks.Roll{}) {
		lo.Roll = sinks.Roll{Rows: 1000, Age: 2 * time.Second}
	}
	if lo.Deadline == 0 {
		lo.Deadline = 20 * time.Second
	}
	if lo.Queue == 0 {
		lo.Queue = 1 << 20
	}
	if opt.node != "" {
		lo.Shared = s.leases.answer
	}
	if opt.node != "" {
		lo.Covered = func(p record.Partition, set record.SpanSet) { store.NoteCoverage(p, "t", set) }
	}
	p.lane = lane.New(lo)
	po := pipeline.IntakeOptions{Stream: "s", Source: s.src, Raw: p.raw, Lanes: []*lane.Lane{p.lane}, Budget: 1 << 20,
		Flush: pipeline.Flush{Records: 1000, Age: 100 * time.Millisecond}}
	if opt.reader {
		po.Source = nil
	}
	p.stream, p.reg = pipeline.NewIntake(po), prometheus.NewRegistry()
	ao := opt.agent
	ao.Stream, ao.Lane, ao.Sink, ao.Raw, ao.Chains = "s", p.lane, s.table, p.raw, p.stream.Assigned
	ao.Leases, ao.Metrics = lease.NewLocal(lease.Options{}), recovery.NewMetrics(p.reg)
	if ao.Window == 0 {
		ao.Window = 50
	}
	ctx, cancel := context.WithCancel(s.Context())
	p.stop = cancel
	run := func(f func(context.Context) error) {
		p.parts++
		go func() { p.ended <- f(ctx) }()
	}
	if opt.node != "" {
		p.share(s, opt, &ao, store)
		run(p.survey.Run)
	}
	run(ao.Leases.Run)
	run(func(ctx context.Context) error { store.Run(ctx); return nil })
	p.agent = recovery.New(ao)
	run(p.stream.Run)
	if opt.surveyed {
		synctest.Wait()
	}
	switch {
	case opt.node == "": // the lane fills everything
	case opt.watch:
		run(p.agent.Watch)
	default:
		run(p.agent.Run)
	}
	synctest.Wait()
	return p
}

// share configures the process as one of several.
func (p *process) share(s *site, opt options, ao *recovery.Options, store *raw.Store) {
	p.survey = recovery.NewScanner(recovery.ScannerOptions{Raw: store, Assigned: p.stream.Assigned, Found: func(p0 record.Partition, _ record.Span) { p.lane.Adopt(p0) }})
	p.claims = s.leases.client(opt.node)
	ao.Node, ao.Leases, ao.Chains, ao.Whole, ao.Weigh = opt.node, p.claims.Client, p.survey.Extents, p.survey.Whole, store.Weigh
	if opt.agent.Whole != nil {
		ao.Whole = opt.agent.Whole
	}
	ao.Orphans = store
	ao.Noted = func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		return store.NotedCoverage(ctx, p, "t")
	}
}

// speak makes the process report the backlog until the returned function is called.
func (s *site) speak(p *process) (resign func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var speaking sync.WaitGroup
	speaking.Go(func() { p.agent.ReportBacklog(ctx) })
	synctest.Wait()
	return func() {
		cancel()
		speaking.Wait()
	}
}

// metrics returns the recovery metrics of a process: windows, records, bytes, oldest_seconds, and
// windows_total by reason.
func (p *process) metrics() map[string]float64 {
	families, err := p.reg.Gather()
	if err != nil {
		panic(err)
	}
	out := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := strings.TrimPrefix(f.GetName(), "twg_recovery_backlog_")
			for _, l := range m.GetLabel() {
				if l.GetName() == "reason" {
					name = l.GetValue()
				}
			}
			out[name] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return out
}

// end stops a process.
func (s *site) end(p *process) {
	s.Helper()
	p.stop()
	for range p.parts {
		if err := <-p.ended; err != nil {
			s.Error(err)
		}
	}
	if n := p.lane.Status().QueueBytes; n != 0 {
		s.Errorf("the lane still counts %d bytes", n)
	}
}

func (s *site) assign(p record.Partition) uint64 {
	s.Helper()
	epoch, _, err := s.src.Assign(s.Context(), p, 0)
	if err != nil {
		s.Fatal(err)
	}
	synctest.Wait()
	return epoch
}

// complete checks that the sink has every record of [0, next) once.
func (s *site) complete(p record.Partition, next int64) {
	s.Helper()
	have := s.table.Rows(p)
	for o := int64(0); o < next; o++ {
		if want := map[bool]int{true: 1}[pipetest.Present(o)]; have[o] != want {
			s.Errorf("offset %d is there %d times", o, have[o])
			return
		}
		delete(have, o)
	}
	if len(have) > 0 {
		s.Errorf("rows that should not be there: %v", have)
	}
}

func (s *site) rows(p record.Partition, want int) {
	s.Helper()
	synctest.Wait()
	if got := len(s.table.Rows(p)); got != want {
		s.Errorf("%d rows, want %d", got, want)
	}
}

func on(op string, err error) func(context.Context, string) error {
	return func(_ context.Context, o string) error {
		if o == op {
			return err
		}
		return nil
	}
}

// closed is the fault of a sink that can neither be opened nor written.
func closed(_ context.Context, op string) error {
	if op == "commit" || op == "open" {
		return away
	}
	return nil
}
