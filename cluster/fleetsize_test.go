package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/fsm"
)

func TestAnswersDoNotGrowWithTheFleet(t *testing.T) {
	bubble(t, func(l *lab) {
		p := l.run("n1", alone)
		l.until(5*time.Second, "a leader", func() bool { return p.state() == "ok" })
		fleet := 500
		if testing.Short() {
			fleet = 100
		}
		kept := make([]*answer, fleet+1)
		// second lets the first n workers check in once, and returns the bytes of their answers.
		second := func(n int) (bytes int) {
			for i := range n {
				c := worker(i, fsm.HighestLevel())
				if kept[i] != nil {
					c.MembersVersion = kept[i].MembersVersion
				}
				a, size := simulated(l, p.n, c)
				a.inheritMembers(kept[i])
				kept[i], bytes = &a, bytes+size
			}
			time.Sleep(time.Second)
			return bytes
		}
		know := func(n int) bool {
			return !slices.ContainsFunc(kept[:fleet], func(a *answer) bool { return inContact(a.Members) != n+1 })
		}
		for range fleet/listsPerSecond + 2 {
			second(fleet)
		}
		if !know(fleet) {
			t.Fatalf("a worker knows %d active members", inContact(kept[0].Members))
		}
		if each := second(fleet) / fleet; each > 1000 {
			t.Errorf("an answer to an unchanged fleet has %d bytes", each)
		}
		if a, _ := simulated(l, p.n, worker(0, fsm.HighestLevel())); len(a.Members) != fleet+1 {
			t.Errorf("a node that sends no version gets %d members", len(a.Members))
		}
	})
}

func TestListDue(t *testing.T) {
	s := summary{version: 7, members: make([]MemberStatus, 500)}
	if s.listDue(7, 0, time.Hour) || s.listDue(5, 0, 9*time.Second) || !s.listDue(5, 0, 10*time.Second) || !s.listDue(5, 2, 0) || !s.listDue(0, 0, 0) {
		t.Error("a changed list goes to workers every ten seconds, and to voters and newcomers at once")
	}
}

func TestOnlySomeWorkersAreProbed(t *testing.T) {
	targets := map[string]bool{"voter:1": true, "stranger:1": false}
	var workers []string
	for i := range 500 {
		workers = append(workers, fmt.Sprintf("w%d:1", i))
		targets[workers[i]] = false
	}
	sample := sampleWorkers(targets, workers)
	if _, stranger := sample["stranger:1"]; len(sample) != 2+workersPerRound || !sample["voter:1"] || !stranger {
		t.Errorf("probed %v", slices.Sorted(maps.Keys(sample)))
	}
}

func TestAddressesOfDepartedNodesExpire_Slow(t *testing.T) {
	bubble(t, func(l *lab) {
		l.size = 1
		p := l.run("n1", func(o *Options) { o.Join = nil })
		l.until(5*time.Second, "a leader", func() bool { return p.state() == "ok" })
		join := func(o *Options) { o.Join, o.Joining = []string{"n1:7481"}, true }
		stays, goes := l.run("n2", join), l.run("n3", join)
		l.until(20*time.Second, "three addresses", func() bool { return len(stays.n.addresses.addresses()) == 3 })
		goes.term()
		l.until(3*time.Minute, "the address expires", func() bool {
			return len(p.n.addresses.addresses()) == 2 && len(stays.n.addresses.addresses()) == 2
		})
		stays.term()
		if saved := openAddressBook(stays.n.addresses.path, nil).addresses(); !slices.Equal(saved, []string{"n1:7481", "n2:7481"}) {
			t.Errorf("the file has %v", saved)
		}
	})
}
