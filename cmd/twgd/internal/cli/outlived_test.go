package cli

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// This file tests findings whose records raw deletes before a repair.

// newOutlivedLab returns a stream with Parquet files, whose oldest one an audit has reported as lost.
func newOutlivedLab(t *testing.T) *damageLab {
	l := newCountedLab(t)
	then(moveFileAway, audits(""))(l)
	return l
}

// promptWatcher is the error output of a command. It calls onPrompt when the command asks a question.
type promptWatcher struct {
	bytes.Buffer
	onPrompt func()
}

func (w *promptWatcher) Write(text []byte) (int, error) {
	if bytes.HasSuffix(text, []byte("[y/N] ")) {
		w.onPrompt()
	}
	return w.Buffer.Write(text)
}

func TestApplyReportsLostRowsWhoseRecordsExpireAfterItsPlan_Slow(t *testing.T) {
	t.Parallel()
	l := newOutlivedLab(t)
	var stdout bytes.Buffer
	stderr := &promptWatcher{onPrompt: l.expireRaw}
	cmd := standard.root()
	cmd.SetArgs([]string{"apply", "--partial", "-c", l.file})
	cmd.SetIn(strings.NewReader("y\n"))
	cmd.SetOut(&stdout)
	cmd.SetErr(stderr)
	code := report(stderr, cmd.ExecuteContext(t.Context()))
	if code != exit.Audit || !strings.Contains(stderr.String(), "--kind old_rows_missing") {
		t.Fatalf("the apply ends with %d:\n%s%s", code, &stdout, stderr)
	}
	l.run(exit.Audit, waitLine(hit, l.through), "older than raw")

	l.run(exit.Done, acceptKind+"old_rows_missing")
	l.run(exit.Done, "audit --values --strict")
}

func TestApplyFindsNoLossIfTheOldFileWasRestored_Slow(t *testing.T) {
	t.Parallel()
	l := newOutlivedLab(t)
	l.expireRaw()
	moveFileBack(l)
	l.run(exit.Audit, "audit", "rows are missing") // it does not count the old rows
	l.run(exit.Done, "apply --yes")
	l.run(exit.Done, "audit --values --strict")
}

func TestApplyReportsLostRowsOfAFilteredTableWhoseRecordsHaveExpired_Slow(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]string{"a repair": "id > 0", "an edit": "id > -1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const stream = "audit: {every: 1d}\n    tables: [{name: some, sql: \"select id from s where %s\"}]"
			l := newDamageLab(t, "from: some, parquet", parquetFolders)
			l.stream = fmt.Sprintf(stream, "id > 0")
			then(loadMore, loadMore, deleteFile, audits(""), trimRaw)(l)
			l.run(exit.Audit, "audit --values", "rows are missing") // retention has counted only the rows that were left

			l.stream = fmt.Sprintf(stream, edit)
			l.configure()
			l.run(exit.Audit, "apply --yes --partial", "--kind old_rows_missing")
			l.run(exit.Audit, "audit --values", "older than raw are missing")
			l.run(exit.Done, acceptKind+"old_rows_missing")
			l.run(exit.Done, "plan --check")
			l.run(exit.Done, "audit --values")
		})
	}
}

func TestApplyFailsWhileOldRowsAreMissingAlthoughItRepairsOthers_Slow(t *testing.T) {
	t.Parallel()
	l := newOutlivedLab(t)
	l.expireRaw()
	l.must(os.Remove(slices.Max(l.files(hit, ".parquet"))))
	l.run(exit.Audit, "audit --rows", "has lost", "which raw no longer has")
	l.run(exit.Audit, "apply --yes", "2 rows rewritten", "the plan was applied, but", "accept-gaps")

	moveFileBack(l)
	l.run(exit.Done, "audit --values --strict")
}
