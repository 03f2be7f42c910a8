package completeness

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
)

var (
	orders   = record.Partition{Topic: "orders"}
	midnight = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
)

func at(seconds int) time.Time { return midnight.Add(time.Duration(seconds) * time.Second) }

func cut(seconds int, end int64) complete.Cut {
	return complete.Cut{Time: at(seconds), Needs: complete.NewCompact(map[record.Partition]record.Span{orders: {To: end}})}
}

func covering(end int64) complete.Version {
	return complete.Version{Exists: true, Coverage: complete.NewCompact(complete.Coverage{orders: record.NewSpanSet(record.Span{To: end})})}
}

func TestTableThatLagsByHoursStillAdvances(t *testing.T) {
	const lag = 600 // rounds
	var tb table
	var through time.Time
	advances := 0
	for round := 1; round <= 3*lag; round++ {
		tb.add(cut(30*round, int64(round)))
		tb.see(covering(int64(max(round-lag, 0))), at(30*round))
		reached := tb.reached()
		if latest := at(30 * (round - lag)); reached.Time.After(latest) {
			t.Fatalf("round %d reaches %v, but the table has only the records before %v", round, reached.Time, latest)
		}
		if reached.Time.After(through) {
			through = reached.Time
			advances++
		}
		if len(tb.pending) > mostPending {
			t.Fatalf("%d cuts are pending", len(tb.pending))
		}
	}
	if behind := at(30 * 2 * lag).Sub(through); advances < 10 || behind > 30*time.Second*lag/4 {
		t.Errorf("the time has advanced %d times, and is %v before that of the table's last record", advances, behind)
	}
}

func TestIdleTableAdvancesOnlyAsFarAsItWasSeen(t *testing.T) {
	var tb table
	tb.add(cut(0, 5))
	if reached := tb.reached(); !reached.Time.IsZero() {
		t.Fatalf("a table that was never read reaches %v", reached.Time)
	}
	tb.see(covering(5), at(40))
	tb.add(cut(90, 5))
	if got := tb.reached().Time; !got.Equal(at(40)) {
		t.Errorf("reached %v, want the time of the sighting", got)
	}
	tb.see(covering(5), at(100))
	if got := tb.reached().Time; !got.Equal(at(90)) {
		t.Errorf("reached %v, want the time of the cut", got)
	}
}

func TestRollbackTakesTheConfirmedTimeBack(t *testing.T) {
	tb := table{confirmed: cut(60, 9), storedCounts: true}
	restored := covering(4)
	restored.Stored = at(10)
	tb.see(restored, at(70))
	if got := tb.through(); !got.Equal(at(10)) {
		t.Errorf("the table is complete through %v, want its stored time", got)
	}
	tb.storedFrom = at(11)
	if got := tb.through(); !got.IsZero() {
		t.Errorf("the table is complete through %v, although a topic was added after that", got)
	}
}

func TestWhenATimeIsStoredOnItsOwn(t *testing.T) {
	lake := pace{carried: true, heartbeat: time.Hour, busyFor: 2 * time.Minute}
	for name, c := range map[string]struct {
		pace                         pace
		stored, confirmed, committed int
		sameRows                     bool
		due, heartbeat               bool
	}{
		"an idle lake table passes the hour":  {pace: lake, stored: -20, confirmed: 10, committed: -600, due: true, heartbeat: true},
		"it has a time of this hour":          {pace: lake, stored: 10, confirmed: 3000, committed: -600},
		"its next commit will carry the time": {pace: lake, stored: -20, confirmed: 10, committed: 0},
		"it has no heartbeat":                 {pace: pace{carried: true}, stored: -9000, confirmed: 10, committed: -600},
		"a database table has got rows":       {stored: -20, confirmed: 10, due: true},
		"it has stored a time a moment ago":   {stored: 10, confirmed: 200},
		"it is idle":                          {stored: -9000, confirmed: 10, sameRows: true},
		"it is idle, and has a heartbeat":     {pace: pace{heartbeat: time.Hour}, stored: -20, confirmed: 10, sameRows: true, due: true, heartbeat: true},
	} {
		tb := table{confirmed: cut(c.confirmed, 5), seen: covering(5), committedAt: at(c.committed)}
		tb.seen.Stored = at(c.stored)
		if c.sameRows {
			tb.storedNeeds = tb.confirmed.Needs
		}
		if due, heartbeat := tb.storeDue(c.pace, at(c.confirmed+30)); due != c.due || due && heartbeat != c.heartbeat {
			t.Errorf("%s: due is %v and heartbeat %v", name, due, heartbeat)
		}
	}
}
