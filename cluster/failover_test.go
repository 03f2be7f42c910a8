package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm/settings"
	"github.com/stream-arrow/twgd/internal/config"
)

// defaultDelays gives a node the replace_after of a file that does not set it.
func defaultDelays(o *Options) { o.ReplaceAfter = 0 }

// threeAndStandbys runs the voters n1 to n3 and the standbys n4 and n5, until the standbys count as steady.
func (l *lab) threeAndStandbys(change ...func(*Options)) {
	l.t.Helper()
	for _, name := range names3 {
		l.run(name, change...)
	}
	l.until(time.Minute, "three voters", func() bool { return l.all("n1 n2 n3") })
	l.run("n4", change...)
	l.run("n5", change...)
	l.until(time.Minute, "two standbys", func() bool { return l.standbys() == 2 })
	time.Sleep(11 * time.Second)
}

func TestTwoVotersKilledFortySecondsApartLeaveAQuorum_Slow(t *testing.T) {
	// The leader is the worse case, because its successor starts the timer only after the election.
	for _, leads := range []bool{true, false} {
		t.Run(fmt.Sprint("leader: ", leads), func(t *testing.T) {
			bubble(t, func(l *lab) {
				l.threeAndStandbys(defaultDelays)
				for _, replacement := range []string{"n6", "n7"} {
					leader := l.leader()
					voters := strings.Fields(leader.voters())
					victim := voters[slices.IndexFunc(voters, func(name string) bool { return (name == leader.name) == leads })]
					l.procs[victim].kill()
					l.run(replacement, defaultDelays)
					took := l.until(39*time.Second, "a standby has the vote of "+victim, func() bool {
						now := strings.Fields(l.procs[replacement].voters())
						return len(now) == 3 && !slices.Contains(now, victim)
					})
					t.Logf("the vote of %s has moved after %v", victim, took)
					if took < 29*time.Second {
						t.Error("that is earlier than cluster.failover_after")
					}
					time.Sleep(40*time.Second - took)
				}
				l.writes()
				for _, name := range []string{"n6", "n7"} {
					if roles := l.procs[name].n.Roles(); !slices.Contains(roles, "standby") {
						t.Errorf("%s has the roles %v, so a dead node has kept its place as a standby", name, roles)
					}
				}
			})
		})
	}
}

func TestShortOutagesMoveNoVote_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.threeAndStandbys(defaultDelays)
		recovered := func() {
			t.Helper()
			l.until(15*time.Second, "the same voters, all in contact", func() bool { return l.all("n1 n2 n3") && l.leader().state() == "ok" })
		}
		for _, name := range []string{l.leader().name, "n3"} {
			l.net.Isolate(name)
			time.Sleep(20 * time.Second)
			l.net.Rejoin(name)
			recovered()
		}
		for _, name := range names3 {
			l.procs[name].kill()
			time.Sleep(20 * time.Second)
			l.run(name, defaultDelays)
			recovered()
		}
		if l.logged("step=demote") || l.logged("step=remove") {
			t.Error("a node has lost its role")
		}
	})
}

func TestSlowRollingRestartWithoutStandbysMovesNoVote_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		for _, name := range names3 {
			l.run(name, defaultDelays)
		}
		l.until(time.Minute, "three voters", func() bool { return l.all("n1 n2 n3") })
		for _, name := range names3 {
			l.procs[name].term()
			time.Sleep(40 * time.Second)
			l.run(name, defaultDelays)
			l.until(15*time.Second, name+" is back", func() bool { return l.all("n1 n2 n3") && l.leader().state() == "ok" })
		}
		if l.logged("step=demote") {
			t.Error("a node has lost its vote")
		}
	})
}

func TestLowestNodeResumesAloneAfterItHasLostItsPlace_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.threeAndStandbys(defaultDelays, lowestResumes)
		l.run("n6", defaultDelays, lowestResumes)
		l.procs["n1"].kill()
		l.until(time.Minute, "n1 is replaced", func() bool { return l.all("n2 n3 n4") && l.standbys() == 2 })
		l.run("n1", defaultDelays, lowestResumes)
		l.until(time.Minute, "n1 is back without a vote", func() bool { return l.all("n2 n3 n4") && len(l.leader().n.Members()) == 6 })
		time.Sleep(2 * time.Second)
		l.signal(0, "n1", "n2", "n3", "n4", "n5", "n6")
		p := l.run("n1", defaultDelays, lowestResumes)
		l.until(time.Minute, "n1 leads alone", func() bool { return l.all("n1") })
		if err := p.write(5 * time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestFailoverAfterFollowsReplaceAfterUntilItIsSet(t *testing.T) {
	bubble(t, func(l *lab) {
		p := l.run("n1", alone, defaultDelays)
		shows := func(want string) {
			t.Helper()
			l.until(5*time.Second, "cluster.failover_after="+want, func() bool { return p.n.Settings()[settings.FailoverAfter] == want })
		}
		tune := func(key, value string) {
			t.Helper()
			if err := p.n.Tune(l.ctx, key, value); err != nil {
				t.Fatal(err)
			}
		}
		shows("30s")
		tune(settings.ReplaceAfter, "1h")
		shows("1h0m0s")
		p.term()
		p = l.run("n1", alone, func(o *Options) { o.FailoverAfter = config.Duration(45 * time.Second) })
		shows("45s")
		tune(settings.FailoverAfter, "2m")
		shows("2m")
	})
}
