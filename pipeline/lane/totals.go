package lane

import "github.com/stream-arrow/twgd/sinks"

// Totals count what a lane has committed since it was created.
type Totals struct {
	Rows     int64
	Rejected int64 // records
	Misfits  int64 // values
}

// Totals includes every load that Holding no longer returns.
func (l *Lane) Totals() Totals {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.totals
}

func (l *Lane) addTotals(ld *load, r sinks.Receipt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := &l.mu.totals
	t.Rows, t.Rejected = t.Rows+r.Rows, t.Rejected+r.Rejected
	for _, n := range ld.misfits {
		t.Misfits += n
	}
	for _, m := range r.Misfits {
		t.Misfits += m.Values
	}
}
