package interleave

import (
	"math/rand/v2"
	"testing"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

func TestLookupsCompleteEveryUpdatedRowInAnyOrderOfEvents(t *testing.T) {
	for seed := range *seeds / 4 {
		d := &database{Rand: rand.New(rand.NewPCG(seed, 2)), keyed: true, parts: []Part{{1, 1, 30}}}
		for x := d.begin(); len(x.changes) < 20; {
			d.write(x)
		}
		d.quiesce()
		s := &stream{database: d, uncopied: true, replica: map[string]tuple{}, limits: Limits{3, 1000 << d.IntN(6), 1 << 20, 100 << d.IntN(4)}, mark: 1}
		s.restart()
		for step, busy := 0, d.IntN(500); step < busy || len(d.open) > 0 || int(s.complete) < len(d.log) || !s.copy.Done(); step++ {
			if step < busy {
				s.disturb()
			} else {
				d.quiesce()
			}
			if _, err := s.step(); err != nil || step > 20_000 {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
			if s.copy.Done() {
				s.copy.Miss()
			}
		}
		table := d.at(s.complete)
		for _, row := range s.replica {
			if table[row] == 0 {
				t.Fatalf("seed %d: the replica has %v, and the table %v", seed, row, table)
			}
		}
	}
}

func TestLookupsHoldTheirPositionAfterAnOverrun(t *testing.T) {
	c := Lookups([]int{0}, Limits{Incomplete: 1})
	row := Row{{Kind: pgoutput.Text, Text: []byte("1")}, {Kind: pgoutput.Unchanged}}
	c.Observe(Change{Kind: pgoutput.Update, Commit: 5, Old: row, New: row}, []int{0})
	if !c.Overrun() || c.Hold(9) > 5 {
		t.Errorf("the overrun is %v, and the position %d", c.Overrun(), c.Hold(9))
	}
}
