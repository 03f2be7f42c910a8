package node

import (
	"errors"
	"testing"

	"github.com/stream-arrow/twgd/cluster"
)

func TestReloadFailsForASilentNodeUnlessItIsDown(t *testing.T) {
	own := reloadAnswer{NodeReload: NodeReload{Result: &ReloadResult{}}, Digests: &digests{Version: "1"}}
	silent := errors.New("connection refused")
	for name, c := range map[string]struct {
		last  cluster.Reply
		fails bool
	}{
		"active":               {cluster.Reply{Err: silent}, true},
		"malformed answer":     {cluster.Reply{Body: []byte("{")}, true},
		"failed":               {cluster.Reply{Err: silent, Down: true}, false},
		"left during a reload": {cluster.Reply{Body: []byte(`{"busy":true}`)}, false},
	} {
		all := summarizeReloads("1", map[string]reloadAnswer{"a": own, "b": decodeReloadAnswer(c.last)})
		if err := all.Err(); (err != nil) != c.fails || all.Nodes[1].Error == "" {
			t.Errorf("%s: the error is %v, and the outcome %+v", name, err, all.Nodes[1])
		}
	}
}
