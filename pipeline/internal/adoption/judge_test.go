package adoption

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/sinks/raw"
)

func TestWhichPartitionsAreAdopted(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	verdicts := map[string]liveness.Verdict{
		"alive":  {State: liveness.Alive},
		"failed": {State: liveness.Failed, Since: at(15)},
		"left":   {State: liveness.Left, Since: at(25)},
		"just":   {State: liveness.Failed, Since: at(45)},
	}
	for name, c := range map[string]struct {
		holder            raw.Holder
		noQuorum          bool
		perNode, reassign decision
	}{
		"a running node":                      {holder: raw.Holder{Node: "alive", Entry: 1}},
		"this process":                        {holder: raw.Holder{Node: "me", Entry: 1, Ours: true}},
		"a failed node":                       {holder: raw.Holder{Node: "failed", Entry: 4}, perNode: atOnce, reassign: whenQuiet},
		"a node that has left":                {holder: raw.Holder{Node: "left", Entry: 6}, perNode: atOnce, reassign: whenQuiet},
		"a failed node that took it back":     {holder: raw.Holder{Node: "failed", Entry: 7}},
		"a verdict after the last look":       {holder: raw.Holder{Node: "just", Entry: 1}},
		"an earlier process of this node":     {holder: raw.Holder{Node: "me", Entry: 1}, perNode: whenQuiet, reassign: whenQuiet},
		"a node that the cluster never knew":  {holder: raw.Holder{Node: "other", Entry: 1}, perNode: whenQuiet},
		"an unknown node that started later":  {holder: raw.Holder{Node: "other", Entry: 3}},
		"an unknown node, without any quorum": {holder: raw.Holder{Node: "other", Entry: 1}, noQuorum: true},
	} {
		for perNode, want := range map[bool]decision{true: c.perNode, false: c.reassign} {
			j := judge{node: "me", perNode: perNode, of: func(node string) liveness.Verdict {
				if node == "me" && !c.noQuorum {
					node = "alive"
				}
				return verdicts[node]
			}}
			for i, entry := range []int64{2, 6, 6, 9} {
				j.looked(at(10+10*i), entry)
			}
			if got := j.decide(c.holder); got != want {
				t.Errorf("%s, per node %v: decision %d, want %d", name, perNode, got, want)
			}
		}
	}
}

func TestAPartitionThatWasTakenBackBeforeThisNodesVerdictIsNotAdoptedAgain(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	failed := liveness.Verdict{State: liveness.Failed, Silent: at(10), Since: at(13)}
	j := judge{node: "me", perNode: true, of: func(string) liveness.Verdict { return failed }}
	j.looked(at(10), 2)
	j.looked(at(13), 4) // another node has adopted the partition with entry 3
	untouched, takenBack := raw.Holder{Node: "x", Entry: 2}, raw.Holder{Node: "x", Entry: 4}
	if got := j.decide(untouched); got != atOnce {
		t.Errorf("the decision for a claim before the silence is %d, want %d", got, atOnce)
	}
	j.noteAbsent([]raw.Holder{takenBack})
	if got := j.decide(takenBack); got != leave {
		t.Errorf("the decision for a claim during the silence is %d, want %d", got, leave)
	}
	j.looked(at(13).Add(firstComeback), 4)
	if got := j.decide(takenBack); got != whenQuiet {
		t.Errorf("after the pause, the decision is %d, want %d", got, whenQuiet)
	}
}

func TestAStandaloneNodeAdoptsOnlyFromItsEarlierProcesses(t *testing.T) {
	j := judge{node: "me", perNode: true, standalone: true, of: func(string) liveness.Verdict { return liveness.Verdict{} }}
	j.looked(time.Unix(0, 0), 2)
	for holder, want := range map[raw.Holder]decision{
		{Node: "me", Entry: 1}:             whenQuiet,
		{Node: "me", Entry: 1, Ours: true}: leave,
		{Node: "me", Entry: 3}:             leave, // it has claimed the partition since this process started
		{Node: "other", Entry: 1}:          leave,
	} {
		if got := j.decide(holder); got != want {
			t.Errorf("%+v: decision %d, want %d", holder, got, want)
		}
	}
}

func TestOwnerTableIsWatchedOnlyWhileAFormerOwnerIsGone(t *testing.T) {
	var verdict liveness.Verdict
	j := judge{node: "me", perNode: true, of: func(node string) liveness.Verdict {
		return map[string]liveness.Verdict{"x": verdict}[node]
	}}
	for i, step := range []struct {
		state  liveness.State
		holder string
		want   bool
	}{
		{liveness.Alive, "x", false},
		{liveness.Failed, "x", true},
		{liveness.Failed, "me", true}, // the table no longer names x
		{liveness.Unknown, "me", false},
		{liveness.Failed, "me", true},
		{liveness.Alive, "x", false},
	} {
		verdict.State = step.state
		j.looked(time.Unix(int64(i), 0), int64(i))
		j.noteAbsent([]raw.Holder{{Node: step.holder, Entry: int64(i)}})
		if got := j.expectsComeback(); got != step.want {
			t.Errorf("step %d: watching is %v", i, got)
		}
	}
}
