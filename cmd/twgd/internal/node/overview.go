package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
)

// mergers remember what streams were like at the last question.
type mergers struct {
	mu  sync.Mutex
	all map[string]*pipeline.Merger
}

// What nodes ask each other.
const (
	askStatus  = "status"
	askHistory = "history"
	askEvents  = "events"
	askReload  = "reload" // followed by a token
	askStores  = "stores"
	askBacklog = "backlog"
	askMarker  = "marker" // followed by a stream and the marker's id
)

// answer is cluster.Options.Answer.
func (n *Node) answer(ctx context.Context, question string) ([]byte, error) {
	if words := strings.SplitN(question, " ", 4); len(words) == 4 && words[0] == StreamCommand {
		return n.answerAction(ctx, words[1], words[2], words[3])
	}
	switch verb, arguments, _ := strings.Cut(question, " "); verb {
	case askStatus:
		return json.Marshal(statusAnswer{n.fullStatus(), n.agreement.own.Load()})
	case askReload:
		return n.answerReload(arguments)
	case FilesCommand:
		return n.answerFiles()
	case askStores:
		return n.streams.guard.answerStores()
	case askMarker:
		return n.streams.guard.answerMarker(ctx, arguments)
	case askBacklog:
		return json.Marshal(n.ownBacklog())
	case askHistory:
		return json.Marshal(n.history.History())
	case askEvents:
		return json.Marshal(n.events.List())
	}
	return nil, fmt.Errorf("this node (twgd %s) does not support the query %q", n.options.Version, question)
}

// ask asks all nodes, this one first.
func (n *Node) ask(ctx context.Context, question string) []cluster.Reply {
	if n.part != nil {
		return n.part.node.Ask(ctx, question)
	}
	body, err := n.answer(ctx, question)
	return []cluster.Reply{{Node: n.cfg.Node.ID, Body: body, Err: err}}
}

// askAll returns what the nodes have answered, and why others have not.
func askAll[T any](ctx context.Context, n *Node, question string, add func(node string, v T, err error)) {
	for _, r := range n.ask(ctx, question) {
		var v T
		if r.Err == nil {
			r.Err = json.Unmarshal(r.Body, &v)
		}
		add(r.Node, v, r.Err)
	}
}

func (n *Node) overview(ctx context.Context, query url.Values) any {
	out := Overview{Nodes: []Summary{}}
	var names []string
	streams := map[string][]pipeline.NodeStatus{}
	compared := map[string]*digests{}
	silent := false
	askAll(ctx, n, askStatus, func(node string, st statusAnswer, err error) {
		if err != nil {
			silent = true
			if !n.part.stopsInOrder(node) { // such a node has no fault, and is no longer asked a few seconds later
				out.Nodes = append(out.Nodes, Summary{ID: node, Error: err.Error(), Config: ConfigUnknown})
			}
			return
		}
		summary := Summary{ID: node, Version: st.Version, Mode: st.Node.Mode, Uptime: st.Node.Uptime, Waiting: st.Node.Waiting,
			Config: compareSummaries(n.agreement.ownSummary(), st.Digests.summary()), Unapplied: st.Node.Unapplied}
		if summary.Config != ConfigUnknown {
			compared[node] = st.Digests
		}
		if len(out.Nodes) == 0 {
			out.Status, summary.Config = st.Status, ""
		}
		out.Nodes = append(out.Nodes, summary)
		for _, s := range st.Streams {
			id := cmp.Or(s.ID, s.Name)
			if streams[id] == nil {
				names = append(names, id)
			}
			streams[id] = append(streams[id], pipeline.NodeStatus{Node: node, Recovers: st.Node.Mode == nodeconfig.ModeRecovery, Status: s})
		}
	})
	out.Streams = []pipeline.Status{}
	for _, name := range names {
		out.Streams = append(out.Streams, n.mergers.merge(name, streams[name], n.part == nil))
	}
	if n.part != nil {
		n.account(ctx, &out, streams, silent)
	}
	for i := range out.Streams {
		st := &out.Streams[i]
		st.Verdict = warnOfDifference(st.Verdict, difference(names[i], compared))
	}
	out.showClusterFault(n.applied().Streams)
	listTables(out.Streams, query.Get(TablesParameter))
	return &out
}

func (m *mergers) merge(stream string, all []pipeline.NodeStatus, alone bool) pipeline.Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all[stream] == nil {
		m.all[stream] = new(pipeline.Merger)
	}
	return m.all[stream].Merge(time.Now(), all, alone)
}

// accountWithin limits how long an overview waits for raw stores.
const accountWithin = 1500 * time.Millisecond

// account adds to each stream the partitions for which no node has answered. silent says that some node was asked in vain.
func (n *Node) account(ctx context.Context, out *Overview, answers map[string][]pipeline.NodeStatus, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, accountWithin)
	defer cancel()
	local := map[string]*pipeline.Stream{}
	for _, s := range n.Streams() {
		local[s.Name()] = s
	}
	var checking sync.WaitGroup
	for i := range out.Streams {
		st := &out.Streams[i]
		id := cmp.Or(st.ID, st.Name)
		checking.Go(func() { st.Account(ctx, local[id], answers[id], silent) })
	}
	checking.Wait()
}

func (n *Node) allHistory(ctx context.Context, _ url.Values) any {
	var all []history.History
	askAll(ctx, n, askHistory, func(_ string, h history.History, err error) {
		if err == nil {
			all = append(all, h)
		}
	})
	return history.Merge(all)
}

// mostEvents is how many events /events returns.
const mostEvents = 500

func (n *Node) allEvents(ctx context.Context, _ url.Values) any {
	all := []events.Event{}
	askAll(ctx, n, askEvents, func(node string, list []events.Event, err error) {
		for _, e := range list {
			e.Node = node
			all = append(all, e)
		}
	})
	if n.part != nil { // a single node's are sorted and merged already
		all = events.Merge(all)
	}
	return all[:min(len(all), mostEvents)]
}

// recordHistory samples the status of each stream until ctx is canceled.
func (n *Node) recordHistory(ctx context.Context) {
	for {
		now := time.Now()
		select {
		case <-ctx.Done():
			return
		case <-time.After(now.Truncate(history.Step).Add(history.Step).Sub(now)):
		}
		n.history.Add(time.Now(), n.Status().Streams)
	}
}
