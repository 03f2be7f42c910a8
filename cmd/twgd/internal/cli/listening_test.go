package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestListenerProbeNeedsOneWorkingListener(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.start(file)
	add := func(name, address string) {
		l.edited(file, "streams:\n", fmt.Sprintf("streams:\n  - {name: %s, source: {http: {listen: %q}}, raw: {to: \"file://%s/raw\"}}\n", name, address, l.dir))
		l.wants(exit.Done, nil, "reload", "-c", file)
	}
	responds := func(path string, want int, text string) {
		t.Helper()
		l.until(fmt.Sprint(path, " responds with ", want), func() bool {
			code, body := l.get(path)
			return code == want && strings.Contains(body, text)
		})
	}
	responds("/live?listeners", 200, "ok")

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	defer taken.Close()
	add("blocked", taken.Addr().String())
	responds("/live?listeners", 503, "address already in use")
	responds("/live", 200, "ok")

	add("working", "127.0.0.1:0")
	responds("/live?listeners", 200, "ok")
}
