//go:build linux && e2e

package chaos

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/planted"
)

// bug is a defect that `make chaos-planted` compiles into twgd, to show that the soak finds it.
type bug struct {
	name   string
	file   string
	edits  [][2]string // old and new text
	faults []string    // the kinds that provoke it
	count  int         // of faults, unless the finding comes earlier
	kind   string      // of the expected finding
	where  string      // part of its place
}

var bugs = []bug{
	{
		name: "HTTP acknowledges before raw", kind: "lost", where: "clicks/", faults: []string{"kill", "store errors", "lost store replies"}, count: 40,
		file:  "sources/internal/push/request.go",
		edits: [][2]string{{"		return r.result, r.err\n", "		return r.result, r.err\n	default:\n		return Result{}, nil\n"}},
	},
	{
		name: "Iceberg repeats a load after a lost reply", kind: "doubled", where: "/ice", faults: []string{"lost catalog replies", "clock jump"}, count: 200,
		file: "sinks/iceberg/append.go",
		edits: [][2]string{
			{"type tableLoad struct {\n", "type tableLoad struct {\n	attempts int\n"},
			{"	key, err := l.table.sink.coverageKey(ctx)\n", "	l.attempts++\n	key, err := l.table.sink.coverageKey(ctx)\n"},
			{"	if len(missing) == 0 && len(absent) == 0 {\n", "	if l.attempts > 1 {\n		l.attempts, absent, l.upload = 0, l.Rows, nil\n	}\n	if len(missing) == 0 && len(absent) == 0 {\n"},
		},
	},
	{
		name: "Decimals pass through a float", kind: "changed", where: "/db", faults: []string{"clock jump"}, count: 200,
		file:  "pipeline/codec/json/short.go",
		edits: [][2]string{{"column.Int128{Low: low,", "column.Int128{Low: uint64(float64(low) / 100 * 100),"}},
	},
	{
		name: "The status omits the backlog of other nodes", kind: "false claim", where: "/", faults: []string{"clock jump"}, count: 200,
		file:  "pipeline/status_merge.go",
		edits: [][2]string{{"add(to.Behind, k.Behind)", "to.Behind"}},
	},
}

func TestPlantedBugs(t *testing.T) {
	for _, b := range bugs {
		t.Run(b.name, func(t *testing.T) {
			expected := func(f finding) bool { return f.Kind == b.kind && strings.Contains(f.Where, b.where) }
			s := newSoak(t, b.build(t), b.count)
			s.only, s.stopAt = b.faults, expected
			findings := s.run()
			if i := slices.IndexFunc(findings, expected); i >= 0 {
				t.Log("caught:", findings[i])
			} else {
				t.Errorf("no finding %q in %q; the findings are %v", b.kind, b.where, findings)
			}
		})
	}
}

// build compiles twgd with the bug. The source tree stays unchanged.
func (b bug) build(t *testing.T) (program string) {
	const root = "../.."
	dir := harness.Dir(t)
	overlay, err := planted.Overlay(dir, root, planted.Edits{b.file: b.edits})
	harness.Must(t, err)
	program = filepath.Join(dir, "twgd")
	cmd := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlay, "-ldflags", "-s -w", "-o", program, "./cmd/twgd")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("building twgd with the bug: %v\n%s", err, out)
	}
	return program
}
