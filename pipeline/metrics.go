package pipeline

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sources"
)

// Metrics are the counters of a stream's source, raw store and dedup. A nil *Metrics counts
// nothing.
type Metrics struct {
	Lanes    *lane.Metrics
	Recovery *recovery.Metrics

	loop                          *intake.Metrics
	sourceRepeats, sourceRefusals *prometheus.CounterVec
	rawHeldBack, forgetOldest     *prometheus.GaugeVec
}

// NewMetrics registers the counters.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	m := &Metrics{
		Lanes: lane.NewMetrics(reg), Recovery: recovery.NewMetrics(reg), loop: intake.NewMetrics(reg),

		sourceRepeats: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_source_repeats_total",
			Help: "Redelivered messages and retried records that were acknowledged but not stored again."}, []string{"stream"}),
		sourceRefusals: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_source_refused_requests_total",
			Help: "Requests that a listener answered with an error, by HTTP status or gRPC code."}, []string{"stream", "status"}),
		rawHeldBack: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_raw_held_back_bytes",
			Help: "Estimated bytes kept past raw.retain or raw.retain_bytes because a sink still needs them."}, []string{"stream"}),
		forgetOldest: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_forget_oldest_request_timestamp_seconds",
			Help: "Creation time of the oldest open twgd forget request; 0 if there is none."}, []string{"stream"}),
	}
	reg.MustRegister(m.sourceRepeats, m.sourceRefusals, m.rawHeldBack, m.forgetOldest)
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
