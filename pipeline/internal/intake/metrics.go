package intake

import (
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sources"
)

// Metrics are the counters of the ingest loop, by stream. A nil *Metrics counts nothing.
type Metrics struct {
	dedupTotals sync.Map // by stream: its DedupCounts, which outlast a restart of the stream

	sourceRecords, sourceBytes, sourceGaps, sourceNotices *prometheus.CounterVec
	sourcePosition, sourcePaused                          *prometheus.GaugeVec
	rawRecords, rawBytes, rawFailures, rawFenced          *prometheus.CounterVec
	rawSeconds, waitSeconds                               *prometheus.HistogramVec
	dedupChecked, dedupDuplicates                         *prometheus.CounterVec
	dedupUnchecked, dedupNoContent                        *prometheus.CounterVec
	dedupUnavailable                                      *prometheus.CounterVec // dedupUnchecked with its former reasons; exported as an alias
	dedupSeconds                                          *prometheus.HistogramVec
}

// NewMetrics registers the counters.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_" + name, Help: help}, append([]string{"stream"}, labels...))
		reg.MustRegister(v)
		return v
	}
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		v := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "twg_" + name, Help: help}, append([]string{"stream"}, labels...))
		reg.MustRegister(v)
		return v
	}
	histogram := func(name, help string, labels ...string) *prometheus.HistogramVec {
		v := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "twg_" + name, Help: help, Buckets: lane.CommitBuckets}, append([]string{"stream"}, labels...))
		reg.MustRegister(v)
		return v
	}
	return &Metrics{
		sourceRecords:  counter("source_records_total", "Records read from the source."),
		sourceBytes:    counter("source_bytes_total", "In-memory size of the records read from the source."),
		sourceGaps:     counter("source_gap_records_total", "Offsets that the source had deleted before they were read.", "topic", "partition", "reason"),
		sourceNotices:  counter("source_notices_total", "Source events that need attention.", "reason"),
		sourcePosition: gauge("source_position", "Committed source offset. All earlier offsets are in raw.", "topic", "partition"),
		sourcePaused:   gauge("source_paused", "1 while the source is paused by the memory budget."),
		rawRecords:     counter("raw_records_total", "Records stored in raw."),
		rawBytes:       counter("raw_bytes_total", "Bytes written to raw, compressed."),
		rawFailures:    counter("raw_failures_total", "Failed commits to raw."),
		rawFenced:      counter("raw_fenced_total", "Writes fenced because another node took over the partition."),
		rawSeconds:     histogram("raw_commit_seconds", "Latency of commits to raw."),
		waitSeconds:    histogram("budget_wait_seconds", "Time that batches waited for the memory budget."),

		dedupChecked:    counter("dedup_checked_total", "Records checked for duplicates."),
		dedupDuplicates: counter("dedup_duplicates_total", "Duplicates found within the window."),
		dedupUnchecked:  counter("dedup_unchecked_total", "Records that skipped deduplication because the cluster or the duplicate log did not respond in time.", "reason"),
		dedupNoContent:  counter("dedup_no_content_total", "Records without content to compare.", "reason"),
		dedupSeconds:    histogram("dedup_check_seconds", "Time that a batch waits for its duplicate check."),

		dedupUnavailable: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "twg_dedup_unavailable_total"}, []string{"stream", "reason"}),
	}
}

// Begin creates the series of a stream with the value 0.
func (m *Metrics) Begin(stream string) {
	for _, c := range []*prometheus.CounterVec{m.sourceRecords, m.sourceBytes, m.rawRecords, m.rawBytes, m.rawFailures, m.rawFenced} {
		c.WithLabelValues(stream)
	}
	m.sourcePaused.WithLabelValues(stream)
	m.rawSeconds.WithLabelValues(stream)
	m.waitSeconds.WithLabelValues(stream)
}

// beginDedup creates the series of a stream with dedup.
func (m *Metrics) beginDedup(stream string) {
	if m == nil {
		return
	}
	m.dedupChecked.WithLabelValues(stream)
	m.dedupDuplicates.WithLabelValues(stream)
	m.dedupSeconds.WithLabelValues(stream)
	for _, reason := range []string{"timeout", "no_leader", "circuit", "key", "refused", uncheckedLog} {
		m.unchecked(stream, reason, 0)
	}
}

// checkedDuplicates records how long a batch waited for its duplicate check.
func (m *Metrics) checkedDuplicates(stream string, took time.Duration) {
	if m != nil {
		m.dedupSeconds.WithLabelValues(stream).Observe(took.Seconds())
	}
}

// deduped adds the difference between the counts was and is to the metrics, and sets was to is.
func (m *Metrics) deduped(stream string, was *DedupCounts, is DedupCounts) {
	if m == nil {
		return
	}
	m.dedupChecked.WithLabelValues(stream).Add(float64(is.Checked - was.Checked))
	m.dedupDuplicates.WithLabelValues(stream).Add(float64(is.Duplicates - was.Duplicates))
	for reason, n := range is.Unavailable {
		m.unchecked(stream, reason, n-was.Unavailable[reason])
	}
	for reason, n := range is.Unkeyed {
		m.dedupNoContent.WithLabelValues(stream, reason).Add(float64(n - was.Unkeyed[reason]))
	}
	*was = is
	was.Unavailable, was.Unkeyed = maps.Clone(is.Unavailable), maps.Clone(is.Unkeyed)
	m.dedupTotals.Store(stream, *was)
}

// dedupTotal returns a copy of the counts that deduped has last seen.
func (m *Metrics) dedupTotal(stream string) (counts DedupCounts, found bool) {
	if m == nil {
		return counts, false
	}
	stored, _ := m.dedupTotals.Load(stream)
	counts, found = stored.(DedupCounts)
	counts.Unavailable, counts.Unkeyed = maps.Clone(counts.Unavailable), maps.Clone(counts.Unkeyed)
	return counts, found
}

func (m *Metrics) read(stream string, b *record.Batch) {
	if m != nil {
		m.sourceRecords.WithLabelValues(stream).Add(float64(len(b.Records)))
		m.sourceBytes.WithLabelValues(stream).Add(float64(b.Bytes))
	}
}

func (m *Metrics) gap(stream string, b *record.Batch) {
	if m != nil {
		m.sourceGaps.WithLabelValues(stream, b.Partition.Topic, strconv.Itoa(int(b.Partition.Number)), b.Gap).Add(float64(b.Next - b.First))
	}
}

func (m *Metrics) notice(stream, kind string) {
	if m != nil {
		m.sourceNotices.WithLabelValues(stream, kind).Inc()
	}
}

func (m *Metrics) paused(stream string, paused bool) {
	switch {
	case m == nil:
	case paused:
		m.sourcePaused.WithLabelValues(stream).Set(1)
	default:
		m.sourcePaused.WithLabelValues(stream).Set(0)
	}
}

func (m *Metrics) waited(stream string, d time.Duration) {
	if m != nil {
		m.waitSeconds.WithLabelValues(stream).Observe(d.Seconds())
	}
}

func (m *Metrics) stored(stream string, bytes int64, took time.Duration, done []admitted) {
	if m == nil {
		return
	}
	n := 0
	for _, a := range done {
		n += len(a.batch.Records)
	}
	m.rawRecords.WithLabelValues(stream).Add(float64(n))
	m.rawBytes.WithLabelValues(stream).Add(float64(bytes))
	m.rawSeconds.WithLabelValues(stream).Observe(took.Seconds())
}

func (m *Metrics) gateFailed(stream string) {
	if m != nil {
		m.rawFailures.WithLabelValues(stream).Inc()
	}
}

func (m *Metrics) fenced(stream string) {
	if m != nil {
		m.rawFenced.WithLabelValues(stream).Inc()
	}
}

func (m *Metrics) position(stream string, pos sources.Position) {
	if m != nil {
		m.sourcePosition.WithLabelValues(stream, pos.Partition.Topic, strconv.Itoa(int(pos.Partition.Number))).Set(float64(pos.Next))
	}
}

// forget removes the series of a partition that is no longer assigned.
func (m *Metrics) forget(stream string, p record.Partition) {
	if m != nil {
		m.sourcePosition.DeleteLabelValues(stream, p.Topic, strconv.Itoa(int(p.Number)))
	}
}
