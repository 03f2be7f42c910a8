package sources

// Counter identifies a metric of the stream that the source increments with Deps.Count.
type Counter int

// Counters of a source.
const (
	// CountRepeats counts records that were acknowledged but not stored, because raw has them
	// already. It has no label.
	CountRepeats Counter = iota
	// CountRefusals counts requests that a listener answered with an error. The label is the status.
	CountRefusals
)

// Count adds n to a counter. A label must come from a small, fixed set. It is safe for concurrent use.
func (d Deps) Count(c Counter, label string, n int) {
	if d.Counters != nil {
		d.Counters(c, label, n)
	}
}

// Gauge identifies a metric of the stream that the source sets with Deps.Measure.
type Gauge int

// GaugeRetainedBytes is the size of the log that the origin retains for this stream.
const GaugeRetainedBytes Gauge = iota

// Measure sets a gauge. It is safe for concurrent use.
func (d Deps) Measure(g Gauge, value float64) {
	if d.Gauges != nil {
		d.Gauges(g, value)
	}
}
