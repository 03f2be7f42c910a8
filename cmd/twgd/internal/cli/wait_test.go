package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestWaitForAFutureTimeDoesNotJudgeTheSink_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.inferring("select * from orders")
	l.produce(`{"n":1}`)
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	out := l.wants(exit.Audit, []string{"2999-01-01T00:00:00Z; that time has not come yet"}, "wait", "-c", file, "orders/lake", "--through", "2999-01-01", "--timeout", "0s")
	if strings.Contains(out, "not known to be complete") {
		t.Errorf("the output is\n%s", out)
	}
}
