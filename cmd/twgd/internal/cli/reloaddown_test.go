package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
)

func TestReloadOfAllNodesWarnsAboutOneThatIsDown(t *testing.T) {
	all := node.ClusterReload{Nodes: []node.NodeReload{{Node: "a", Result: &node.ReloadResult{}}, {Node: "b", Error: "connection refused", Down: true}}}
	var out strings.Builder
	if err := writeClusterReload(&out, &all); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), "a: configuration unchanged\nb: warning: not reloaded") || all.Err() != nil {
		t.Errorf("the command prints %q, and returns %v", out.String(), all.Err())
	}
}
