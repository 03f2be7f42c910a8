package pipeline

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/pipeline/tables"
)

// Each sink below a table counts it, because sinks advance separately.
var (
	descTableWritten  = describe("table_written_rows_total", "Rows that a derived table has produced, counted when the sink commits. Each sink below a table counts it, so do not sum over sinks.", "sink", "table")
	descTableFiltered = describe("table_filtered_rows_total", "Rows that the where clause of a derived table has dropped, counted when the sink commits.", "sink", "table")
	descTableRejected = describe("table_rejected_records_total", "Records that a derived table has rejected, counted when the sink commits. An empty rule means that an expression of the query failed.", "sink", "table", "rule")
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
		}
	}
}
