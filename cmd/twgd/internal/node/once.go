package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sources"
)

// loadLogEvery is the interval between the progress lines of `run --once`.
const loadLogEvery = 2 * time.Second

// Loads is the outcome of Once. Both slices have one element per stream.
type Loads struct {
	Progress []pipeline.LoadProgress
	Failures []error // not nil if the stream has finished without doing its job, as when a sink rejected every record
}

// Once runs a node until its streams have loaded what their sources have now. It returns an error, and no
// Failures, if a stream has not finished, unless it was making progress at Options.Deadline.
func Once(ctx context.Context, cfg *nodeconfig.Config, o Options) (loads Loads, err error) {
	name, advice := "--once", "run without --once"
	if o.Embedded {
		name, advice = "a single load", "use Run instead of Once"
	}
	if err := checkOnce(cfg, advice); err != nil {
		return loads, exit.With(exit.Usage, fmt.Errorf("%s: %w", name, err))
	}
	if until := o.until(cfg); !until.IsZero() && time.Until(until) < shortestLoad {
		return loads, exit.With(exit.Usage, fmt.Errorf("a timeout of %v leaves no time to load, because node.shutdown_grace reserves %v of it; set it to at least %v, or lower node.shutdown_grace",
			time.Until(o.Deadline).Round(time.Second), time.Duration(cfg.Node.ShutdownGrace), o.Deadline.Sub(until)+shortestLoad+time.Second))
	}
	var loadErr error
	var streams []*pipeline.Stream
	o.once = func(ctx context.Context, n *Node) {
		streams = n.streams.all()
		loads.Progress, loadErr = n.awaitLoads(ctx, streams)
	}
	if err := Run(ctx, cfg, o); err != nil {
		return loads, err
	}
	for i, s := range streams {
		s.Recount(&loads.Progress[i]) // the shutdown stores what was read last
	}
	if loadErr != nil {
		return loads, exit.With(exit.Failed, fmt.Errorf("%w\nthe load is incomplete; the next run continues where this one stopped", loadErr))
	}
	for i, p := range loads.Progress {
		stream := slices.IndexFunc(cfg.Streams, func(s pipeline.Config) bool { return s.Name == p.Stream })
		loads.Failures = append(loads.Failures, pipeline.CheckLoad(ctx, &cfg.Streams[stream], p))
		nameLoad(&cfg.Streams[stream], &loads.Progress[i])
	}
	return loads, nil
}

const (
	// shortestLoad is the least time to load that a deadline must leave.
	shortestLoad = 2 * time.Second
	// replyTime is reserved before a deadline for what follows the streams' shutdown.
	replyTime = 2 * time.Second
)

// until returns when the shutdown must begin to meet the deadline, or zero if there is none.
func (o *Options) until(cfg *nodeconfig.Config) time.Time {
	if o.Deadline.IsZero() {
		return time.Time{}
	}
	return o.Deadline.Add(-time.Duration(cfg.Node.ShutdownGrace) - replyTime)
}

// isJob reports whether the node is one of a series of single loads with the same id.
func (n *Node) isJob() bool {
	return n.options.once != nil && n.cfg.Cluster.Size == 0 && (n.options.FixedID || n.cfg.Given("node.id"))
}

// checkOnce refuses a configuration whose load would never end.
func checkOnce(cfg *nodeconfig.Config, advice string) error {
	if cfg.Node.Mode == nodeconfig.ModeRecovery || len(cfg.Streams) == 0 {
		return errors.New("this node reads no source")
	}
	for i := range cfg.Streams {
		if s := &cfg.Streams[i]; sources.Describe(s.Source.Options).Position == sources.PositionInSender {
			return fmt.Errorf("the %s source of stream %s waits for senders and has no end; %s", s.Source.Kind, s.Name, advice)
		} else if sources.Describe(s.Source.Options).Endless {
			return fmt.Errorf("the %s source of stream %s is a live feed and has no end; %s", s.Source.Kind, s.Name, advice)
		}
	}
	return nil
}

// awaitLoads waits for all streams. One that fails does not interrupt the others.
func (n *Node) awaitLoads(ctx context.Context, streams []*pipeline.Stream) ([]pipeline.LoadProgress, error) {
	results, errs := make([]pipeline.LoadProgress, len(streams)), make([]error, len(streams))
	var waiting sync.WaitGroup
	for i, s := range streams {
		waiting.Go(func() {
			logged := time.Now()
			results[i], errs[i] = s.AwaitLoad(ctx, func(p pipeline.LoadProgress) {
				if time.Since(logged) >= loadLogEvery {
					logged = time.Now()
					n.logLoad(p)
				}
			})
			if errs[i] != nil && ctx.Err() != nil {
				errs[i] = fmt.Errorf("stream %s was interrupted before it was loaded", s.Name())
			}
		})
	}
	waiting.Wait()
	return results, errors.Join(errs...)
}

func (n *Node) logLoad(p pipeline.LoadProgress) {
	log := n.log.With("stream", p.Stream, "records", p.Records)
	if p.Unread > 1 { // a source that only knows that it has more reports 1
		log = log.With("unread", int64(p.Unread))
	}
	for _, k := range p.Sinks {
		log = log.With("pending_"+k.Name, k.Pending)
	}
	log.Info("loading")
}
