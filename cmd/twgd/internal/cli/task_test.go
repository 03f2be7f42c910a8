package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline"
)

// restartAsHost restarts the node, and returns a function that starts work in it.
func (e *edited) restartAsHost() func(func(context.Context, change.Nodes)) {
	e.stop()
	load := func() (*nodeconfig.Config, error) { return standard.loadConfig(e.file) }
	cfg, err := load()
	e.must(err)
	var host change.Host
	e.node, err = node.New(cfg, node.Options{Build: standard.Build, Log: e.log, Load: load, AdjustStreams: func(o *pipeline.Options) { host = o.Host }})
	e.must(err)
	ended := make(chan error)
	go func() { ended <- e.node.Run(e.Context()) }()
	e.Cleanup(func() { e.must(<-ended) })
	e.covered(3)
	return func(work func(context.Context, change.Nodes)) {
		e.until("the work starts", func() bool { return host("orders", work) })
	}
}

func TestNodeRepairsASinkButLeavesEditsToTheUser_Slow(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	start := e.restartAsHost()
	run := func(task change.Task, want error) {
		t.Helper()
		cfg, err := standard.loadConfig(e.file)
		e.must(err)
		done := make(chan error)
		start(func(ctx context.Context, nodes change.Nodes) {
			_, err := task.Run(ctx, cfg.Streams[0].Plan, change.Options{Nodes: nodes})
			done <- errors.Join(err, nodes.Reopen(ctx), ctx.Err())
		})
		if err := <-done; !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	for path := range e.contents("lake", ".ndjson") {
		e.must(os.Remove(path))
	}
	run(change.Task{Sink: "lake"}, nil)
	repair, lease := change.Task{Sink: "lake", Repair: true}, filepath.Join(e.dir, "raw/orders/_rebuild/lease.json")
	e.must(os.MkdirAll(filepath.Dir(lease), 0o755))
	e.must(os.WriteFile(lease, []byte(`{"version":1,"holder":"user","until":"2999-01-01T00:00:00Z"}`), 0o644))
	run(repair, change.ErrBusy)
	e.has("lake", "qty", "")
	e.must(os.WriteFile(lease, []byte(`{"version":1,"holder":"killed","until":"2999-01-01T00:00:00Z","node":true}`), 0o644))
	run(repair, nil)
	e.has("lake", "qty", "1=1 3=3")
	e.run(exit.Done, "plan --check")

	ended := false
	start(func(ctx context.Context, _ change.Nodes) { <-ctx.Done(); ended = true })
	e.replace("qty: bigint", "qty: double")
	e.node.ReloadOrLog()
	if !ended {
		t.Error("work with the old configuration has outlived a reload")
	}
	run(repair, change.ErrNeedsUser)
	e.has("lake", "qty", "1=1 3=3")
}
