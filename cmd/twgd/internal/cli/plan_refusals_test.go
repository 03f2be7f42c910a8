package cli

import (
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestPlanTriesATypeOnASample(t *testing.T) {
	e := newEdited(t)
	e.stop()
	e.replace("email: text", "email: date", "upper(email)", "1")
	e.run(exit.Refused, "plan", "would not fit date", "--allow-loss")
	e.run(exit.Done, "plan --allow-loss")
}

func TestPlanWaitsForAnOpenErasure(t *testing.T) {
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

func TestPlanSaysThatAFormerLocationKeepsItsRows(t *testing.T) {
	e := newEdited(t)
	e.stop()
	e.replace(e.dir+"/lake", e.dir+"/other")
	e.run(exit.Audit, "plan --check", "the new location lacks rows", "/lake stay there, and `twgd forget` no longer reaches them")
	e.apply("")
	e.has("other", "email", "1=a 3=c")
	e.has("lake", "email", "1=a 3=c")
}
