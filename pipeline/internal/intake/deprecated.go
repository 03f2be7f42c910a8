package intake

import (
	"github.com/prometheus/client_golang/prometheus"
)

// This file has the metrics that are also exported under their former names.

// alias exports the series of a counter or histogram under its former name.
type alias struct {
	desc *prometheus.Desc
	of   func(*Metrics) prometheus.Collector
}

func newAlias(name, successor string, of func(*Metrics) prometheus.Collector, labels ...string) alias {
	return alias{prometheus.NewDesc("twg_"+name, "Deprecated: use twg_"+successor+".", append([]string{"stream"}, labels...), nil), of}
}

var aliases = []alias{
	newAlias("gate_records_total", "raw_records_total", func(m *Metrics) prometheus.Collector { return m.rawRecords }),
	newAlias("gate_bytes_total", "raw_bytes_total", func(m *Metrics) prometheus.Collector { return m.rawBytes }),
	newAlias("gate_failures_total", "raw_failures_total", func(m *Metrics) prometheus.Collector { return m.rawFailures }),
	newAlias("gate_fenced_total", "raw_fenced_total", func(m *Metrics) prometheus.Collector { return m.rawFenced }),
	newAlias("gate_commit_seconds", "raw_commit_seconds", func(m *Metrics) prometheus.Collector { return m.rawSeconds }),
	newAlias("flow_admission_wait_seconds", "budget_wait_seconds", func(m *Metrics) prometheus.Collector { return m.waitSeconds }),
	newAlias("dedup_screen_seconds", "dedup_check_seconds", func(m *Metrics) prometheus.Collector { return m.dedupSeconds }),
	newAlias("dedup_unkeyed_total", "dedup_no_content_total", func(m *Metrics) prometheus.Collector { return m.dedupNoContent }, "reason"),
	newAlias("dedup_unavailable_total", "dedup_unchecked_total, where the reason trail is called duplicate_log",
		func(m *Metrics) prometheus.Collector { return m.dedupUnavailable }, "reason"),
}

// DescribeAliases sends the descriptions of the metrics' former names.
func DescribeAliases(to chan<- *prometheus.Desc) {
	for _, a := range aliases {
		to <- a.desc
	}
}

// CollectAliases sends the current series under their former names.
func (m *Metrics) CollectAliases(to chan<- prometheus.Metric) {
	if m == nil {
		return
	}
	for _, a := range aliases {
		series := make(chan prometheus.Metric)
		go func() {
			defer close(series)
			a.of(m).Collect(series)
		}()
		for metric := range series {
			to <- renamed{metric, a.desc}
		}
	}
}

// unchecked counts records that skipped deduplication, under both names.
func (m *Metrics) unchecked(stream, reason string, records int64) {
	m.dedupUnchecked.WithLabelValues(stream, reason).Add(float64(records))
	if reason == uncheckedLog {
		reason = "trail"
	}
	m.dedupUnavailable.WithLabelValues(stream, reason).Add(float64(records))
}

type renamed struct {
	prometheus.Metric
	desc *prometheus.Desc
}

func (r renamed) Desc() *prometheus.Desc { return r.desc }
