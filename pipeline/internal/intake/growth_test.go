package intake

import "testing"

func TestGrownBudgetMakesLargerObjectsButNotLargerSegments(t *testing.T) {
	const mib = 1 << 20
	c := newIngest(Options{Budget: 64 * mib, Flush: Flush{Bytes: 16 * mib}, FlushIsLimit: true}, nil)
	for budget, want := range map[int64]struct{ object, segment int64 }{32: {8, 8}, 64: {16, 16}, 256: {32, 16}} {
		c.budget.Cap = budget * mib
		c.scaleFlush()
		if object, segment := objectShare(c.budget.Cap, c.configured.Budget)/mib, c.opt.Flush.Bytes/mib; object != want.object || segment != want.segment {
			t.Errorf("with a budget of %d MiB, objects have %d MiB and segments %d; want %+v", budget, object, segment, want)
		}
	}
}
