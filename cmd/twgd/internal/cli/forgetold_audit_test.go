package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

const hiddenLoss = "can hide the loss of one other row"

// Retention counts the rows of three spans here, and both people have a row in the second one.
func TestTheAuditPassesAfterErasuresOfInterleavedOldRows_Slow(t *testing.T) {
	t.Parallel()
	const first, second = `"email":"first@example.com"`, `"email":"second@example.com"`
	l := newLabOf(t, deltaSink)
	l.query = allFields
	for _, members := range [][]string{{first}, {first, second}, {second}} {
		l.load(members...)
		l.expire()
	}
	for _, person := range []string{"first@example.com", "second@example.com"} {
		l.says(exit.Done, "forget --yes --no-wait --where email="+person)
		l.says(exit.Done, "run --once")
	}
	out := l.says(exit.Done, "audit --values", "lacks 4 rows older than raw, and `twgd forget` has erased up to 4 of them")
	if strings.Contains(out, hiddenLoss) {
		t.Errorf("the audit warns although it has counted all rows:\n%s", out)
	}
}

func TestTheAuditWarnsThatUncountedErasedRowsCanHideALoss_Slow(t *testing.T) {
	t.Parallel()
	const person = `"email":"person@example.com"`
	l := newLabOf(t, deltaSink)
	l.query = allFields
	l.load(person)
	l.expire()
	l.says(exit.Audit, "sink rebuild --partial --allow-loss orders/db", "no longer in raw") // discards the counts so far
	l.load(person)
	l.expire()
	l.says(exit.Done, "forget --yes --no-wait --where email=person@example.com")
	l.says(exit.Done, "run --once")
	l.says(exit.Done, "audit --values", "lacks 1 row older than raw", hiddenLoss)
}
