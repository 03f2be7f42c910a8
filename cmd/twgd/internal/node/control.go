package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/rollout"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/pipeline"
)

// streamHost implements control.Host for one run of a stream.
type streamHost struct {
	node   *Node
	run    *running
	loaded func() control.Files
}

// DescribeFiles returns what identifies each stream of a configuration.
func DescribeFiles(cfg *nodeconfig.Config, version string) (map[string]control.Files, error) {
	d, err := newDigests(cfg, version, false)
	if err != nil {
		return nil, err
	}
	all := map[string]control.Files{}
	for i := range cfg.Streams {
		s := &cfg.Streams[i]
		all[s.Name] = control.Files{Release: version, Sections: d.Streams[s.Name].Sections, Queries: QueriesDigest(s)}
	}
	return all, nil
}

// hostsFor returns what makes the hosts of a configuration's streams.
func (n *Node) hostsFor(cfg *nodeconfig.Config) func(*running) control.Host {
	describe := sync.OnceValues(func() (map[string]control.Files, error) { return DescribeFiles(cfg, n.options.Version) })
	return func(r *running) control.Host {
		return &streamHost{n, r, func() control.Files {
			all, _ := describe() // files without a digest match no apply
			return all[r.Name()]
		}}
	}
}

func (h *streamHost) Loaded() control.Files { return h.loaded() }

func (h *streamHost) Files() control.Files {
	_, files := h.node.loadFor(h.run.Name())
	if h.node.agreement.count(h.node.cfg.Node.ID)[ConfigUnknown] > 0 {
		files.Problem = "is in a cluster with another version of twgd; finish the upgrade first"
	}
	return files
}

// loadFor reads the node's files. The configuration is nil if they have a problem.
func (n *Node) loadFor(stream string) (*nodeconfig.Config, control.Files) {
	var all map[string]control.Files
	cfg, changes, err := n.loadChanges()
	if err == nil {
		all, err = DescribeFiles(cfg, n.options.Version)
	}
	switch {
	case n.options.once != nil || n.options.Load == nil:
		return nil, control.Files{Problem: "cannot load its files: " + err.Error()}
	case err != nil: // which may quote the files
		return nil, control.Files{Problem: "cannot load its files; `twgd reload` on that node shows why"}
	}
	files := all[stream]
	files.Release, files.Changed = n.options.Version, len(changes) > 0
	return cfg, files
}

func (h *streamHost) Reload(digest string) {
	h.node.following.Go(func() {
		if err := h.node.reloadTo(h.run.Name(), digest); err != nil {
			h.node.log.Warn("the files of an apply were not loaded", "stream", h.run.Name(), "error", err)
		}
	})
}

var errOtherFiles = errors.New("its files are not the confirmed ones; update them, or run `twgd apply` to replace the request")

// reloadTo reloads the files if they give a stream this digest.
func (n *Node) reloadTo(stream, digest string) error {
	_, err := n.Reload(func() (*nodeconfig.Config, error) {
		cfg, files := n.loadFor(stream)
		if files.Digest() != digest {
			return nil, errOtherFiles
		}
		return cfg, nil
	})
	return err
}

func (h *streamHost) Restart() {
	if h.node.options.once != nil {
		h.node.stuck.CompareAndSwap(nil, new(fmt.Errorf("stream %s was changed during this run; start it again", h.run.Name())))
		h.node.end()
		return
	}
	h.node.following.Go(func() { h.node.reopen(h.run.Name(), "", h.run) })
}

func (h *streamHost) Restarting() bool { return h.run.restarting.Load() }

func (h *streamHost) Execute(vacant control.State) error {
	n := h.node
	if !n.applying.CompareAndSwap(nil, new(h.run.Name())) {
		other := n.applying.Load()
		if other != nil && *other != h.run.Name() {
			return control.ErrBusy
		}
		return nil // an earlier call has yet to take the hold, or has just ended and leaves the request to the next poll
	}
	cfg, files := n.loadFor(h.run.Name())
	want := vacant.Confirmed
	if vacant.Request.Repair != nil {
		want = h.Loaded().Digest()
	}
	if cfg == nil || files.Digest() != want {
		n.applying.Store(nil)
		return errors.New(cmp.Or(files.Problem, errOtherFiles.Error()))
	}
	i := slices.IndexFunc(cfg.Streams, func(s pipeline.Config) bool { return s.Name == h.run.Name() })
	n.following.Go(func() {
		defer n.applying.Store(nil)
		n.finishApply(&cfg.Streams[i], files, vacant)
	})
	return nil
}

// finishApply carries out a stored request. It outlasts the restarts of the stream.
func (n *Node) finishApply(c *pipeline.Config, files control.Files, vacant control.State) {
	ctx, stop := n.rewriteContext(c.Name)
	defer stop()
	defer guard.Catch(ctx)
	log := n.log.With("stream", c.DisplayName())
	s := &rollout.Stream{Config: c, Files: files, Local: n.localFor(c, files.Digest()), Progress: func(string) {}}
	defer s.Close()
	err := s.Open(ctx)
	if err == nil {
		err = s.Finish(ctx, vacant, change.Options{SpoolDir: n.streams.opt.SpoolDir, Log: log})
	}
	switch {
	case err == nil:
		log.Info("the apply has finished", "event", true)
	case ctx.Err() == nil && !errors.Is(err, permit.ErrHoldLost):
		log.Error("the apply has not finished", "error", err)
	}
}

// localFor returns this node as an apply sees it. The command has already checked for nodes of older releases.
func (n *Node) localFor(c *pipeline.Config, digest string) rollout.Local {
	return rollout.Local{ID: n.cfg.Node.ID, Running: []string{n.cfg.Node.ID},
		Reach: func(ctx context.Context, restart bool) error {
			if restart {
				n.reopen(c.Name, "", nil)
			}
			return ctx.Err()
		},
		Agree: func(context.Context) error {
			all, err := DescribeFiles(n.applied(), n.options.Version)
			if err == nil && all[c.Name].Digest() != digest {
				err = errOtherFiles
			}
			return err
		},
		Silences:   func(_ context.Context, ids []string) map[string]time.Duration { return n.part.silences(ids) },
		Reload:     func(context.Context) error { return n.reloadTo(c.Name, digest) },
		SyncCounts: n.taskNodes(c.Name, "").SyncCounts,
		Blocked:    func(context.Context, []string) string { return "" }, // a fill ends when it makes no progress
	}
}
