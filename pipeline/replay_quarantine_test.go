package pipeline_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
)

// quarantined returns the sorted offsets of a partition in the quarantine, after its open files are written.
func (c *countedFleet) quarantined(p record.Partition) (offsets []int64) {
	c.pass(time.Minute)
	files, err := quarantine.List(c.Context(), c.bucket, "s", "t", time.Time{})
	c.must(err)
	for _, f := range files {
		c.must(quarantine.Cat(c.Context(), c.bucket, f.Key, func(r *quarantine.Row) error {
			if r.Partition == p {
				offsets = append(offsets, r.Record.Offset)
			}
			return nil
		}))
	}
	slices.Sort(offsets)
	return offsets
}

func TestQuarantineSkipHidesTheRejectsOfAllReplays_Slow(t *testing.T) {
	const live, overdue = 1, 401
	for _, test := range []struct {
		setting      string
		shared       bool
		fromOutage   []int64
		afterRecover []int64
	}{
		{"rehydrate", false, []int64{live, overdue}, []int64{live, live, overdue}},
		{"rehydrate", true, []int64{live, overdue}, []int64{live, live, overdue}},
		{"skip", false, []int64{live}, []int64{live}},
		{"skip", true, []int64{live}, []int64{live}},
	} {
		onFleet(t, false, func(c *countedFleet) {
			c.table.Reject = func(r *record.Record) bool { return r.Offset == live || r.Offset == overdue }
			c.configure = quarantineBesideRaw(test.setting)
			n := c.join(func(o *pipeline.Options) { o.Shared = test.shared })
			p := n.partitions[0]
			c.pass(time.Minute)
			n.noSink.Store(true)
			c.pass(4 * time.Minute)
			n.noSink.Store(false)
			c.pass(time.Minute)
			if got := c.quarantined(p); !slices.Equal(got, test.fromOutage) {
				t.Errorf("%+v: after an outage, the quarantine has %v", test, got)
			}
			c.table.Forget(p, record.Span{To: 5})
			_, err := n.Replay(c.Context(), pipeline.ReplayRequest{Sink: "t", To: 5}, func(pipeline.ReplayProgress) {})
			c.must(err)
			if got := c.quarantined(p); !slices.Equal(got, test.afterRecover) {
				t.Errorf("%+v: after a replay, the quarantine has %v", test, got)
			}
		})
	}
}

func TestQuarantineSkipHidesTheRejectsOfInheritedRecords(t *testing.T) {
	for setting, want := range map[string][]int64{"rehydrate": {1, 11}, "skip": {11}} {
		onFleet(t, false, func(c *countedFleet) {
			c.table.Reject = func(r *record.Record) bool { return r.Offset == 1 || r.Offset == 11 }
			c.configure = quarantineBesideRaw(setting)
			c.store()
			n := c.join(func(o *pipeline.Options) { o.Shared = false })
			epoch, _, err := n.Assign(c.Context(), bills, 0)
			c.must(err)
			n.Poll(bills, epoch, 10, 20)
			if got := c.quarantined(bills); !slices.Equal(got, want) {
				t.Errorf("with %s, the quarantine has %v, want %v", setting, got, want)
			}
		})
	}
}

func quarantineBesideRaw(setting string) func(*pipeline.Config) {
	return func(cfg *pipeline.Config) {
		cfg.Recovery.Quarantine = setting
		cfg.Quarantine.To = cfg.Raw.To
	}
}
