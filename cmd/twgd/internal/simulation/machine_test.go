package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/synctest"

	"github.com/hashicorp/memberlist"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cluster/gossip/gossiptest"
	"github.com/stream-arrow/twgd/cluster/rpc/rpctest"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/cli"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

var program = &cli.Program{Build: node.Build{Version: "simulated"}, Format: nodeconfig.Format(builtin.Kinds())}

// machine has a configuration file and a disk. It runs commands, and at most one node.
type machine struct {
	name  string
	host  *rpctest.Host // of the node
	shell *rpctest.Host // of the commands, which a suspension of the node does not cut off

	file     string
	revision int // of the file
	disk     int // numbers the data directory

	node   *process // nil unless it is running
	gossip memberlist.NodeAwareTransport
	member bool // it has been started, and has not left the cluster

	leaving, suspended, partitioned bool
}

func (m *machine) String() string { return m.name }

func (m *machine) dataDir() string {
	return filepath.Join(filepath.Dir(m.file), fmt.Sprint("disk-", m.disk))
}

func (w *world) newMachine(name, dir string) *machine {
	m := &machine{name: name, host: w.network.Host(name), shell: w.network.Host(name + "-shell"), file: filepath.Join(dir, name, "twgd.yaml")}
	check(os.MkdirAll(m.dataDir(), 0o755))
	w.writeFile(m)
	return m
}

// members returns the machines that run a node when nothing has failed.
func (w *world) members() []*machine {
	added := slices.DeleteFunc(slices.Clone(w.machines[w.Nodes:]), func(m *machine) bool { return !m.member })
	return slices.Concat(w.machines[:w.Nodes], added)
}

func (w *world) startMembers() {
	for _, m := range w.members() {
		w.start(m)
	}
}

// start is `twgd run`, without signal handlers. It does nothing if the node is running.
func (w *world) start(m *machine) {
	w.await("a valid file on "+m.name, func() bool { return !w.revisions[m.revision].invalid() })
	if m.node != nil {
		return
	}
	w.note("%v starts with revision %d", m, m.revision)
	p := w.newProcess(m.name, m.host)
	gossip := must(gossiptest.New(m.host, ":7482"))
	m.node, m.gossip, m.member = p, gossip, true
	options := node.Options{
		Build: program.Build, Embedded: true, Log: w.logger(p), Socket: must(p.Listen(socketPort)),
		Load: func() (*nodeconfig.Config, error) { return nodeconfig.Load(program.Format, m.file, nodeconfig.Peer{}) },
		AdjustCluster: func(o *cluster.Options) {
			o.Network, o.Lookup, o.GossipTransport = p, w.network.Lookup, gossip
		},
	}
	cfg := must(options.Load())
	w.spawn(func() {
		var err error
		w.outside(func() { err = node.Run(p.ctx, cfg, options) })
		if p.killed.Load() {
			return
		}
		if p.ctx.Err() == nil && !m.leaving {
			w.fail(crashed, "%v has exited unexpectedly: %v", m, err)
		}
		w.note("%v has exited; error: %v", m, err)
		m.reap()
	})
}

// reap closes what the operating system closes at the end of a process.
func (m *machine) reap() {
	m.node.kill()
	m.host.Kill()
	check(m.gossip.Shutdown())
	m.node = nil
}

// kill is SIGKILL. The goroutines still write to their data directory, so the machine continues with a copy of it.
func (w *world) kill(m *machine) {
	if m.node == nil {
		return
	}
	w.note("%v is killed", m)
	synctest.Wait()
	before := m.dataDir()
	m.disk++
	check(os.CopyFS(m.dataDir(), os.DirFS(before)))
	m.reap()
	w.writeFile(m)
}

// stopAll sends SIGTERM to several nodes at once. Like a supervisor, it kills those that outlast their grace period.
func (w *world) stopAll(machines []*machine) {
	for _, m := range machines {
		if m.node != nil {
			w.note("%v gets SIGTERM", m)
			m.node.terminate()
		}
	}
	w.within(terminationGrace, func() bool { return !slices.ContainsFunc(machines, func(m *machine) bool { return m.node != nil }) })
	for _, m := range machines {
		w.kill(m)
	}
}

func (w *world) stop(m *machine) { w.stopAll([]*machine{m}) }

// rewire cuts and heals the links of the network to match the state of the machines.
func (w *world) rewire() {
	w.missedApply = true
	link := func(a, b string, cut bool) {
		if cut {
			w.network.CutBoth(a, b)
		} else {
			w.network.Heal(a, b)
		}
	}
	for i, a := range w.machines {
		if a.node != nil && (a.suspended || a.partitioned) {
			a.node.disturbed.Store(true)
		}
		for _, other := range []string{brokerHost, senderHost, a.name + "-shell"} {
			link(a.name, other, a.suspended)
		}
		for _, b := range w.machines[:i] {
			link(a.name, b.name, a.suspended || b.suspended || a.partitioned != b.partitioned)
		}
	}
}

func (w *world) logger(p *process) *slog.Logger {
	return slog.New(slog.NewTextHandler(processLog{p, w.nodeLogs}, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// processLog drops what a process logs after it was killed.
type processLog struct {
	*process
	to *journal
}

func (l processLog) Write(line []byte) (int, error) {
	if !l.killed.Load() {
		fmt.Fprintf(l.to, "%s %s", l.name, line)
	}
	return len(line), nil
}

// command is one in progress.
type command struct {
	*process
	code   int // the exit code, or -1 if the command was killed
	output string
	ended  bool
	wait   func()
}

// launch starts `twgd` with the arguments in line. stdin may be nil.
func (w *world) launch(m *machine, stdin io.Reader, line string) *command {
	name, _, _ := strings.Cut(line, " ")
	c := &command{process: w.newProcess(name+"@"+m.name, m.shell)}
	w.note("%v$ twgd %s", m, line)
	c.wait = w.spawn(func() {
		w.outside(func() { c.code, c.output = execute(c.process, m.file, stdin, line) })
		c.ended = true
		if c.killed.Load() {
			c.code = -1
			w.note("%v: `%s` was killed", m, line)
			return
		}
		c.kill()
		fmt.Fprintf(w.nodeLogs, "%s `%s` has printed:\n%s", c.name, line, c.output)
		w.note("%v: `%s` exits with %d\n%s", m, line, c.code, abridge(c.output))
	})
	return c
}

// twgd runs a command, and returns its exit code.
func (w *world) twgd(m *machine, line string) int {
	c := w.launch(m, nil, line)
	c.wait()
	return c.code
}

// execute runs a command in a process, and returns what it has printed on both streams.
func execute(p *process, file string, stdin io.Reader, line string) (code int, output string) {
	var out terminal
	code = executeWith(p, file, line, stdin, &out, &out)
	return code, strings.ReplaceAll(out.text.String(), file, "twgd.yaml")
}

func executeWith(p *process, file, line string, stdin io.Reader, stdout, stderr io.Writer) (code int) {
	if stdin == nil {
		stdin = strings.NewReader("")
	}
	ctx, cancel := context.WithTimeout(p.ctx, 2*patience)
	defer cancel()
	return program.Execute(ctx, append(strings.Fields(line), "-c", file), stdin, stdout, stderr)
}

// terminal collects what the goroutines of a command print.
type terminal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

// abridge omits the middle of a long output, which is then only in the nodes' log.
func abridge(output string) string {
	const kept = 14
	lines := strings.Split(output, "\n")
	if len(lines) <= 2*kept {
		return output
	}
	return strings.Join(slices.Concat(lines[:kept], []string{"…"}, lines[len(lines)-kept:]), "\n")
}
