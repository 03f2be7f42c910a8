package cluster

import (
	"regexp"
	"slices"
	"testing"
	"time"
)

var memberEventLine = regexp.MustCompile(`msg="([^"]+)" n=\w+ member=\w+ event=true`)

// memberEvents returns the events about members that all nodes have logged since the previous call.
func (l *lab) memberEvents() (texts []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range memberEventLine.FindAllStringSubmatch(l.log.String(), -1) {
		texts = append(texts, m[1])
	}
	l.log.Reset()
	return texts
}

// wantMemberEvents lets some time pass, and compares the new events.
func (l *lab) wantMemberEvents(after time.Duration, want ...string) {
	l.t.Helper()
	time.Sleep(after)
	if got := l.memberEvents(); !slices.Equal(got, want) {
		l.t.Errorf("got the events %q, want %q", got, want)
	}
}

func TestAFailureAndTheMovedVoteAreReportedOnceAcrossLeaders(t *testing.T) {
	bubble(t, func(l *lab) {
		l.threeAndStandbys(defaultDelays)
		l.wantMemberEvents(0, "node n2 has become a voter", "node n3 has become a voter")

		first := l.leader()
		first.kill()
		l.wantMemberEvents(20*time.Second, "node "+first.name+" has failed: it does not respond")
		l.wantMemberEvents(20*time.Second, "the vote of node "+first.name+" has moved to node n4")

		second := l.leader()
		second.term()
		l.wantMemberEvents(20*time.Second, "the vote of node "+second.name+" has moved to node n5")

		l.run(first.name, defaultDelays)
		l.wantMemberEvents(10*time.Second, "node "+first.name+" has returned")
	})
}

func TestTheFailureOfAWorkerIsReportedOnceAcrossLeaders(t *testing.T) {
	bubble(t, func(l *lab) {
		l.three()
		l.run("w7", func(o *Options) { o.Mode = modeRecovery })
		time.Sleep(5 * time.Second)
		l.memberEvents()

		l.procs["w7"].kill()
		l.wantMemberEvents(10*time.Second, "node w7 has failed: it does not respond")
		l.leader().term()
		l.wantMemberEvents(20 * time.Second)
	})
}

func TestARollingRestartIsNoFailure(t *testing.T) {
	bubble(t, func(l *lab) {
		l.three()
		time.Sleep(2 * time.Second)
		l.memberEvents()
		for _, name := range names3 {
			l.procs[name].term()
			time.Sleep(8 * time.Second)
			l.run(name)
			l.wantMemberEvents(12 * time.Second)
		}
	})
}
