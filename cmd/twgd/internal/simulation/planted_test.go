package simulation

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/planted"
)

var plantedBugs = []struct {
	name    string
	edits   planted.Edits
	actions []string // that provoke it in a cluster; empty if none is needed, and nil if histories find it
	trial   *trial   // that finds it instead, or nil
	kinds   []kind
}{
	{
		name: "no lease check",
		edits: planted.Edits{
			"internal/change/permit/lease.go": {{"if s.Holder != l.holder || l.age() > CommitTime {", "if false && s.Holder != l.holder {"}},
			"internal/change/permit/hold.go":  {{"if err := h.check(&state); err != nil {", "if false {"}},
		},
		actions: []string{"overtake a rebuild"}, kinds: []kind{unmasked, wrongRow, lost},
	},
	{
		name:    "no late erasure",
		edits:   planted.Edits{"pipeline/forget/steps.go": {{"	for n := range is.Batches {\n		_, records,", "	for n := range 0 {\n		_, records,"}}},
		actions: []string{"forget behind a rebuild"}, kinds: []kind{resurrected},
	},
	{
		name:    "no restart after a retype",
		edits:   planted.Edits{"cmd/twgd/internal/rollout/stream.go": {{"Reopen: s.Restart,", "Reopen: func(context.Context) error { return nil },"}}},
		actions: []string{"retype"}, kinds: []kind{wrongRow, stuck},
	},
	{
		name:    "a sender deletes files that the committer has committed",
		edits:   planted.Edits{"internal/table/committer/offer.go": {{"answer = reply{Outcome: Unknown}", "answer = reply{Outcome: Refused}"}}},
		actions: []string{"fail a committer"}, kinds: []kind{lost},
	},
	{
		name:    "a time ignores all partitions but the first",
		edits:   planted.Edits{"internal/table/complete/complete.go": {{"if c.Lacks(p, covered(p)).Len() > 0 {", "if p.Number == 0 && c.Lacks(p, covered(p)).Len() > 0 {"}}},
		actions: []string{"schedule a job"}, kinds: []kind{overclaimed},
	},
	{
		name:  "a time follows the last stable offset",
		edits: planted.Edits{"sources/kafka/positions.go": {{"const readUncommitted = 0", "const readUncommitted = 1"}}},
		trial: new(timesTrial(delta)), kinds: []kind{overclaimed},
	},
	{
		name:  "a gap gets no marker",
		edits: planted.Edits{"pipeline/internal/intake/raw_write.go": {{`b.Gap != "" && c.opt.BeforeGap != nil {`, "false {"}}},
		trial: new(timesTrial(iceberg)), kinds: []kind{overclaimed},
	},
	{
		name:  "a parent is stored before its routes",
		edits: planted.Edits{"pipeline/internal/split/parent.go": {{"if n.route.stored < n.next {", "if false && n.route.stored < n.next {"}}},
		trial: splitTrial(0).Trial, kinds: []kind{overclaimed},
	},
	{
		name: "a row that was erased twice excuses another",
		edits: planted.Edits{"pipeline/audit/expired_attribute.go": {
			{"if derived && r.exact && offsets.Difference(reached[n]).Len() == 0 {", "if false {"},
			{"limit := min(offsets.Len(), reached[n].Len()-s.erased)", "limit := offsets.Len()"},
		}},
		kinds: []kind{falseSuccess},
	},
	{
		name:  "old rows are not counted before their removal",
		edits: planted.Edits{"pipeline/forget/credit.go": {{"if credited || is.Older == 0 ||", "if true || credited ||"}}},
		kinds: []kind{falseAlarm},
	},
	{
		name: "the rows of a backfill stand for records",
		edits: planted.Edits{
			"sinks/internal/filesink/merged.go":   {{"if err != nil || s.by != 0 || isOwn {", "if true || isOwn {"}},
			"sinks/internal/filesink/readrows.go": {{"if r.Layout.Foreign && placeOf(r).excludes(p) {", "if false {"}},
		},
		kinds: []kind{falseSuccess, falseAlarm, resurrected},
	},
	{
		name:    "a running node does not read the findings of commands",
		edits:   planted.Edits{"pipeline/internal/findings/watcher.go": {{"next, err = w.opt.Store.Refresh(ctx, w.state)", "next = w.state"}}},
		actions: []string{}, kinds: []kind{hiddenDamage},
	},
	{
		name:    "an inspection calls all tables of a sink damaged",
		edits:   planted.Edits{"pipeline/internal/apply/detect.go": {{"f.Topic = t.Partitions[0].Topic", `f.Topic = ""`}}},
		actions: []string{}, kinds: []kind{falseFinding},
	},
}

// With -short, it only checks that the bugs still fit the source.
func TestPlantedBugsAreCaught(t *testing.T) {
	t.Parallel()
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			overlay, err := planted.Overlay(dir, "../../../..", bug.edits)
			if err != nil {
				t.Fatal(err)
			}
			if testing.Short() {
				return
			}
			binary := filepath.Join(dir, "simulation.test")
			output, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", binary).CombinedOutput()
			if err != nil {
				t.Fatalf("building the simulation with the bug: %v\n%s", err, output)
			}
			if bug.trial != nil && bug.trial.Name == splitting {
				expectViolation(t, searchSplitTrials(t, binary), bug.kinds)
			} else if bug.trial != nil {
				expectViolation(t, simulate(t, binary, scenario{Seed: *seedFlag, Nodes: 1, Latency: cloudLatency, Trial: bug.trial}), bug.kinds)
			} else if bug.actions == nil {
				expectViolation(t, simulate(t, binary, scenario{Seed: *seedFlag, Histories: allHistories}), bug.kinds)
			} else if !search(t, binary, bug.actions, bug.kinds) {
				t.Error("no seed has found it")
			}
		})
	}
}

// expectViolation checks that a run has ended in a violation of one of the kinds.
func expectViolation(t *testing.T, r result, kinds []kind) {
	t.Helper()
	switch {
	case r.Violation == nil:
		t.Error("the run has not found it")
	case !slices.Contains(kinds, r.Violation.Kind):
		t.Errorf("%s\nThis is another fault; expected was one of %q", r.report(), kinds)
	default:
		t.Log(r.Violation)
	}
}
