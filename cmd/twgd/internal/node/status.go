package node

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/pipeline"
)

// TablesParameter is the parameter of /status and /overview that selects tables; see pipeline.Status.ListTables.
const TablesParameter = "tables"

// Status is the answer of /status without parameters.
func (n *Node) Status() Status {
	st := n.fullStatus()
	listTables(st.Streams, "")
	return st
}

func (n *Node) statusView(_ context.Context, query url.Values) any {
	st := n.fullStatus()
	listTables(st.Streams, query.Get(TablesParameter))
	return st
}

func listTables(streams []pipeline.Status, pattern string) {
	for i := range streams {
		streams[i].ListTables(pattern)
	}
}

// fullStatus lists all tables that this node fills. It asks the streams concurrently, each with a timeout, so
// that a stuck one does not hide the others.
func (n *Node) fullStatus() Status {
	st := Status{
		Version: n.options.Version,
		Node:    ProcessStatus{ID: n.cfg.Node.ID, Mode: n.cfg.Node.Mode, Roles: n.roles(), Uptime: int64(time.Since(n.started).Seconds())},
		Streams: n.streamStatuses(),
	}
	st.Node.Flow, st.Node.Memory = worstFlow(st.Streams), n.memoryStatus()
	var err error
	if st.Cluster, err = n.part.status(); err != nil {
		n.log.Error("cannot get the cluster status", "error", err)
	}
	st.showClusterFault(n.applied().Streams)
	n.mu.Lock()
	st.Node.Waiting, st.Node.Unapplied = n.waiting, n.unapplied
	n.mu.Unlock()
	return st
}

func (n *Node) streamStatuses() []pipeline.Status {
	all := n.streams.all()
	st := make([]pipeline.Status, len(all))
	var asking sync.WaitGroup
	for i, s := range all {
		asking.Go(func() { st[i] = s.Status() })
	}
	asking.Wait()
	return st
}

// roles returns what this node does now.
func (n *Node) roles() []string {
	roles := []string{}
	if n.part != nil {
		return append(roles, n.part.node.Roles()...)
	}
	if n.ingests() {
		roles = append(roles, "worker")
	}
	if n.recovers() {
		roles = append(roles, "recovery")
	}
	return roles
}

// Ready returns the reasons why the node is not ready. It asks the streams concurrently.
func (n *Node) Ready() (reasons []string) {
	all := n.streams.runs()
	why := make([]string, len(all))
	var asking sync.WaitGroup
	for i, s := range all {
		asking.Go(func() { why[i] = s.notReady() })
	}
	asking.Wait()
	if n.part != nil {
		reasons = n.part.node.Ready()
	}
	if n.applied().Skipped() != nil {
		reasons = append(reasons, skippedStreams)
	}
	for i, r := range why {
		if r != "" {
			reasons = append(reasons, all[i].Name()+": "+r)
		}
	}
	return reasons
}

// Live returns an error if the process should be replaced.
func (n *Node) Live() (err error) {
	for _, s := range n.streams.all() {
		err = errors.Join(err, s.Stuck())
	}
	return err
}

// worstFlow returns the state of the most throttled stream, or nil if no stream reads a source.
func worstFlow(streams []pipeline.Status) (state *string) {
	for i := range streams {
		if f := streams[i].Flow; f != nil && (state == nil || slices.Index(flow.States, f.State) > slices.Index(flow.States, *state)) {
			state = &f.State
		}
	}
	return state
}
