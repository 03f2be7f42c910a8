package pipeline

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sources"
)

// Gauges are the metrics that are read when they are collected. They come from the same status as
// /status, so that the two agree.
type Gauges struct{ Streams func() []*Stream }

// described has the descriptors of all Gauges.
var described []*prometheus.Desc

// describe adds a descriptor to described. Call it only to initialize a package variable.
func describe(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("twg_"+name, help, append([]string{"stream"}, labels...), nil)
	described = append(described, d)
	return d
}

var (
	descLag      = describe("source_lag_records", "Offsets in the source that are not yet in raw. Absent while the lag is unknown.", "topic", "partition")
	descLagTime  = describe("source_lag_seconds", "Age of the oldest record not yet in raw; 0 if caught up. Absent while the lag is unknown.", "topic", "partition")
	descStream   = describe("stream_state", "0 running, 1 starting, 2 paused, 3 waiting (retrying), 4 blocked (action required), 5 stopped.")
	descPending  = describe("pending_steps", "Steps that wait for twgd apply, as of the start of the stream or the last change.")
	descHeld     = describe("source_held", "1 while a partition is not being read. Empty topic and partition labels mean the whole stream.", "topic", "partition")
	descBuffered = describe("source_buffered_bytes", "Bytes prefetched from the source. They count against the budget.")
	descBudget   = describe("budget_used_bytes", "Bytes of the budget in use.")
	descQueue    = describe("lane_queue_bytes", "Bytes queued for a sink, including open files and transactions.", "sink")
	descState    = describe("sink_state", "0 live, 1 behind, 2 waiting, 3 blocked, 4 paused.", "sink")
	descTables   = describe("sink_tables", "Tables that this node fills, by state: live, behind, waiting, blocked or paused. Only for a sink with a table for each topic.", "sink", "state")
	descBackoff  = describe("sink_backoff_seconds", "Delay before the next retry.", "sink")
	descBehind   = describe("sink_behind_records", "Offsets in raw that are not yet in the sink.", "sink")
	descDelay    = describe("sink_behind_seconds", "Time since the oldest record not yet in the sink was stored in raw; 0 if caught up.", "sink")
	descMisfits  = describe("sink_misfit_values", "Values that did not fit a column, over all nodes. Outcome extra: stored in _extra; dropped: stored in raw only; null: read as null by a query; rejected: read by a query, and the record was rejected. A rebuild recounts them.", "sink", "topic", "field", "outcome")
	descRejected = describe("quarantine_records_total", "Records that a sink has rejected since the stream's first start.", "sink", "reason")
	descShed     = describe("quarantine_shed_total", "Rejected records omitted from the quarantine because its buffer was full or its store failed.", "sink", "reason")
	descDrops    = describe("drops_total", "Records omitted from a sink for reasons other than rejection, since the stream's first start.", "sink", "reason")
)

// Describe implements prometheus.Collector.
func (g *Gauges) Describe(to chan<- *prometheus.Desc) {
	for _, d := range described {
		to <- d
	}
	intake.DescribeAliases(to)
}

// Collect implements prometheus.Collector.
func (g *Gauges) Collect(to chan<- prometheus.Metric) {
	var asking sync.WaitGroup
	streams := g.Streams()
	for _, s := range streams {
		asking.Go(func() { g.collect(s, to) })
	}
	if len(streams) > 0 { // the streams of a node share their Metrics
		streams[0].opt.Metrics.ofLoop().CollectAliases(to)
	}
	asking.Wait()
}

func (g *Gauges) collect(s *Stream, to chan<- prometheus.Metric) {
	o, why := s.state()
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, kind, v, append([]string{s.cfg.Name}, labels...)...)
	}
	st := s.reading(o, why)
	send(descStream, prometheus.GaugeValue, float64(slices.Index(States, st.State)))
	send(descHeld, prometheus.GaugeValue, b2f(st.Held != "" || why.reason != ""), "", "")
	if o == nil {
		return
	}
	if pending := o.pending.Load(); pending != nil {
		send(descPending, prometheus.GaugeValue, float64(len(*pending)))
	}
	if o.source != nil {
		send(descBuffered, prometheus.GaugeValue, float64(o.source.Buffered()))
	}
	send(descBudget, prometheus.GaugeValue, float64(st.InFlight))
	send(descBudgetAlias, prometheus.GaugeValue, float64(st.InFlight))
	s.addAdopted(&st, o)
	for _, p := range st.Partitions {
		labels := []string{p.Partition.Topic, strconv.Itoa(int(p.Partition.Number))}
		send(descHeld, prometheus.GaugeValue, b2f(p.Held != ""), labels...)
		if p.Delay == nil {
			continue
		}
		send(descLag, prometheus.GaugeValue, float64(p.Lag), labels...)
		send(descLagTime, prometheus.GaugeValue, *p.Delay, labels...)
	}
	for _, l := range o.lanes {
		st := l.Status()
		send(descQueue, prometheus.GaugeValue, float64(st.QueueBytes), l.Name())
		send(descState, prometheus.GaugeValue, float64(slices.Index(lane.States, st.State)), l.Name())
		send(descBackoff, prometheus.GaugeValue, st.Backoff.Seconds(), l.Name())
		for _, m := range misfitStatuses(st.Misfits) {
			send(descMisfits, prometheus.GaugeValue, float64(m.Values), l.Name(), m.Topic, m.Field, m.Outcome)
		}
		if tables := laneTables(l, ""); tables != nil && o.source != nil {
			for _, state := range lane.States {
				send(descTables, prometheus.GaugeValue, float64(tables.States[state]), l.Name(), state)
			}
		}
		if o.source != nil && st.Behind.Known && !o.owners.Unexamined() {
			send(descBehind, prometheus.GaugeValue, float64(st.Behind.Records), l.Name())
			send(descDelay, prometheus.GaugeValue, st.Behind.Age.Seconds(), l.Name())
		}
	}
	collectRejects(o.rejects, send)
	o.collectCompleteness(send)
	s.collectFlow(o, send)
	s.collectAudits(o, send)
	s.collectFindings(o, send)
	collectTables(o.tables.status(), send)
}

func collectRejects(log *rejectlog.Log, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for c, n := range log.Counts() {
		d := descDrops
		if unresolved.IsReject(c.Reason) {
			d = descRejected
		}
		send(d, prometheus.CounterValue, float64(n), c.Sink, c.Reason)
	}
	for k, n := range log.Shed() {
		send(descShed, prometheus.CounterValue, float64(n), k.Sink, k.Reason)
	}
}

var (
	descFlow        = describe("flow_state", "0 normal, 1 recovery, 2 degraded, 3 critical.")
	descTransitions = describe("flow_transitions_total", "Changes of the flow control state.")
	descStuck       = describe("flow_stuck", "0 not stuck, 1 warning, 2 /live fails, 3 exiting.")
	descBottleneck  = describe("bottleneck", "1 for the stage that limits throughput: source, memory, raw, dedup or sink.", "stage", "sink")
	descPressure    = describe("ingest_pressure", "Intake load from 0 to 1, for autoscaling. 1 is a full budget or 30s of unread input.")
)

func (s *Stream) collectFlow(o *openStream, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	st, f := s.flowStatus(o), s.flowNow()
	if st == nil {
		return
	}
	send(descFlow, prometheus.GaugeValue, float64(f.machine.State))
	send(descTransitions, prometheus.CounterValue, float64(f.transitions))
	send(descStuck, prometheus.GaugeValue, float64(f.watchdog.Alarm))
	send(descPressure, prometheus.GaugeValue, st.Pressure)
	send(descBottleneck, prometheus.GaugeValue, 1, st.Bottleneck, st.Sink)
}

var descBudgetAlias = describe("flow_budget_bytes", "Deprecated: use twg_budget_used_bytes.")

// Each sink below a table counts it, because sinks advance separately.
var (
	descTableWritten  = describe("table_written_rows_total", "Rows that a derived table has produced, counted when the sink commits. Each sink below a table counts it, so do not sum over sinks.", "sink", "table")
	descTableFiltered = describe("table_filtered_rows_total", "Rows that the where clause of a derived table has dropped, counted when the sink commits.", "sink", "table")
	descTableRejected = describe("table_rejected_records_total", "Records that a derived table has rejected, counted when the sink commits. An empty rule means that an expression of the query failed.", "sink", "table", "rule")
	descTableWarned   = describe("table_warned_records_total", "Records that have broken a rule in warn and were kept, counted when the sink commits.", "sink", "table", "rule")
)

func collectTables(all []tables.Status, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for _, t := range all {
		for sink, c := range t.BySink {
			send(descTableWritten, prometheus.CounterValue, float64(c.Written), sink, t.Name)
			send(descTableFiltered, prometheus.CounterValue, float64(c.Filtered), sink, t.Name)
			send(descTableRejected, prometheus.CounterValue, float64(c.Failed()), sink, t.Name, "")
			for rule, n := range c.Rules {
				send(descTableRejected, prometheus.CounterValue, float64(n), sink, t.Name, rule)
			}
			for rule, n := range c.Warnings {
				send(descTableWarned, prometheus.CounterValue, float64(n), sink, t.Name, rule)
			}
		}
	}
}

// Metrics are the counters of a stream's source, raw store and dedup. A nil *Metrics counts
// nothing.
type Metrics struct {
	Lanes    *lane.Metrics
	Recovery *recovery.Metrics

	loop                          *intake.Metrics
	sourceRepeats, sourceRefusals *prometheus.CounterVec
	rawHeldBack, forgetOldest     *prometheus.GaugeVec
	sourceRetained                *prometheus.GaugeVec
	sinkConflicts                 *prometheus.CounterVec
}

// NewMetrics registers the counters.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		Lanes: lane.NewMetrics(reg), Recovery: recovery.NewMetrics(reg), loop: intake.NewMetrics(reg),

		sinkConflicts: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_sink_conflicts_total",
			Help: "Attempts to commit to an Iceberg or Delta table that lost to another writer, and were repeated."}, []string{"stream", "sink"}),
		sourceRepeats: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_source_repeats_total",
			Help: "Redelivered messages and retried records that were acknowledged but not stored again."}, []string{"stream"}),
		sourceRefusals: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_source_refused_requests_total",
			Help: "Requests that a listener answered with an error, by HTTP status or gRPC code."}, []string{"stream", "status"}),
		sourceRetained: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_source_retained_bytes",
			Help: "WAL that PostgreSQL retains for the replication slot of a Postgres source."}, []string{"stream"}),
		rawHeldBack: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_raw_held_back_bytes",
			Help: "Estimated bytes kept past raw.retain or raw.retain_bytes because a sink still needs them."}, []string{"stream"}),
		forgetOldest: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_forget_oldest_request_timestamp_seconds",
			Help: "Creation time of the oldest open twgd forget request; 0 if there is none."}, []string{"stream"}),
	}
	reg.MustRegister(m.sinkConflicts, m.sourceRepeats, m.sourceRefusals, m.sourceRetained, m.rawHeldBack, m.forgetOldest)
	return m
}

// Begin creates the series of a stream and its sinks with the value 0, because alerts need series
// that exist.
func (m *Metrics) Begin(stream string, sinks ...string) {
	for _, sink := range sinks {
		m.Lanes.Begin(stream, sink)
	}
	m.loop.Begin(stream)
	m.sourceRepeats.WithLabelValues(stream)
	m.rawHeldBack.WithLabelValues(stream)
	m.forgetOldest.WithLabelValues(stream)
}

// ofLoop returns the counters of the ingest loop, or nil if m is nil.
func (m *Metrics) ofLoop() *intake.Metrics {
	if m == nil {
		return nil
	}
	return m.loop
}

// ofRecovery returns the metrics of recovery, or nil if m is nil.
func (m *Metrics) ofRecovery() *recovery.Metrics {
	if m == nil {
		return nil
	}
	return m.Recovery
}

// counted implements sources.Deps.Counters.
func (m *Metrics) counted(stream string, c sources.Counter, label string, n int) {
	switch {
	case m == nil:
	case c == sources.CountRepeats:
		m.sourceRepeats.WithLabelValues(stream).Add(float64(n))
	case c == sources.CountRefusals:
		m.sourceRefusals.WithLabelValues(stream, label).Add(float64(n))
	}
}

// measured implements sources.Deps.Gauges.
func (m *Metrics) measured(stream string, g sources.Gauge, value float64) {
	if m != nil && g == sources.GaugeRetainedBytes {
		m.sourceRetained.WithLabelValues(stream).Set(value)
	}
}

func (m *Metrics) heldBack(stream string, bytes int64) {
	if m != nil {
		m.rawHeldBack.WithLabelValues(stream).Set(float64(bytes))
	}
}

// oldestRequest exports a time and not an age, which would stop growing while the worker hangs.
func (m *Metrics) oldestRequest(stream string, created time.Time) {
	if m != nil {
		m.forgetOldest.WithLabelValues(stream).Set(float64(max(created.Unix(), 0)))
	}
}

func b2f(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
