package verdicts

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

func TestOnlyALastingShortageOrALossMeansThatAuditsCannotKeepUp(t *testing.T) {
	type run struct {
		new, gained, skipped, expired, unwritten int64
		want                                     Shortage
	}
	calm := run{new: 5, gained: 5}
	for name, runs := range map[string][]run{
		"a growing backlog": {calm, {new: 20, gained: 10, skipped: 10}, {new: 20, gained: 10, skipped: 20},
			{new: 20, gained: 10, skipped: 30, want: TooShort}, {new: 5, gained: 10, skipped: 25}},
		"a backlog that retention keeps constant": {{new: 90, gained: 10, skipped: 80}, {new: 20, gained: 10, skipped: 80}, {new: 20, gained: 10, skipped: 80},
			{new: 20, gained: 10, skipped: 80, want: TooShort}},
		"a shrinking first backlog": {{new: 90, gained: 10, skipped: 80}, {new: 5, gained: 10, skipped: 70, expired: 5}, {new: 5, gained: 10, skipped: 60, expired: 5},
			{new: 5, gained: 10, skipped: 50, expired: 5}},
		"a first backlog that grows and expires": {{new: 90, gained: 10, skipped: 80}, {new: 20, gained: 10, skipped: 80, expired: 10, want: TooShort}},
		"bursts": {calm, {new: 50, gained: 10, skipped: 40}, {new: 50, gained: 10, skipped: 80}, {new: 5, gained: 10, skipped: 75},
			{new: 50, gained: 10, skipped: 115}},
		"a burst that expires": {calm, {new: 50, gained: 10, skipped: 40}, {new: 5, gained: 10, skipped: 20, expired: 15, want: TooShort}, {new: 5, gained: 10, skipped: 15}},
		"a sink that catches up": {{new: 5, gained: 5, unwritten: 200}, {new: 55, gained: 10, skipped: 45, unwritten: 150}, {new: 55, gained: 10, skipped: 90, unwritten: 100},
			{new: 55, gained: 10, skipped: 135, unwritten: 50}},
		"a stalled sink":              {calm, {unwritten: 50}, {unwritten: 100}, {unwritten: 150}},
		"one long gap between audits": {calm, {new: 90, gained: 10, expired: 80}, calm},
		"retention below the interval": {calm, {new: 9, gained: 3, expired: 6}, {new: 9, gained: 3, expired: 6},
			{new: 9, gained: 3, expired: 6, want: TooRare}, calm},
	} {
		var p Pace
		for i, r := range runs {
			p = p.after(proof.Increment{New: r.new, Gained: r.gained, Skipped: r.skipped, Expired: r.expired}, r.unwritten, time.Minute)
			if p.Shortage != r.want {
				t.Errorf("%s: after audit %d, the pace is %+v; want the shortage %q", name, i, p, r.want)
			}
		}
	}
}

func TestOnlyACommandThatComparesAllValuesEndsAShortage(t *testing.T) {
	behind := Verdict{State: Verified, Share: 0.4, Pace: Pace{Budget: 180, Shortage: TooShort}}
	for _, c := range []struct {
		depth change.Depth
		whole bool
		share float64
		want  Pace
	}{
		{change.Coverage, true, 0, behind.Pace},
		{change.Values, false, 0.5, behind.Pace},
		{change.Values, true, 1, Pace{}},
	} {
		r := audit.Report{Sinks: []audit.SinkVerdict{{Name: "db", Verdict: audit.Accounted, Offsets: 10, Share: c.share}}}
		got := behind.afterCommand(&r, time.Now(), Result{Sink: "db", Extent: Extent{Depth: c.depth}, Whole: c.whole})
		if got.Pace != c.want {
			t.Errorf("%+v: the pace is %+v", c, got.Pace)
		}
	}
}
