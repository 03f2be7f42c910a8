package simulation

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/test/planted"
)

var plantedBugs = []struct {
	name    string
	edits   planted.Edits
	actions []string // that provoke it
	kinds   []kind
}{
	{
		name: "no lease check",
		edits: planted.Edits{
			"internal/permit/lease.go": {{"if s.Holder != l.holder || l.age() > CommitTime {", "if false && s.Holder != l.holder {"}},
			"internal/permit/hold.go":  {{"if err := h.check(&state); err != nil {", "if false {"}},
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
		edits:   planted.Edits{"internal/committer/offer.go": {{"answer = reply{Outcome: Unknown}", "answer = reply{Outcome: Refused}"}}},
		actions: []string{"fail a committer"}, kinds: []kind{lost},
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
			if !search(t, binary, bug.actions, bug.kinds) {
				t.Error("no seed has found it")
			}
		})
	}
}
