package tables

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLongRunsAreReportedToTheSinksThatWait(t *testing.T) {
	g, taps := tapAll(t, "even", "tens", "")
	synctest.Test(t, func(t *testing.T) {
		b := offsetBatch(5)
		run := &running{table: "even", partition: b.Partition, records: b.Records[2:], position: func() (int, int) { return 1, 1 }, since: time.Now()}
		end := g.runs.begin(run)
		if c := taps[0].Computing(); c != nil {
			t.Errorf("a run that has just begun is reported: %v", c)
		}
		time.Sleep(longRun)
		c := Merge(Merge(nil, g.outline()), g.Status())[0].Computing
		if c == nil || c.String() != "table even is still computing offset 3 of orders/0" || c.For != longRun.Seconds() {
			t.Errorf("got %v", c)
		}
		if taps[0].Computing() == nil || taps[1].Computing() == nil || taps[2].Computing() != nil {
			t.Error("a shared run must hold up exactly the sinks below its table")
		}
		if run.tap = taps[1]; taps[0].Computing() != nil || taps[1].Computing() == nil {
			t.Error("the run of one sink must hold up only that sink")
		}
		if end(); g.Status()[0].Computing != nil {
			t.Error("a finished run is reported")
		}
	})
}
