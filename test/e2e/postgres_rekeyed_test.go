//go:build e2e

package e2e

import "testing"

func TestErasurePointsOutAnUpdatedPrimaryKey_Long(t *testing.T) {
	t.Parallel()
	b := layMirror(t, logicalServer(t, false, nil), peopleWithStatus, "public.*")
	b.twgd(0, "run --once --strict")
	b.exec("UPDATE people SET id = 7; DELETE FROM people")
	b.twgd(0, "run --once --strict")
	for _, id := range []string{"1", "7"} {
		b.twgd(0, "forget --where _key.id="+id, "the key of a selected row was updated at public.people/0@")
	}
	b.twgd(0, "audit --end-to-end")
	b.twgd(0, "forget --where _key.id=7", "need not show that their key was updated")
}
