package lane

import (
	"runtime"
	"testing"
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
