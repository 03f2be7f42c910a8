package membership

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/fsm/members"
)

// outlasts reports whether node i still withholds its announcement, as with cluster.resume_with: lowest.
// Worlds without stopLast cover a wait that ends early.
func (w *world) outlasts(i int) bool {
	if !w.stopLast || i != 0 || w.mutant.noWait {
		return false
	}
	known := w.known()
	for o := 1; o < w.n; o++ {
		stopping := w.proc[o].intent != members.Stays && has(known.Go, o)
		if w.node[o].up && !has(w.recovery, o) && (has(known.V, o) || !stopping) {
			return true
		}
	}
	return false
}

// restarted kills every process, and starts these disks.
func (w *world) restarted(disks uint8) *world {
	w = w.clone()
	w.cut = 0
	for i := range w.n {
		w.stop(i)
		w.node[i].up = has(disks, i) && w.node[i].exists
	}
	return w
}

// elects reports whether these disks could elect a leader without the others.
func (w *world) elects(disks uint8) bool {
	w = w.restarted(disks)
	for i := range w.n {
		if w.elect(i, ballot{forced: true}) {
			return true
		}
	}
	return w.mutant.usurps && disks == bit(0)
}

// oneCluster checks that however the disks are divided, at most one part can go on.
func (w *world) oneCluster(*rand.Rand) string {
	if !w.stopLast && w.recovery == 0 {
		return "" // too slow for the searches by breadth
	}
	for part := uint8(1); part < bit(w.n-1); part++ {
		if w.elects(part) && w.elects(^part) {
			return fmt.Sprintf("two clusters: disks %03b elect a leader, and so do the others", part)
		}
	}
	return ""
}

// resumesAlone checks that n1 needs no other node after a graceful stop of all but the recovery nodes.
func (w *world) resumesAlone(*rand.Rand) string {
	if w.stopLast && w.history&crashed == 0 && !w.somebodyUp() && !w.elects(bit(0)) {
		return "the lowest node cannot resume alone"
	}
	return ""
}

// scaling is a cluster whose first nodes vote and whose others are standbys. The sets have n1 as their lowest bit.
type scaling struct {
	nodes, voters      int
	recovery, released uint8
	stopLast           bool
	replaced           bool // n1 was killed, a standby took its vote, and n1 is running again
	left               budgets
}

// replaceLowest kills n1 for longer than failover_after, and starts it again. That crash is then forgotten, so
// that resumesAlone applies.
func (w *world) replaceLowest() {
	w.stop(0)
	w.settle(nil)
	w.proc[0].absent = true
	w.settle(nil)
	w.node[0].up = true
	w.proc[0].steady = true
	w.settle(nil)
	if has(w.known().V, 0) {
		panic("n1 still has its vote")
	}
	w.history = 0
}

// search takes a fixed number of random walks, since a complete stop is too deep for a search by breadth.
func (c scaling) search(m mutant, walks int) *search {
	s := &search{start: func() *world {
		w := newWorld(c.nodes, int(c.left.wipe), c.voters, max(c.voters, 3), c.left)
		if c.replaced {
			w.replaceLowest()
		}
		w.recovery, w.released, w.stopLast = c.recovery, c.released, c.stopLast
		return mutate(m, w)
	}}
	for i := 0; i < walks && s.found == ""; i++ {
		s.wander(rand.New(rand.NewPCG(7, uint64(i))), 400)
	}
	return s
}

func TestModelOfScaling_Slow(t *testing.T) {
	faults := budgets{term: 4, kill: 2, start: 4, wipe: 1, part: 1, misjudge: 1, leave: 1, failover: 2}
	graceful := budgets{term: 5, start: 3}
	for name, c := range map[string]scaling{
		"three stop":                        {nodes: 3, voters: 3, stopLast: true, left: budgets{term: 3}},
		"five stop":                         {nodes: 5, voters: 5, stopLast: true, left: budgets{term: 5}},
		"three and two standbys stop":       {nodes: 5, voters: 3, stopLast: true, left: budgets{term: 5}},
		"three stop beside a recovery node": {nodes: 4, voters: 3, recovery: 0b1000, stopLast: true, left: budgets{term: 4}},
		"one stops beside recovery voters":  {nodes: 3, voters: 3, recovery: 0b110, stopLast: true, left: budgets{term: 3}},
		"all stop after a failover":         {nodes: 5, voters: 3, stopLast: true, replaced: true, left: budgets{term: 5}},
		"standbys and a worker with faults": {nodes: 6, voters: 3, stopLast: true, left: budgets{term: 2, kill: 3, start: 3, part: 1, misjudge: 1, failover: 4}},
		"three stop with faults":            {nodes: 3, voters: 3, stopLast: true, left: faults},
		"recovery nodes come and go":        {nodes: 5, voters: 3, recovery: 0b11000, left: graceful},
		"recovery voters":                   {nodes: 4, voters: 3, recovery: 0b0101, left: graceful},
		"recovery voters with faults":       {nodes: 5, voters: 3, recovery: 0b00110, left: faults},
		"only a recovery node votes":        {nodes: 4, voters: 1, recovery: 0b0011, left: faults},
		"only recovery nodes":               {nodes: 4, voters: 3, recovery: 0b1111, left: faults},
		"released recovery nodes":           {nodes: 5, voters: 5, recovery: 0b10101, released: 0b10101, left: faults},
		"released ingesting nodes":          {nodes: 4, voters: 3, recovery: 0b0101, released: 0b1010, left: faults},
		"some released nodes":               {nodes: 5, voters: 3, recovery: 0b10100, released: 0b00110, stopLast: true, left: faults},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.search(mutant{}, max(20, int(20*modelTime(t).Seconds()))).fails(t)
		})
	}
}

func TestModelOfScalingCatchesMutants(t *testing.T) {
	c := scaling{nodes: 4, voters: 3, recovery: 0b1000, stopLast: true, left: budgets{term: 4}}
	for want, m := range map[string]mutant{
		"a recovery node keeps a role":        {noModes: true},
		"the lowest node cannot resume alone": {noWait: true},
		"two clusters":                        {usurps: true},
	} {
		if s := c.search(m, 100); !strings.HasPrefix(s.found, want) {
			t.Errorf("%+v: found %q, want %q", m, s.found, want)
		}
	}
}

func TestModelOfFailoverCatchesMutants(t *testing.T) {
	left := budgets{kill: 2}
	for _, c := range []struct {
		scaling
		mutant mutant
		want   string
	}{
		{scaling{nodes: 4, voters: 3, left: left}, mutant{noFailover: true}, "failover: an absent node keeps its vote"},
		{scaling{nodes: 5, voters: 5, left: left}, mutant{absentIsLost: true}, "R6"},
	} {
		if s := c.search(c.mutant, 100); !strings.HasPrefix(s.found, c.want) {
			t.Errorf("%+v: found %q, want %q", c.mutant, s.found, c.want)
		}
	}
}
