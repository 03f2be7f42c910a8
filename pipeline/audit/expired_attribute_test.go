package audit

import (
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// spanLength is the number of offsets in each span of these tests.
const spanLength = 10

// shortfallsOf returns consecutive spans that lack the given numbers of rows.
func shortfallsOf(missing ...int64) (all []shortfall) {
	for n, rows := range missing {
		from := int64(n) * spanLength
		all = append(all, shortfall{Count: proof.Count{Span: record.Span{From: from, To: from + spanLength}}, missing: rows})
	}
	return all
}

func removalAt(rows int64, offsets ...int64) removal {
	r := removal{Removal: forget.Removal{Rows: rows}, exact: true}
	for _, offset := range offsets {
		r.Offsets.Add(record.Span{From: offset, To: offset + 1})
	}
	return r
}

func unexplained(all []shortfall) (rows int64) {
	for _, s := range all {
		rows += s.missing - s.erased
	}
	return rows
}

func TestErasuresThatShareASpanExplainAllTheirRows(t *testing.T) {
	for name, test := range map[string]struct {
		missing  []int64
		removals []removal
		derived  bool
		lost     int64
	}{
		"one row for each offset": {[]int64{1, 2, 1}, []removal{removalAt(2, 0, 10), removalAt(2, 11, 20)}, true, 0},
		"an offset without a row": {[]int64{1, 2, 1}, []removal{removalAt(2, 0, 10, 12), removalAt(2, 11, 20)}, false, 0},
		"several rows each":       {[]int64{3, 4, 2}, []removal{removalAt(4, 0, 10), removalAt(5, 11, 20)}, true, 0},
		"a further row is lost":   {[]int64{2, 2, 1}, []removal{removalAt(2, 0, 10), removalAt(2, 11, 20)}, true, 1},
		"a loss in another span":  {[]int64{1, 1, 1}, []removal{removalAt(5, 0, 10)}, true, 1},
		"more rows than offsets":  {[]int64{2, 1}, []removal{removalAt(3, 0, 10, 11)}, false, 1},
	} {
		all := shortfallsOf(test.missing...)
		attribute(all, test.removals, test.derived)
		if got := unexplained(all); got != test.lost {
			t.Errorf("%s: %d rows are reported as lost, want %d", name, got, test.lost)
		}
	}
}

func TestRandomErasuresLeaveExactlyTheLostRowsUnexplained(t *testing.T) {
	const spans = 8
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		derived := seed%2 == 0
		mostRows := int64(1) // of an offset
		if derived {
			mostRows = 3
		}
		missing := make([]int64, spans)
		removals := make([]removal, 1+random.IntN(12))
		for offset := range int64(spans * spanLength) {
			if random.IntN(3) > 0 {
				continue
			}
			r := &removals[random.IntN(len(removals))]
			rows := random.Int64N(mostRows + 1)
			r.Offsets.Add(record.Span{From: offset, To: offset + 1})
			r.Rows += rows
			r.exact = true
			missing[offset/spanLength] += rows
		}
		lost := random.Int64N(3)
		missing[random.IntN(spans)] += lost
		all := shortfallsOf(missing...)
		attribute(all, removals, derived)
		if got := unexplained(all); got != lost {
			t.Fatalf("seed %d: %d rows are reported as lost, want %d", seed, got, lost)
		}
	}
}
