package cluster

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestRedirectsToADeadLeaderAreRetriedWithPauses(t *testing.T) {
	bubble(t, func(l *lab) {
		all := []*proc{l.run("n1"), l.run("n2"), l.run("n3")}
		l.until(time.Minute, "three voters", func() bool { return l.leader() != nil && len(strings.Fields(l.leader().voters())) == 3 })
		time.Sleep(5 * time.Second)
		leader := l.leader()
		followers := slices.DeleteFunc(all, func(p *proc) bool { return p == leader })
		followers[0].kill()
		leader.kill()
		l.net.Delay(followers[0].name, followers[1].name, 50*time.Microsecond) // lets the clock advance in a busy loop

		// The restarted node knows no leader, and the other follower still names the dead one.
		caller := l.run(followers[0].name)
		const callers = 20
		began := time.Now()
		ctx, cancel := context.WithTimeout(l.ctx, time.Minute)
		defer cancel()
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				_, err := caller.n.callLeader(ctx, methodKey, nil)
				if err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		tries := int(caller.n.asking.Load())
		most := callers * (25 + 2*int(time.Since(began)/longWait)) // the first short pauses, then a timer and a hint in each long one
		if tries > most {
			t.Errorf("the node has asked its peers %d times during one election, want at most %d", tries, most)
		}
	})
}
