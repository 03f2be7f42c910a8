package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// TestTwoNodesShareARawDirectory: two nodes read one partition and race for one chain. No record is
// missing or stored twice, and an audit with the same configuration confirms that.
func TestTwoNodesShareARawDirectory(t *testing.T) {
	l := newLab(t)
	shared := func(name string) string {
		file := l.config(name, ", fetch: {max_wait: 10ms}", "") // a long poll would keep the takeovers in lockstep
		text, err := os.ReadFile(file)
		l.must(err)
		l.must(os.WriteFile(file, []byte(strings.Replace(string(text), "raw: {", "raw: {shared: true, ", 1)), 0o644))
		return file
	}
	stored := func(n int64) {
		t.Helper()
		l.until(fmt.Sprintf("%d offsets are in raw", n), func() bool {
			p := l.status().Partitions
			return len(p) == 1 && int64(p[0].RawNext) == n
		})
	}
	one, two := shared("one"), shared("two")
	stopOne := l.start(one)
	stored(0)
	stopTwo := l.start(two)
	stored(0)
	for i := range 20 {
		l.produce(fmt.Sprint(i), "again")
	}
	stored(40)
	stopOne()
	l.produce("last")
	stored(41)
	stopTwo()
	if _, err := os.Stat(filepath.Join(l.dir, "raw", "orders", "lock")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the lock of a shared directory: %v", err)
	}
	l.wants(exit.Done, nil, "audit", "-c", one, "--rows")
	l.wants(exit.Done, nil, "raw", "verify", "-c", two)
	l.wants(exit.Refused, []string{"marks a shared directory"}, "run", "-c", l.config("three", "", ""))
}
