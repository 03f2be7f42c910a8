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
