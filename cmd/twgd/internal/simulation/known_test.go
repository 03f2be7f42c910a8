package simulation

import (
	"os"
	"slices"
	"testing"
)

// knownFault is an expected failure. Other runs do not draw its action, so removing the entry adds the action to all of them.
type knownFault struct {
	name   string
	action string   // provokes it
	with   []string // further actions that it needs
	kinds  []kind   // of the violations that it causes
	quick  bool     // it is also searched for with -short
}

var knownFaults = []knownFault{
	{name: "a suspended node replaces a file late", action: "read after a late rewrite", kinds: []kind{wrongRow}},
}

func TestKnownFaultsAreStillFound(t *testing.T) {
	t.Parallel()
	for _, f := range knownFaults {
		if testing.Short() && !f.quick {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			if !search(t, must(os.Executable()), append([]string{f.action}, f.with...), f.kinds) {
				t.Errorf("no seed has found it; if it is fixed, remove it from knownFaults")
			}
		})
	}
}

// search runs seeds until one ends in a violation, which must have one of the kinds. Three quarters of their draws
// are the favored actions, and the rest are ordinary ones. Without favored actions, they draw none.
func search(t *testing.T, binary string, favored []string, kinds []kind) (found bool) {
	t.Helper()
	const mostSeeds = 20
	for seed := *seedFlag; seed < *seedFlag+mostSeeds; seed++ {
		s := uneventful(seed)
		if len(favored) > 0 {
			s = ordinary(seed)
			s.Hurried = true
			s.Actions = append(s.Actions, slices.Repeat(favored, 3*len(s.Actions)/len(favored))...)
		}
		r := simulate(t, binary, s)
		if r.Violation == nil {
			continue
		}
		if !slices.Contains(kinds, r.Violation.Kind) {
			t.Fatalf("%s\nThis is another fault; expected was one of %q", r.report(), kinds)
		}
		t.Logf("seed %d, after %d actions: %v", seed, r.Actions, r.Violation)
		return true
	}
	return false
}
