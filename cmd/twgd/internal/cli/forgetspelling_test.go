package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestErasureMatchesAFieldNameInAnyCase_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, deltaSink)
	l.load("", `"Email":"jo@x"`)
	l.expire()
	l.load(`"EMAIL":"jo@x"`)
	l.says(exit.Done, "forget --where email=jo@x --yes --no-wait")
	l.says(exit.Done, "run --once")
	l.says(exit.Done, "forget", "db 2")
	for offset, extra := range l.values("_extra") {
		if strings.Contains(extra, "jo@x") {
			t.Errorf("the row at offset %d has %s", offset, extra)
		}
	}
}

func TestErasureOfOldRowsNamesAMisspelledFieldAndCountsOnlyRows_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, deltaSink)
	l.load("")
	l.expire()
	l.says(exit.Audit, "forget --where emial="+address(0), "check the spelling of the field")
	id := strings.Fields(l.says(exit.Done, "forget --yes --no-wait --where email="+address(0)))[1]
	l.says(exit.Done, "run --once")
	l.says(exit.Done, "forget --request "+id, "no records matched in raw; rows were removed from the sinks: db 1")
}
