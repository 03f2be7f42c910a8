package simulation

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/test/planted"
)

var plantedBugs = []struct {
	name     string
	file     string
	old, new string
	actions  []string // that provoke it
	kinds    []kind
}{
	{
		name: "no lease check", file: "pipeline/internal/rebuild/lease.go",
		old: "if s.Holder != l.holder || l.age() > commitTime {", new: "if false && s.Holder != l.holder {",
		actions: []string{"stall a rebuild", "edit"}, kinds: []kind{unmasked, wrongRow, lost},
	},
	{
		name: "no late erasure", file: "pipeline/forget/worker.go",
		old: "	for n := range is.Batches {\n		_, records,", new: "	for n := range 0 {\n		_, records,",
		actions: []string{"forget during an upload"}, kinds: []kind{resurrected},
	},
	{
		name: "no restart after a retype", file: "cmd/twgd/internal/node/actions.go",
		old: "{ return other != name }", new: "{ return true }",
		actions: []string{"retype"}, kinds: []kind{wrongRow, stuck},
	},
}

// With -short, it only checks that the bugs still fit the source.
func TestPlantedBugsAreCaught(t *testing.T) {
	t.Parallel()
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			overlay, err := planted.Overlay(dir, "../../../../"+bug.file, [][2]string{{bug.old, bug.new}})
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
