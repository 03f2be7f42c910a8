package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestPlanTriesATypeOnASample_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	e.replace("email: text", "email: date", "upper(email)", "1")
	e.run(exit.Refused, "plan", "would not fit date", "--allow-loss")
	e.run(exit.Done, "plan --allow-loss")
}

func TestPlanWaitsForAnOpenErasure_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	e.run(exit.Done, "forget --where id=1 --yes --no-wait")
	e.replace("qty: bigint", "qty: double")
	e.run(exit.Refused, "apply --yes", "nothing was changed")
	e.run(exit.Refused, "plan", "topic orders: column qty: bigint -> double", "`twgd run --once`")
	e.run(exit.Done, "run --once")
	e.apply("")
	e.has("lake", "qty", "2=2.5 3=3")
}

func TestPlanSaysThatAFormerLocationKeepsItsRows_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.stop()
	e.replace(e.dir+"/lake", e.dir+"/other")
	e.run(exit.Audit, "plan --check", "the new location lacks rows", "/lake stay there, and `twgd forget` no longer reaches them")
	e.apply("")
	e.has("other", "email", "1=a 3=c")
	e.has("lake", "email", "1=a 3=c")
}

// lakeFiles returns the files of the sink lake, in the order of their offsets.
func (l *restoreLab) lakeFiles() []string {
	files, err := filepath.Glob(filepath.Join(l.dir, "lake", "orders", "*", "*", "*.parquet"))
	l.must(err)
	return files
}

func TestRepairNamesACopiedFileAndFailsUntilItIsGone_Slow(t *testing.T) {
	l := newRestoreLab(t, true)
	l.load("a", 0, 2)
	original := l.lakeFiles()[0]
	copied := strings.TrimSuffix(original, ".parquet") + " (copy).parquet"
	l.must(os.Link(original, copied))
	l.says(exit.Audit, "rows_extra", "audit", "--values")
	l.says(exit.Done, "not rewritten: ", "plan")
	l.says(exit.Audit, "move it out of the folder", "apply", "--yes")
	l.must(os.Rename(copied, filepath.Join(l.dir, "copy.parquet")))
	l.ok("apply", "--yes")
	l.has("0 1", "lake")
	l.ok("audit", "--values", "--strict")
}
