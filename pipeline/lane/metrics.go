package lane

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/sinks"
)

// Metrics are the counters that every sink has under the same names. A nil value counts nothing.
type Metrics struct {
	records, rows, merged, retries, refusals *prometheus.CounterVec
	seconds                                  *prometheus.HistogramVec
}

// CommitBuckets suit a local fsync as well as an upload.
var CommitBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}

// NewMetrics registers the counters.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	labels := []string{"stream", "sink"}
	counter := func(name, help string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_" + name, Help: help}, labels)
		reg.MustRegister(v)
		return v
	}
	m := &Metrics{
		records:  counter("sink_records_total", "Records processed by the sink, including rejected records."),
		rows:     counter("sink_rows_total", "Rows written to the sink."),
		merged:   counter("sink_merged_rows_total", "Rows that keep: latest has replaced or deleted with a record of another key or topic. Always 0 with allow_merges."),
		retries:  counter("sink_retries_total", "Failed attempts to open or write the sink."),
		refusals: counter("lane_refused_total", "Deprecated: use twg_sink_state and twg_sink_behind_records. Batches that did not fit a sink's queue."),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "twg_sink_write_seconds", Help: "Duration of commits to the sink.", Buckets: CommitBuckets},
			labels),
	}
	reg.MustRegister(m.seconds)
	return m
}

// Begin makes the series of a sink, which count from 0 whether or not anything has happened yet.
func (m *Metrics) Begin(stream, sink string) {
	for _, c := range []*prometheus.CounterVec{m.records, m.rows, m.merged, m.retries, m.refusals} {
		c.WithLabelValues(stream, sink)
	}
	m.seconds.WithLabelValues(stream, sink)
}

func (m *Metrics) committed(stream, sink string, r sinks.Receipt, took time.Duration) {
	if m != nil {
		m.rows.WithLabelValues(stream, sink).Add(float64(r.Rows))
		m.merged.WithLabelValues(stream, sink).Add(float64(r.Merged))
		m.records.WithLabelValues(stream, sink).Add(float64(r.Rows + r.Rejected))
		m.seconds.WithLabelValues(stream, sink).Observe(took.Seconds())
	}
}

func (m *Metrics) failed(stream, sink string) {
	if m != nil {
		m.retries.WithLabelValues(stream, sink).Inc()
	}
}

func (m *Metrics) refused(stream, sink string) {
	if m != nil {
		m.refusals.WithLabelValues(stream, sink).Inc()
	}
}
