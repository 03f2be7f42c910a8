package node

import (
	"log/slog"
	"testing"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestOnlyTheApplyOfAnotherStreamKeepsANodeFromARequest(t *testing.T) {
	n := new(Node)
	n.applying.Store(new("orders"))
	for stream, want := range map[string]string{"orders": "", "bills": "it is busy with another apply"} {
		run := &running{Stream: pipeline.New(&pipeline.Config{Name: stream}, pipeline.Options{Log: slog.New(slog.DiscardHandler)})}
		host := &streamHost{node: n, run: run}
		if got := host.Execute(control.State{Request: new(control.Request)}); got != want {
			t.Errorf("for stream %s, the reason is %q, want %q", stream, got, want)
		}
	}
	if current := n.applying.Load(); current == nil || *current != "orders" {
		t.Error("the node has forgotten the apply that it is finishing")
	}
}
