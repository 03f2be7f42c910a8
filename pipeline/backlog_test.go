package pipeline_test

import (
	"slices"
	"testing"
	"time"
)

// backlogBytes returns the series of twg_recovery_backlog_bytes on all nodes.
func (c *countedFleet) backlogBytes() (values []float64) {
	for _, n := range c.nodes {
		families, err := n.metrics.Gather()
		c.must(err)
		for _, f := range families {
			if f.GetName() != "twg_recovery_backlog_bytes" {
				continue
			}
			for _, m := range f.GetMetric() {
				values = append(values, m.GetGauge().GetValue())
			}
		}
	}
	return values
}

func TestSinkThatOnlyOwnersWriteHasAnEmptyRecoveryBacklog(t *testing.T) {
	onFleet(t, false, func(c *countedFleet) {
		c.ordered = true
		c.grow(2)
		stuck := c.nodes[1]
		stuck.noSink.Store(true)
		c.pass(2 * fleetMargin)
		if got := c.backlogBytes(); !slices.Equal(got, []float64{0}) {
			t.Errorf("the nodes report %v, want one series of 0", got)
		}
		if got := stuck.Backlog(); len(got) != 1 || got[0].Shared || got[0].Records < 2*(stuck.next.Load()-10) {
			t.Errorf("the owner of 2 partitions with %d offsets has the backlog %+v", stuck.next.Load(), got)
		}
		stuck.noSink.Store(false)
		c.nodes[0].stop()
		c.pass(5 * time.Second)
		if got := c.backlogBytes(); !slices.Equal(got, []float64{0}) {
			t.Errorf("after the reporter has stopped, the nodes report %v, want one series of 0", got)
		}
	})
}
