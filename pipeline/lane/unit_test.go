package lane

import (
	"runtime"
	"testing"
	"time"
	"weak"
)

func TestAUnitDoesNotKeepTheLoadThatItHasCommitted(t *testing.T) {
	l, u := New(Options{}), &unit{}
	l.setClosed(u, []*load{{unit: u}})
	committed := weak.Make(l.takeClosed(u))
	runtime.GC()
	if committed.Value() != nil {
		t.Error("the unit still refers to the load")
	}
	runtime.KeepAlive(u)
}

func TestOnlyUnitsWithoutLoadsAndFaultsAreDropped(t *testing.T) {
	now := time.Now()
	old := now.Add(-unitLife)
	l := New(Options{})
	units := map[string]*unit{
		"idle":       {commitBegan: old},
		"recent":     {commitBegan: now},
		"open":       {commitBegan: old, open: &load{}},
		"closed":     {commitBegan: old, closed: []*load{{}}},
		"committing": {commitBegan: old},
		"failed":     {commitBegan: old, failures: 1},
		"timed out":  {commitBegan: old, timeouts: 1},
	}
	for name, u := range units {
		u.partition.Topic = name
		l.units[u.unitKey] = u
	}
	l.committing[units["committing"]] = true
	l.dropIdleUnits(now)
	for name, u := range units {
		if kept, want := l.units[u.unitKey] == u, name != "idle"; kept != want {
			t.Errorf("the unit %q is kept: %t, want %t", name, kept, want)
		}
	}
}
