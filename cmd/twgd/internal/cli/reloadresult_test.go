package cli

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// addStream adds the stream bills, with a raw store of its own. source is added to its source.
func (l *lab) addStream(file, source string) {
	l.edited(file, "streams:\n", fmt.Sprintf("streams:\n  - {name: bills, source: {kafka: {brokers: [%q], partitions: {orders: [0]}%s}}, raw: {to: \"file://%s/bills\", flush: {age: 10ms}}}\n",
		l.broker.ListenAddrs()[0], source, l.dir))
}

func TestReloadReportsAndRestartsARefusedStream(t *testing.T) {
	l := newLab(t)
	rival := l.config("rival", "", "")
	l.edited(rival, "name: orders", "name: bills")
	l.edited(rival, "/raw", "/bills")
	stopRival := l.start(rival)
	l.must(l.node.Streams()[0].AwaitStart(t.Context()))
	file := l.config("one", "", "")
	l.start(file)
	orders := l.node.Streams()[0]
	l.must(orders.AwaitStart(t.Context()))

	l.addStream(file, "") // the rival holds the lock of this store
	l.wants(exit.Failed, []string{"streams[bills]: added, pending until the stream starts", "stream bills refused to start"}, "reload", "-c", file)
	l.wants(exit.Failed, []string{"configuration unchanged", "stream bills is not running"}, "reload", "-c", file)
	stopRival()
	l.wants(exit.Done, nil, "reload", "-c", file)
	l.wants(exit.Done, []string{"configuration changed: streams[bills]"}, "status", "-c", file)
	l.produce("1")
	l.until("bills reads", func() bool { p := l.status().Partitions; return len(p) == 1 && p[0].RawNext == 1 })
	if l.node.Streams()[1] != orders {
		t.Error("the healthy stream was restarted")
	}
}

func TestReloadReportsAStreamThatIsStillRetrying(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	l.start(file)
	l.must(l.node.Streams()[0].AwaitStart(t.Context()))
	l.addStream(file, ", tls: {enabled: true, ca_file: "+filepath.Join(l.dir, "missing.pem")+"}")
	l.wants(exit.Failed, []string{"stream bills: not started yet; retrying: ", "missing.pem"}, "reload", "-c", file)
}
