package node

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/admin"
)

// SilencesCommand is the socket command behind rollout.Local.Silences. It takes a list of ids, and returns a duration by id.
const SilencesCommand = "silences"

// forgottenSilence stands for the silence of a node that is no longer a member. The cluster waits at least this long
// before it forgets a node.
const forgottenSilence = 5 * time.Minute

func (n *Node) handleSilences(_ context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var ids []string
	if err := json.Unmarshal(args, &ids); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	return n.part.silences(ids), nil
}

// silences returns for how long this node has known that some processes are gone, by <node>~<instance>. It omits the
// others, and all of them while the cluster has no quorum.
func (p *clusterNode) silences(ids []string) map[string]time.Duration {
	if p == nil {
		return nil
	}
	silences := map[string]time.Duration{}
	for _, id := range ids {
		node, _, _ := strings.Cut(id, "~")
		verdict := p.peers.Of(id)
		switch {
		case verdict.Gone():
			silences[id] = time.Since(verdict.Since)
		case p.peers.Forgotten(node):
			silences[id] = forgottenSilence
		}
	}
	return silences
}
