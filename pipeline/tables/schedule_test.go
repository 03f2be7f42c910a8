package tables

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestScheduleAgreesWithAnArray(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func() string { return strings.Repeat(string(rune('a'+random.IntN(3))), 32) }
	var want [40]string
	s, span := new(schedule), everything
	for range 2000 {
		plan := name()
		s = &schedule{Switches: s.with(span, plan)}
		for o := span.From; o < min(span.To, int64(len(want))); o++ {
			want[o] = plan
		}
		for o := range want {
			got, until := s.at(int64(o))
			if got != want[o] || !s.valid() || until < int64(len(want)) && (want[until] == got || want[until-1] != got) {
				t.Fatalf("offset %d has plan %s until %d, want %s: %v", o, got, until, want[o], s.Switches)
			}
		}
		span = record.Span{From: random.Int64N(30), To: math.MaxInt64}
		if random.IntN(4) > 0 {
			span.To = span.From + 1 + random.Int64N(8)
		}
	}
}
