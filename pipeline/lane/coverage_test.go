package lane

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// TestCoverageConvergesDespiteLateAnswers lets a sink be written, asked and set back in any order,
// with answers that come late. What the lane believes may lag behind the sink for as long as
// questions are on their way, and never lacks what was written for certain; one question more, and
// it is the sink's word.
func TestCoverageConvergesDespiteLateAnswers(t *testing.T) {
	one := func(o int64) record.SpanSet { return record.NewSpanSet(record.Span{From: o, To: o + 1}) }
	type flight struct {
		q     *question
		said  record.SpanSet
		wrote record.SpanSet
	}
	for seed := range uint64(2000) {
		dice := rand.New(rand.NewPCG(seed, 1))
		var sink, certain record.SpanSet // what it has; what was acknowledged and not lost
		var flights []flight
		c := &coverage{}
		land := func(i int) {
			f := flights[i]
			flights = append(flights[:i], flights[i+1:]...)
			c.wrote(f.wrote)
			c.answer(f.q, &f.said)
			certain.Union(f.wrote)
		}
		lost := false
		for range 40 {
			o := dice.Int64N(12)
			switch n := dice.IntN(10); {
			case n < 4: // a commit: rows land, its receipt is on its way
				f := flight{q: c.ask(0, time.Time{}), wrote: one(o)}
				sink.Add(record.Span{From: o, To: o + 1})
				f.said = sink.Clone()
				flights = append(flights, f)
			case n < 5:
				flights = append(flights, flight{q: c.ask(0, time.Time{}), said: sink.Clone()})
			case n < 6: // another process writes
				sink.Add(record.Span{From: o, To: o + 1})
			case n == 6 && dice.IntN(4) == 0:
				sink.Remove(record.Span{From: o, To: o + 1})
				lost = true
			case len(flights) > 0:
				land(dice.IntN(len(flights)))
			}
			if !lost {
				for _, s := range certain.Spans() {
					if !c.set.Covers(s) {
						t.Fatalf("seed %d: %v was written, the lane believes in %v", seed, s, c.set)
					}
				}
			}
		}
		for len(flights) > 0 {
			land(0)
		}
		q, said := c.ask(0, time.Time{}), sink.Clone()
		if c.answer(q, &said); c.set.String() != sink.String() || len(c.open) > 0 {
			t.Fatalf("seed %d: the sink has %v, the lane believes in %v", seed, sink, c.set)
		}
	}
}
