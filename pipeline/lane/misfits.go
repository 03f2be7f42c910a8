package lane

import (
	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
	"github.com/stream-arrow/twgd/sinks"
)

// MisfitCounter keeps the totals of values that did not reach their column. It must be safe for
// concurrent use.
type MisfitCounter interface {
	// Add counts committed rows. replayed is true if the sink may have had them before.
	Add(sink string, list []sinks.Misfit, replayed bool)
	List(sink string) []sinks.Misfit
}

// noteDecoded adds the counts and misfits of a slice to a load.
func (l *Lane) noteDecoded(ld *load, s sifted, d *decoder) {
	ld.derived = ld.derived.Add(s.tally)
	if d == nil || ability.Of(l.opt.Sink).Selective != nil && d.table == nil { // it reports them all
		return
	}
	list := misfits.Unreported(l.opt.Sink, d.misfits(s))
	if ld.misfits == nil && len(list) > 0 {
		ld.misfits = misfits.Counts{}
	}
	ld.misfits.Add(l.opt.Name, list)
}

// countMisfits counts the misfits of a committed load, and what derived tables have made of its records.
func (l *Lane) countMisfits(ld *load, r sinks.Receipt, replayed bool) {
	if l.opt.Table != nil && !replayed {
		l.opt.Table.Committed(ld.derived)
	}
	if l.opt.Misfits == nil || len(ld.misfits)+len(r.Misfits) == 0 {
		return
	}
	l.opt.Misfits.Add(l.opt.Name, append(ld.misfits.List(l.opt.Name), r.Misfits...), replayed)
}
