package node

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestOnlyTheApplyOfAnotherStreamKeepsANodeFromARequest(t *testing.T) {
	n := new(Node)
	n.applying.Store(new("orders"))
	for stream, want := range map[string]error{"orders": nil, "bills": control.ErrBusy} {
		run := &running{Stream: pipeline.New(&pipeline.Config{Name: stream}, pipeline.Options{Log: slog.New(slog.DiscardHandler)})}
		host := &streamHost{node: n, run: run}
		err := host.Execute(control.State{Request: new(control.Request)})
		if !errors.Is(err, want) {
			t.Errorf("for stream %s, the error is %v, want %v", stream, err, want)
		}
	}
	if current := n.applying.Load(); current == nil || *current != "orders" {
		t.Error("the node has forgotten the apply that it is finishing")
	}
}
