package cli

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
)

// faulty is a log handler that panics when one stream logs its first reject: a fault while a sink
// works.
type faulty struct {
	slog.Handler
	stream string
	its    bool // set on the logger of that stream
}

func (f faulty) WithAttrs(attrs []slog.Attr) slog.Handler {
	its := f.its || slices.ContainsFunc(attrs, func(a slog.Attr) bool { return a.Key == "stream" && a.Value.String() == f.stream })
	return faulty{f.Handler.WithAttrs(attrs), f.stream, its}
}

func (f faulty) Handle(ctx context.Context, r slog.Record) error {
	if f.its && strings.HasPrefix(r.Message, "sink rejected a record") {
		panic("no way")
	}
	return f.Handler.Handle(ctx, r)
}

// TestPanicStopsOnlyItsStream_Slow: a panic in one stream ends that stream alone. Status, metrics and
// log give the reason.
func TestPanicStopsOnlyItsStream_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := filepath.Join(l.dir, "two.yaml")
	text := fmt.Sprintf("node: {id: one, data_dir: %s/one, http: \"127.0.0.1:0\", shutdown_grace: 3s}\nstreams:\n", l.dir)
	for _, name := range []string{"bad", "good"} {
		text += fmt.Sprintf("  - {name: %[1]s, source: {kafka: {brokers: [%[2]q], partitions: {orders: [0]}}}, raw: {to: \"file://%[3]s/raw\", flush: {age: 10ms}},\n"+
			"     sinks: [{name: lake, max_record: 100B, parquet: {to: \"file://%[3]s/%[1]s\", roll: {age: 1s}}}]}\n", name, l.broker.ListenAddrs()[0], l.dir)
	}
	l.must(os.WriteFile(file, []byte(text), 0o644))
	cfg, err := standard.loadConfig(file)
	l.must(err)
	l.node, err = node.New(cfg, node.Options{Log: slog.New(faulty{slog.NewTextHandler(&l.lines, nil), "bad", false})})
	l.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.node.Run(ctx) }()
	l.produce("1", strings.Repeat("x", 200))
	l.until("the stream says that it has ended", func() bool {
		st := l.node.Status().Streams[0]
		return st.State == "stopped" && strings.Contains(st.Reason, "internal error: no way")
	})
	l.until("the other stream reads", func() bool { return l.node.Streams()[1].NotReady() == "" })
	l.until("all of it has", func() bool {
		_, body := l.get("/metrics")
		return strings.Contains(body, `twg_source_held{partition="",stream="bad",topic=""} 1`)
	})
	if code, body := l.get("/ready"); code != 503 || !strings.Contains(body, "bad: stopped: internal error") || strings.Contains(body, "good") {
		t.Errorf("/ready says %d %s", code, body)
	}
	if code, body := l.get("/live"); code != 200 {
		t.Errorf("/live says %d %s: another stream works", code, body)
	}
	l.produce("2", "3")
	l.until("the other stream has all", func() bool {
		return l.node.Status().Streams[1].Sinks[0].Covered == 4
	})
	cancel()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "internal error") {
		t.Errorf("the node ends with %v", err)
	}
	if log := l.lines.String(); strings.Count(log, "level=ERROR msg=\"stream stopped because of a bug") != 1 || !strings.Contains(log, "stream=bad") || !strings.Contains(log, "rejectlog.(*Log).Report(") {
		t.Errorf("the log does not say what happened once, with the stack:\n%s", log)
	}
}

// TestNodeStopsWithItsLastStream_Slow: a node stops when its only stream has ended. Its next start runs the
// stream again.
func TestNodeStopsWithItsLastStream_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", ", max_record: 100B")
	cfg, err := standard.loadConfig(file)
	l.must(err)
	cfg.Node.ShutdownGrace = cfg.Node.ShutdownGrace / 5
	l.node, err = node.New(cfg, node.Options{Log: slog.New(faulty{slog.NewTextHandler(&l.lines, nil), "orders", false})})
	l.must(err)
	ended := make(chan error, 1)
	go func() { ended <- l.node.Run(t.Context()) }()
	l.produce("1", strings.Repeat("x", 200))
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "internal error") || !strings.Contains(l.lines.String(), "all streams have stopped") {
			t.Errorf("the node ended with %v:\n%s", err, l.lines.String())
		}
	case <-time.After(patience):
		t.Fatal("the node goes on without a stream")
	}
	l.start(file)
	l.covered(2)
}

// TestASinkWithoutADirectory_Slow: raw takes all records while the directories of a sink and of the
// quarantine cannot be made. The sink writes them as soon as its directory can.
func TestASinkWithoutADirectory_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, name := range []string{"lake", "quarantine"} {
		l.must(os.WriteFile(filepath.Join(l.dir, name), nil, 0o644))
	}
	l.produce("1", strings.Repeat("x", 200))
	l.start(l.config("one", "", ", max_record: 100B"))
	l.until("raw has all, and the sink is blocked", func() bool {
		_, metrics := l.get("/metrics")
		s := l.status().Sinks[0]
		return s.State == "blocked" && strings.Contains(s.LastError, "not a directory") && strings.Contains(metrics, "\ntwg_raw_records_total{stream=\"orders\"} 2\n")
	})
	for _, name := range []string{"lake", "quarantine"} {
		l.must(os.Remove(filepath.Join(l.dir, name)))
	}
	l.until("the sink has all", func() bool { return l.status().Sinks[0].Covered == 2 })
}
