package simulation

import (
	"testing"
	"time"
)

func TestInterruptedApplyDoesNotWaitForItsSuspendedNode_Slow(t *testing.T) {
	t.Parallel()
	expectNoViolation(t, scenario{Seed: *seedFlag, Nodes: 3, Shifts: 1, Shift: 10 * time.Second, Gap: 10 * time.Second,
		Traffic: 3 * time.Second, Hurried: true, Actions: []string{"interrupt a waiting apply"}})
}

// interruptWaitingApply sends SIGTERM to an apply whose local node is suspended. If the command stayed until another
// node had taken its work over, it would report a late commit in a sound table.
func interruptWaitingApply(o *operator) {
	o.publish(o.edited())
	m := o.anyMachine()
	apply := o.launch(m, nil, o.applyLine()+" --yes")
	o.await("the apply to take a stream", func() bool { return len(o.store.list("raw/"+orders+"/_rebuild/control/")) > 0 })
	o.suspend(m, func() {
		o.sleep(20 * time.Second)
		apply.terminate()
		if !o.within(10*time.Second, func() bool { return apply.ended }) {
			o.fail(stuck, "an interrupted apply waits for %v", m)
		}
	})
	o.follow(m, apply)
}
