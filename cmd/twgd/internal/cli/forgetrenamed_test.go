package cli

import (
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestForgetNamesTheFieldOfARenamedColumn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.inferring(`select * rename (\"userId\" as user_id) from orders`)
	l.produce(`{"userId": 14}`, `{"userId": 15}`)
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	l.wants(exit.Audit, []string{"table t takes its column user_id from the field userId", "use --where userId=…"}, "forget", "-c", file, "--where", "user_id=14")
	l.wants(exit.Done, []string{"1 record would be removed"}, "forget", "-c", file, "--where", "userId=14")
}
