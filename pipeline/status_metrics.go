package pipeline

import (
	"slices"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// Gauges are the metrics that are read when they are collected. They come from the same status as
// /status, so that the two agree.
type Gauges struct{ Streams func() []*Stream }

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("twg_"+name, help, append([]string{"stream"}, labels...), nil)
}

var (
	descLag      = describe("source_lag_records", "Offsets in the source that are not yet in raw. Absent while the lag is unknown.", "topic", "partition")
	descLagTime  = describe("source_lag_seconds", "Age of the oldest record not yet in raw; 0 if caught up. Absent while the lag is unknown.", "topic", "partition")
	descStream   = describe("stream_state", "0 running, 1 starting, 2 paused, 3 waiting (retrying), 4 blocked (action required), 5 stopped.")
	descHeld     = describe("source_held", "1 while a partition is not being read. Empty topic and partition labels mean the whole stream.", "topic", "partition")
	descBuffered = describe("source_buffered_bytes", "Bytes prefetched from the source. They count against the budget.")
	descBudget   = describe("budget_used_bytes", "Bytes of the budget in use.")
	descQueue    = describe("lane_queue_bytes", "Bytes queued for a sink, including open files and transactions.", "sink")
	descState    = describe("sink_state", "0 live, 1 behind, 2 waiting, 3 blocked, 4 paused.", "sink")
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
	for _, d := range []*prometheus.Desc{descStream, descLag, descLagTime, descHeld, descBuffered, descBudget, descQueue, descState, descBackoff, descBehind, descDelay, descMisfits, descRejected, descShed, descDrops,
		descFlow, descTransitions, descStuck, descBottleneck, descPressure, descBudgetAlias, descTableWritten, descTableFiltered, descTableRejected} {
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
	if o.source != nil {
		send(descBuffered, prometheus.GaugeValue, float64(o.source.Buffered()))
	}
	send(descBudget, prometheus.GaugeValue, float64(st.InFlight))
	send(descBudgetAlias, prometheus.GaugeValue, float64(st.InFlight))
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
		if o.source != nil && st.Behind.Known {
			send(descBehind, prometheus.GaugeValue, float64(st.Behind.Records), l.Name())
			send(descDelay, prometheus.GaugeValue, st.Behind.Age.Seconds(), l.Name())
		}
	}
	o.rejects.collect(send)
	s.collectFlow(o, send)
	collectTables(o.tables.status(), send)
}

func (r *rejectLog) collect(send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for c, n := range r.counts() {
		d := descDrops
		if isReject(c.Reason) {
			d = descRejected
		}
		send(d, prometheus.CounterValue, float64(n), c.Sink, c.Reason)
	}
	for k, n := range r.shed() {
		send(descShed, prometheus.CounterValue, float64(n), k.Sink, k.Reason)
	}
}
