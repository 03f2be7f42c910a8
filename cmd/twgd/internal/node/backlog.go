package node

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/pipeline"
)

// backlogAnswer is what one node knows of the backlog of a sink.
type backlogAnswer struct {
	pipeline.BacklogStatus
	Shared bool `json:"shared"` // that field of BacklogStatus, which is not part of its JSON
}

// ownBacklog answers askBacklog.
func (n *Node) ownBacklog() (out []backlogAnswer) {
	for _, s := range n.streams.all() {
		for _, b := range s.Backlog() {
			out = append(out, backlogAnswer{b, b.Shared})
		}
	}
	return out
}

// Unanswered names a node whose backlog is unknown. It is a progress step of the command windows.
type Unanswered struct {
	Node  string `json:"node"`
	Error string `json:"error"`
}

// clusterBacklog returns the backlog of each sink, as far as the nodes that answer know it.
func (n *Node) clusterBacklog(ctx context.Context, _ json.RawMessage, progress func(any)) (any, error) {
	answers := map[string][]backlogAnswer{}
	askAll(ctx, n, askBacklog, func(node string, answer []backlogAnswer, err error) {
		if err != nil {
			progress(Unanswered{node, err.Error()})
			return
		}
		answers[node] = answer
	})
	streams := n.applied().Streams
	out := mergeBacklogs(answers)
	for i, b := range out {
		if c := streamNamed(streams, b.Stream); c != nil {
			out[i].Stream = c.DisplayName()
			out[i].Sink = c.SinkDisplayName(b.Sink)
		}
	}
	return out, nil
}

// mergeBacklogs combines the answers of nodes. The result does not depend on which node has asked. Of a shared
// backlog, each node sees all or a part, so the largest counts. Other backlogs are added up.
func mergeBacklogs(answers map[string][]backlogAnswer) []pipeline.BacklogStatus {
	out := []pipeline.BacklogStatus{}
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		for _, a := range answers[node] {
			i := slices.IndexFunc(out, func(b pipeline.BacklogStatus) bool { return b.Stream == a.Stream && b.Sink == a.Sink })
			if i < 0 {
				out = append(out, a.BacklogStatus)
				continue
			}
			merged := &out[i]
			if !a.Shared {
				merged.Records += a.Records
			} else if a.Records > merged.Records {
				merged.Records = a.Records
				merged.Windows = a.Windows
			}
			merged.Oldest = max(merged.Oldest, a.Oldest)
			merged.Working = cmp.Or(merged.Working, a.Working)
			merged.Error = cmp.Or(merged.Error, a.Error)
		}
	}
	return out
}
