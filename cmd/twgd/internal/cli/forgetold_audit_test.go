package cli

import (
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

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
	l.says(exit.Done, "audit --values", "lacks 4 rows older than raw, and `twgd forget` has erased up to 4 of them")
}
