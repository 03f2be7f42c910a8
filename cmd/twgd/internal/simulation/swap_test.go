package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// commitBeforeSwap delays the replacement of each table until the nodes have committed further rows, which must stay.
func commitBeforeSwap(o *operator) {
	s := o.current()
	s.Masked = true
	if s.Replica != "" {
		s.Skip = 3 // so that the replica has deleted keys
	}
	o.publish(s)
	m := o.anyMachine()
	apply := o.launch(m, nil, o.applyLine()+" --yes")
	tables := o.current().Tables() // an apply finishes one stream before the next
	slices.SortStableFunc(tables, func(a, b table) int { return slices.Index(streams, a.Stream) - slices.Index(streams, b.Stream) })
	for _, t := range tables {
		if t.Format == parquet {
			continue
		}
		staged := "raw/" + t.Stream + "/_rebuild/staged/" + t.Sink + "/"
		swap := apply.holdRequests(func(r request) bool {
			return r.writes() && strings.HasPrefix(r.key, staged) && strings.HasSuffix(r.key, "/swapping")
		})
		o.await("the swap of "+t.sinkName(), swap.caught.Load)
		o.sleep(25 * time.Second)
		o.verify(running) // which notes the new rows
		apply.release()
		for range 6 { // the nodes would soon write the rows again
			o.sleep(500 * time.Millisecond)
			o.verify(running)
		}
	}
	if code := o.follow(m, apply); code != 0 {
		o.fail(refused, "the apply has ended with exit code %d", code)
	}
}

func TestRowsThatNodesCommitJustBeforeASwapStayReadable_Slow(t *testing.T) {
	t.Parallel()
	for name, replica := range map[string]format{"no replica": "", "Delta replica": delta, "Iceberg replica": iceberg} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 1, Replica: replica, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second,
				Traffic: time.Second, Hurried: true, Actions: []string{"commit before a swap"}})
		})
	}
}
