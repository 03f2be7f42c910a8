//go:build linux

// Package fleet runs a cluster of real processes of the program, each on its own host in a netlab,
// and waits for expected states.
//
// It talks to a node over the socket in its data directory, which needs no network, so that it also
// sees nodes that a partition has cut off. Every wait has a limit and reports the last state; a
// failed test prints the end of every node's log.
package fleet

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/netlab"
)

// Options of a fleet. What is empty is left to the program's defaults.
type Options struct {
	Program string // path of the binary
	Nodes   int
	Size    int // voters; 0: 3

	ReplaceAfter time.Duration
	FoundAfter   time.Duration // empty: 2 s, so that a test need not wait
	Grace        time.Duration
	ResumeWith   string
	Alone        bool           // no join addresses and no secret: a cluster of one
	Unlisted     bool           // leaves cluster.join out
	Seeds        int            // how many of the nodes cluster.join lists; 0: all
	RandomIDs    bool           // gives the nodes random ids and no ordinals, like the pods of a Deployment
	Cluster      string         // its name; empty: test
	Backup       map[string]any // cluster.backup
	Env          []string       // for the processes
	Network      netip.Addr     // of the hosts; empty: netlab's
	Unnamed      bool           // leaves cluster.advertise out, so that nodes find their addresses
	Streams      []any          // streams of the configuration
	Forward      []string       // servers of this machine that the hosts may reach under the same addresses
}

// Fleet is the nodes and their network. It belongs to the test's goroutine, but for what says
// otherwise.
type Fleet struct {
	testing.TB
	Options
	Lab   *netlab.Lab
	Nodes []*Node

	dir string
}

// New prepares nodes n1, n2 …, of ordinals 0, 1 …; none runs yet. One host more is the tenants'.
// All ends with the test.
func New(t testing.TB, o Options) *Fleet {
	t.Helper()
	o.Size = cmp.Or(o.Size, 3)
	o.FoundAfter = cmp.Or(o.FoundAfter, 2*time.Second)
	o.Cluster = cmp.Or(o.Cluster, "test")
	if !o.Network.IsValid() {
		o.Network = netlab.Network
	}
	lab, err := netlab.NewIn(o.Network, o.Nodes+1)
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, lab.Close()) })
	f := &Fleet{TB: t, Options: o, Lab: lab, dir: harness.Dir(t)}
	for i := 1; i <= o.Nodes; i++ {
		f.Nodes = append(f.Nodes, f.node(i))
	}
	for _, address := range o.Forward {
		for _, n := range f.Nodes {
			stop, err := n.host.Forward(address)
			harness.Must(t, err)
			t.Cleanup(stop)
		}
	}
	return f
}

// node prepares the ith node.
func (f *Fleet) node(i int) *Node {
	dir := filepath.Join(f.dir, fmt.Sprintf("n%d", i))
	harness.Must(f, os.Mkdir(dir, 0o755))
	n := &Node{Name: fmt.Sprintf("n%d", i), Number: i, Data: filepath.Join(dir, "data"), Program: f.Program,
		fleet: f, host: f.Lab.Host(i), dir: dir, port: 7481}
	if f.RandomIDs {
		n.Name = randomName()
	}
	f.Cleanup(n.end)
	return n
}

// randomName ends in a letter, because a final number would be taken as an ordinal.
func randomName() string { return "twgd-" + strings.ToLower(rand.Text()[:10]) + "x" }

// Node is the ith, from 1.
func (f *Fleet) Node(i int) *Node { return f.Nodes[i-1] }

// Start starts these nodes concurrently, or all if none is named, and returns when each answers.
func (f *Fleet) Start(numbers ...int) {
	f.Helper()
	nodes := f.pick(numbers)
	for _, n := range nodes {
		n.Launch("run")
	}
	for _, n := range nodes {
		n.Up()
	}
}

// Stop sends SIGTERM to these nodes concurrently, or to all if none is named, and waits until each
// has ended with code 0.
func (f *Fleet) Stop(numbers ...int) {
	f.Helper()
	nodes := f.pick(numbers)
	for _, n := range nodes {
		n.Terminate()
	}
	for _, n := range nodes {
		if code := n.Exit(40 * time.Second); code != 0 {
			f.Errorf("node %s ends with code %d at SIGTERM", n.Name, code)
		}
	}
}

func (f *Fleet) pick(numbers []int) []*Node {
	if len(numbers) == 0 {
		return f.Nodes
	}
	out := make([]*Node, len(numbers))
	for i, number := range numbers {
		out[i] = f.Node(number)
	}
	return out
}

// Running are the nodes whose process runs.
func (f *Fleet) Running() (out []*Node) {
	for _, n := range f.Nodes {
		if n.Running() {
			out = append(out, n)
		}
	}
	return out
}

// Named returns the node with that name, or nil.
func (f *Fleet) Named(name string) *Node {
	for _, n := range f.Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Numbers returns the numbers of the nodes.
func Numbers(nodes []*Node) (out []int) {
	for _, n := range nodes {
		out = append(out, n.Number)
	}
	return out
}
