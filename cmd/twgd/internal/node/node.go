package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/avrofile"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/internal/flow"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
	"github.com/stream-arrow/twgd/pipeline/tracing"
)

// node is the running process. It locks the data directory, serves HTTP and the socket, and runs
// the streams.
type node struct {
	cfg      *Config
	log      *slog.Logger
	started  time.Time
	instance string // <node id>~<random, kept in the data directory>
	lock     *objstore.FileLock
	registry *prometheus.Registry
	metrics  *pipeline.Metrics
	server   *admin.Server
	part     *clusterNode  // nil at cluster.size 0
	leases   *lease.Client // used at cluster.size 0
	streams  *streams
	level    *slog.LevelVar
	load     func() (*Config, error)      // reads the configuration again
	once     func(context.Context, *node) // see joining
	events   *events.Log
	traces   *tracing.Tracer // nil: none
	history  history.Log
	mergers  mergers
	memory   memoryMeter
	plan     atomic.Pointer[flow.Plan]
	stuck    atomic.Pointer[error] // why the node shut itself down
	reopened sync.Map              // by token: whether that restart of a stream has finished

	mu      sync.Mutex
	current *Config         // what was applied last; cfg is what the process has begun with
	waiting []string        // keys that wait for a restart
	ended   context.Context // ends when the node must stop
	end     context.CancelFunc

	departure departure
}

// newNode locks the data directory and listens. It connects to nothing yet, so that /live answers
// immediately.
func newNode(cfg *Config, log *slog.Logger, how joining) (_ *node, err error) {
	n := &node{cfg: cfg, current: cfg, load: how.load, once: how.once, level: new(slog.LevelVar), log: log, started: time.Now(), registry: prometheus.NewRegistry()}
	n.departure.done = make(chan struct{})
	n.ended, n.end = context.WithCancel(context.Background())
	if err := os.MkdirAll(cfg.Node.DataDir, 0o755); err != nil {
		return nil, fmt.Errorf("creating the data directory: %w; set node.data_dir to a writable directory", err)
	}
	n.lock, err = objstore.Lock(filepath.Join(cfg.Node.DataDir, "lock"))
	if err != nil {
		return nil, lockFailure(cfg.Node.DataDir, err)
	}
	n.events = events.Open(filepath.Join(cfg.Node.DataDir, "events.jsonl"))
	n.log, n.mergers.all = slog.New(n.events.Handler(log.Handler())), map[string]*pipeline.Merger{}
	log = n.log
	if n.instance, err = instance(cfg); err != nil {
		return nil, errors.Join(err, n.lock.Unlock())
	}
	n.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), buildInfo())
	n.part, err = openCluster(n, how)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w; set cluster.listen or cluster.gossip to another address", err)
	}
	if err != nil {
		return nil, errors.Join(err, n.lock.Unlock())
	}
	n.leases = lease.NewLocal(lease.Options{Holder: n.instance, Log: log})
	n.metrics = pipeline.NewMetrics(n.registry)
	opt, err := n.streamOptions()
	if err != nil {
		return nil, errors.Join(err, n.part.close(), n.lock.Unlock())
	}
	n.streams = &streams{opt: opt, log: log, end: n.end, alone: n.part == nil}
	n.streams.add(cfg.Streams)
	n.memory.limit = memoryLimit(&cfg.Node, "/")
	n.memory.register(n.registry)
	n.planMemory(cfg)
	n.registry.MustRegister(&pipeline.Gauges{Streams: n.streams.all})
	if n.part != nil {
		n.part.node.Subscribe(func(_ bool, budget float64) { n.streams.setShare(budget) })
	}
	n.server, err = listen(&cfg.Node, admin.Options{
		DataDir: cfg.Node.DataDir, Live: n.live, Ready: n.ready, Views: map[string]func(context.Context) any{
			"status": func(context.Context) any { return n.status() }, "overview": n.overview, "history": n.allHistory, "events": n.allEvents},
		Metrics: promhttp.HandlerFor(n.registry, promhttp.HandlerOpts{}), Commands: n.commands(), Grace: 2 * time.Second, Log: log,
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w; set node.http to another address", err)
	}
	if err != nil {
		return nil, errors.Join(err, n.part.close(), n.lock.Unlock())
	}
	return n, nil
}

// listen opens the HTTP port and the socket of a node.
func listen(c *Node, o admin.Options) (_ *admin.Server, err error) {
	o.Address, o.Password = string(c.HTTP), string(c.HTTPPassword)
	if c.HTTPTLS.CertFile != "" {
		if o.TLS, err = c.HTTPTLS.files().Serve(func(err error) {
			o.Log.Warn("cannot reload the node.http_tls certificate; using the previous one", "error", err)
		}); err != nil {
			return nil, fail(exitUsage, fmt.Errorf("node.http_%w", err))
		}
	}
	return admin.Listen(o)
}

// endTraces sends the last spans.
func (n *node) endTraces() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := n.traces.Close(ctx); err != nil {
		n.log.Info("failed to flush trace spans; see node.traces", "error", tracing.Plain(err))
	}
}

// Modes of a node, as node.mode sets them. The third one, both, does what the two do.
const (
	modeIngest   = "ingest"   // reads sources; recovers nothing
	modeRecovery = "recovery" // recovers; reads no source
)

func (n *node) ingests() bool  { return n.cfg.Node.Mode != modeRecovery }
func (n *node) recovers() bool { return n.cfg.Node.Mode != modeIngest }

// streamOptions returns the options that all streams of this node have.
func (n *node) streamOptions() (pipeline.Options, error) {
	spool, err := spoolDir(n.cfg)
	o := pipeline.Options{
		Node: n.cfg.Node.ID, Instance: n.random(), Ordinal: ordinal(n.cfg), SpoolDir: spool, Grace: time.Duration(n.cfg.Node.ShutdownGrace),
		Ingest: n.ingests(), Recover: n.recovers(), Once: n.once != nil, Leases: n.leases,
		Metrics: n.metrics, Log: n.log,
		Flow: &pipeline.FlowControl{Settings: n.cfg.Node.Flow.settings(), Memory: n.memory.fraction, Exit: n.exitStuck},
	}
	if n.part != nil {
		n.part.coordinate(&o)
	}
	if t := n.cfg.Node.Traces; err == nil && t.To != "" {
		o.Traces, err = tracing.New(context.Background(), string(t.To), t.Share, n.cfg.Node.ID, version, n.log)
		n.traces = o.Traces
	}
	return o, err
}

// refusedExit returns the exit code of a stream that cannot run with its error.
func refusedExit(err error) error {
	switch {
	case !errors.Is(err, pipeline.ErrRefused):
		return err
	case errors.Is(err, avrofile.ErrDamaged):
		return fail(exitDamaged, err)
	}
	return fail(exitRefused, err)
}

// random returns the part of the instance id that differs between processes with one node id.
func (n *node) random() string {
	_, random, _ := strings.Cut(n.instance, "~")
	return random
}

// instance returns the node's id with a random suffix, which stays in the data directory. It tells
// apart two processes with one node id.
func instance(cfg *Config) (string, error) {
	path := filepath.Join(cfg.Node.DataDir, "instance")
	b, err := os.ReadFile(path)
	// A power failure can leave an empty file.
	if errors.Is(err, os.ErrNotExist) || err == nil && len(bytes.Trim(b, "\x00\n")) == 0 {
		var r [4]byte
		rand.Read(r[:])
		b = []byte(hex.EncodeToString(r[:]))
		err = os.WriteFile(path, append(b, '\n'), 0o644)
	}
	if err != nil {
		return "", fmt.Errorf("reading the instance id in the data directory: %w", err)
	}
	return cfg.Node.ID + "~" + strings.TrimSpace(string(b)), nil
}

func buildInfo() prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "twg_build_info", Help: "Build information; always 1.",
		ConstLabels: prometheus.Labels{"version": version, "commit": commit, "go": goVersion()}})
	g.Set(1)
	return g
}

func goVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.GoVersion
	}
	return "unknown"
}

// run serves HTTP and runs the streams until ctx ends, then stops them within the grace period. A node
// of a cluster keeps running when its last stream has ended, because it may have a vote.
func (n *node) run(ctx context.Context) error {
	defer n.lock.Unlock()
	defer n.events.Save()
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- n.server.Run(serving) }()
	n.log.Info("twgd started", "version", version, "node", n.instance, "http", n.server.URL(), "streams", len(n.cfg.Streams), "event", true)

	moving, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(n.ended, stop)()
	leaveCluster := n.part.run(moving, stop)
	var leasing, notifying sync.WaitGroup
	leasing.Go(func() { n.leases.Run(serving) })
	notifying.Go(func() { n.notify(moving) })
	notifying.Go(func() { n.remember(moving) })
	notifying.Go(func() { n.memory.run(moving, n.cfg.Node.Flow.MemoryDegraded) })
	if n.once != nil {
		notifying.Go(func() { n.once(moving, n); stop() })
	}
	leasing.Go(func() { n.events.Run(serving) })
	if to := string(n.cfg.Node.Webhook); to != "" {
		send := n.events.Webhook(to, n.cfg.Node.ID, events.Format(n.cfg.Node.WebhookFormat), n.log)
		leasing.Go(func() { send(serving) })
	}
	err := n.streams.run(moving)
	err = errors.Join(leaveCluster(), err)
	n.departure.err = err
	close(n.departure.done)
	n.endTraces()
	stop()
	notifying.Wait()
	stopServing()
	leasing.Wait()
	err = errors.Join(err, <-served)
	if stuck := n.stuck.Load(); stuck != nil {
		err = errors.Join(*stuck, err)
	}
	if err == nil {
		n.log.Info("twgd stopped; all records read are stored", "event", true)
	}
	return err
}
