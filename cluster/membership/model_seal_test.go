package membership

import (
	"strings"
	"testing"
	"time"
)

// sealModel is one shutdown of a whole cluster in the model of founding.
type sealModel struct {
	made     bool
	founding int8
	writer   int8 // the machine whose process committed it; -1 once that process has ended
	sameTerm bool // the writer has not lost its leadership since
	inLog    bool // no later leader has removed it
	stored   bool
	resumed  bool // its claim, if it has one
	restored bool
}

// newestSeal returns the index of the last seal of the latest incarnation in the store, or -1.
func (m *machines) newestSeal() int {
	for i := len(m.seals) - 1; i >= 0; i-- {
		if s := m.seals[i]; s.made && m.founded[s.founding].inc == m.latest && (s.stored || s.resumed) {
			return i
		}
	}
	return -1
}

func (m *machines) sealState(b believing) SealState {
	i := m.newestSeal()
	switch {
	case i < 0 || m.seals[i].resumed:
		return NoSeal
	case m.seals[i].restored || b.restoresUnclaimed:
		return SealTaken
	}
	return SealOpen
}

// sealInLog returns the index of the seal in the log of founding k, or -1.
func (m *machines) sealInLog(k int8) int {
	for i, s := range m.seals {
		if s.inLog && s.founding == k {
			return i
		}
	}
	return -1
}

// serves reports whether the leader l of founding k acknowledges changes.
func (m *machines) serves(k int8, l int, b believing) bool {
	i := m.sealInLog(k)
	return i < 0 || b.resumesUnclaimed || m.seals[i].sameTerm && m.seals[i].writer == int8(l)
}

func (m *machines) takeSeal() {
	s := &m.seals[m.newestSeal()]
	if has(m.unsaved, int(s.founding)) {
		panic(broken{"R12: the sealed backup lacks an acknowledged change"})
	}
	s.restored = true
}

// endProcess stops machine i, which forgets the seals that it has committed.
func (m *machines) endProcess(i int) {
	m.up, m.waited = m.up&^bit(i), m.waited&^bit(i)
	for j := range m.seals {
		if s := &m.seals[j]; s.made && s.writer == int8(i) {
			s.writer, s.sameTerm = -1, false
		}
	}
}

// sealing calls see with what may happen to seals at the running machine i.
func (m *machines) sealing(i int, name string, b believing, see func(string, machines)) {
	for j, s := range m.seals {
		if !s.made || s.writer != int8(i) || s.stored {
			continue
		}
		n := *m
		n.seals[j].sameTerm = false
		see(name+" loses its leadership", n)

		n = *m
		n.seals[j].stored = true
		if s.inLog && m.founded[s.founding].inc == m.latest { // otherwise its tables are out of date
			n.backup, n.unsaved = s.founding, n.unsaved&^bit(int(s.founding))
		}
		if !b.sealsWhileServing {
			n.endProcess(i)
		}
		see(name+" stores the final backup and the seal", n)
	}
	k := m.disk[i]
	switch {
	case k < 0 || m.leads(k, i) != i:
	case m.serves(k, i, b):
		m.serving(i, name, see)
	default:
		m.resuming(m.sealInLog(k), name, see)
	}
}

// serving lets the leader i acknowledge a change, or begin a shutdown.
func (m *machines) serving(i int, name string, see func(string, machines)) {
	k, n := m.disk[i], *m
	for j, s := range m.seals {
		if s.restored && s.founding == k {
			panic(broken{"R12: a cluster serves although its seal was claimed for a restore"})
		}
		if !s.made && n == *m && m.sealInLog(k) < 0 {
			n.seals[j] = sealModel{made: true, founding: k, writer: int8(i), sameTerm: true, inLog: true}
			see(name+" commits a seal", n)
		}
	}
	n = *m
	n.unsaved |= bit(int(k))
	see(name+" acknowledges a change", n)
}

// resuming lets a later leader claim the seal in its log, and then remove it. It may crash in between.
func (m *machines) resuming(j int, name string, see func(string, machines)) {
	n := *m
	s := &n.seals[j]
	s.sameTerm = false
	switch {
	case s.restored:
	case !s.resumed:
		s.resumed = true
		see(name+" claims the seal to resume", n)
	case m.founded[s.founding].inc == m.latest:
		s.inLog = false
		see(name+" removes the seal from the log", n)
	}
}

// waitsDespiteSeal reports whether an empty machine that sees no leader leaves a usable seal alone.
func (m *machines) waitsDespiteSeal(b believing) bool {
	for i := range 3 {
		if m.sealState(b) == NoSeal || m.disk[i] >= 0 || !has(m.up&m.waited, i) {
			continue
		}
		n, led := *m, m.leads(m.seals[m.newestSeal()].founding, i) >= 0
		if _, changed := n.act(i, b); !changed && !led {
			return true
		}
	}
	return false
}

// sealingMachines are a running cluster of three voters with restore: sealed. Any of them may return
// with an empty disk while the others are silent, which is how a new machine sees its predecessors.
func sealingMachines() machines {
	m := machines{up: 7, store: true, sealed: true, latest: 1, note: 7, backup: -1, n: 1, wipes: 2, stops: 2, cuts: 1}
	m.founded[0] = foundingModel{voters: 7, id: 1, confirmed: true, inc: 1}
	return m
}

// R12: a backup and the disks that it was made from never both continue, and the backup lacks nothing.
func TestModelOfSeals_Slow(t *testing.T) {
	t.Parallel()
	states, found := explore(sealingMachines(), believing{}, time.Now().Add(modelTime(t)))
	t.Logf("%d states", states)
	if found != "" || states < fewestStates {
		t.Error(found)
	}
}

func TestModelOfSealsCatchesMutants(t *testing.T) {
	f := func(name string, b believing, want string) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			states, found := explore(sealingMachines(), b, time.Now().Add(10*time.Minute))
			if t.Log(states, " states: ", found); !strings.HasPrefix(found, want) {
				t.Errorf("want %s", want)
			}
		})
	}
	f("former voters resume without a claim", believing{resumesUnclaimed: true}, "R12")
	f("a new node restores without a claim", believing{restoresUnclaimed: true}, "R11")
	f("the seal is stored while Raft runs", believing{sealsWhileServing: true}, "R12")
}
