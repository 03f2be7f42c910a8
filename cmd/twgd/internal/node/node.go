// Package node is the daemon. It runs the streams of a configuration, takes part in the cluster, and serves the
// status, the metrics and the commands of the socket.
package node

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/events"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/history"
	"github.com/stream-arrow/twgd/pipeline/tracing"
)

// Node locks a data directory, serves HTTP and the socket, and runs the streams.
type Node struct {
	cfg      *nodeconfig.Config
	options  Options
	log      *slog.Logger
	started  time.Time
	instance string // <node id>~<random, kept in the data directory>
	lock     *objstore.FileLock
	registry *prometheus.Registry
	shared   prometheus.Registerer // has the registry as a collector; may be nil
	metrics  *pipeline.Metrics
	server   *admin.Server
	part     *clusterNode  // nil at cluster.size 0
	leases   *lease.Client // used at cluster.size 0
	streams  *streams
	level    *slog.LevelVar
	events   *events.Log
	traces   *tracing.Tracer // nil: none
	history  history.Log
	mergers  mergers
	memory   memoryMeter
	plan     atomic.Pointer[flow.Plan]
	stuck    atomic.Pointer[error] // why the node shut itself down
	reopened sync.Map              // by token: whether that restart of a stream has finished
	reloads  sync.Map              // by token: the reloadAnswer

	agreement agreement
	following sync.WaitGroup         // the work that the control logs have asked for
	applying  atomic.Pointer[string] // the stream whose apply the node is finishing; nil if there is none

	mu        sync.Mutex
	current   *nodeconfig.Config // what was applied last; cfg is what the process has begun with
	waiting   []string           // keys that wait for a restart
	unapplied string             // why the files are not in effect
	ended     context.Context    // ends when the node must stop
	end       context.CancelFunc

	departure departure
}

// New locks the data directory and listens. It connects to nothing yet, so that /live answers
// immediately.
func New(cfg *nodeconfig.Config, options Options) (_ *Node, err error) {
	n := &Node{cfg: cfg, current: cfg, options: options, level: new(slog.LevelVar), started: time.Now(), registry: prometheus.NewRegistry()}
	log := options.Log
	if log == nil {
		log = NewLog(cfg, n.level)
	}
	for _, w := range slices.Concat(cfg.Warnings(), n.ignoredKeys(cfg)) {
		log.Warn(w)
	}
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
	if err := n.open(); err != nil {
		n.unshareMetrics()
		n.endTraces()
		return nil, errors.Join(err, n.part.abandon(), n.lock.Unlock())
	}
	return n, nil
}

// open creates the cluster node, the streams and the listeners.
func (n *Node) open() (err error) {
	if n.instance, err = instance(n.cfg, n.isJob()); err != nil {
		return err
	}
	n.registry.MustRegister(buildInfo(n.options.Build))
	n.part, err = openCluster(n)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w; set cluster.listen or cluster.gossip to another address", err)
	}
	if err != nil {
		return err
	}
	n.leases = lease.NewLocal(lease.Options{Holder: n.instance, Log: n.log})
	n.metrics = pipeline.NewMetrics(n.registry)
	opt, err := n.streamOptions()
	if err != nil {
		return err
	}
	n.streams = &streams{opt: opt, log: n.log, end: n.end, alone: n.part == nil, unblocked: n.updateDigests, host: n.hostsFor(n.cfg)}
	if n.mayHavePeers() {
		n.streams.guard = &storeGuard{node: n.cfg.Node.ID, spool: opt.SpoolDir, ask: n.part.node.AskPeers, roster: n.roster}
	}
	n.setUnapplied(n.cfg, n.cfg.Skipped())
	n.updateDigests()
	n.registerConfigMetrics()
	n.streams.add(n.cfg.Streams)
	n.memory.limit = int64(n.cfg.Node.MemoryLimit)
	if !n.options.Embedded {
		n.memory.limit = memoryLimit(&n.cfg.Node, "/")
		n.memory.register(n.registry)
		n.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	n.planMemory(n.cfg)
	n.registry.MustRegister(&pipeline.Gauges{Streams: n.streams.all})
	if n.part != nil {
		n.part.node.Subscribe(func(_ bool, budget float64) { n.SetShare(budget) })
	}
	if err := n.shareMetrics(); err != nil {
		return err
	}
	n.server, err = n.listen()
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w; set node.http to another address", err)
	}
	return err
}

// listen opens the HTTP port and the socket.
func (n *Node) listen() (_ *admin.Server, err error) {
	c := &n.cfg.Node
	metrics := prometheus.NewRegistry()
	metrics.MustRegister(namedMetrics{n})
	o := admin.Options{
		DataDir: c.DataDir, Live: n.Live, Ready: n.Ready, Listening: n.listening, Views: map[string]admin.View{
			"status": n.statusView, "overview": n.overview, "history": n.allHistory, "events": n.allEvents, "review": n.review},
		Metrics: promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}), Commands: n.commands(), Grace: 2 * time.Second, Log: n.log,
		Socket: n.options.Socket,
	}
	if !n.servesHTTP() {
		return admin.Listen(o)
	}
	o.Address, o.Password = string(c.HTTP), string(c.HTTPPassword)
	o.Hosts = c.HTTPHosts
	if c.HTTPTLS.CertFile != "" {
		if o.TLS, err = c.HTTPTLS.Files().Serve(func(err error) {
			o.Log.Warn("the node.http_tls certificate is invalid", "error", err)
		}); err != nil {
			return nil, exit.With(exit.Usage, fmt.Errorf("node.http_%w", err))
		}
	}
	server, err := admin.Listen(o)
	if errors.Is(err, syscall.EADDRINUSE) && n.options.once != nil && !n.cfg.Given("node.http") {
		n.log.Info("the default port is in use, so this run has no status page", "address", o.Address)
		o.Address, o.TLS = "", nil
		return admin.Listen(o)
	}
	return server, err
}

// endTraces sends the last spans.
func (n *Node) endTraces() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := n.traces.Close(ctx); err != nil {
		n.log.Info("failed to flush trace spans; see node.traces", "error", tracing.Plain(err))
	}
}

func (n *Node) ingests() bool  { return n.cfg.Node.Mode != nodeconfig.ModeRecovery }
func (n *Node) recovers() bool { return n.cfg.Node.Mode != nodeconfig.ModeIngest }

// streamOptions returns the options that all streams of this node have.
func (n *Node) streamOptions() (pipeline.Options, error) {
	spool, err := n.cfg.SpoolDir()
	o := pipeline.Options{
		Node: n.cfg.Node.ID, Instance: n.random(), Ordinal: ordinal(n.cfg), SpoolDir: spool, Grace: time.Duration(n.cfg.Node.ShutdownGrace),
		Ingest: n.ingests(), Recover: n.recovers(), Once: n.options.once != nil, Until: n.options.until(n.cfg), Leases: n.leases,
		Metrics: n.metrics, Log: n.log,
		Flow: &pipeline.FlowControl{Settings: n.cfg.Node.Flow.Settings(), Memory: n.memory.fraction, Exit: n.exitStuck},
	}
	if n.part != nil {
		n.part.coordinate(&o)
	}
	if !o.Once {
		o.Host = n.startTask
	}
	if t := n.cfg.Node.Traces; err == nil && t.To != "" {
		o.Traces, err = tracing.New(context.Background(), string(t.To), t.Share, n.cfg.Node.ID, n.options.Version, n.log)
		n.traces = o.Traces
	}
	if adjust := n.options.AdjustStreams; adjust != nil {
		adjust(&o)
	}
	return o, err
}

// refusedExit returns the exit code of a stream that cannot run with its error.
func refusedExit(err error) error {
	switch {
	case !errors.Is(err, pipeline.ErrRefused):
		return err
	case errors.Is(err, avrofile.ErrDamaged):
		return exit.With(exit.Damaged, err)
	}
	return exit.With(exit.Refused, err)
}

// random returns the part of the instance id that differs between processes with one node id.
func (n *Node) random() string {
	_, random, _ := strings.Cut(n.instance, "~")
	return random
}

// instance returns the node's id with a random suffix, which stays in the data directory. It tells
// apart two processes with one node id. The runs of a job are one node even if each has a new data
// directory, so their suffix is derived from the id: a run then replaces a killed one in Kafka's group.
func instance(cfg *nodeconfig.Config, job bool) (string, error) {
	path := filepath.Join(cfg.Node.DataDir, "instance")
	b, err := os.ReadFile(path)
	// A power failure can leave an empty file.
	if errors.Is(err, os.ErrNotExist) || err == nil && len(bytes.Trim(b, "\x00\n")) == 0 {
		var r [4]byte
		if job {
			binary.BigEndian.PutUint32(r[:], crc32.ChecksumIEEE([]byte(cfg.Node.ID)))
		} else {
			rand.Read(r[:])
		}
		b = []byte(hex.EncodeToString(r[:]))
		err = os.WriteFile(path, append(b, '\n'), 0o644)
	}
	if err != nil {
		return "", fmt.Errorf("reading the instance id in the data directory: %w", err)
	}
	return cfg.Node.ID + "~" + strings.TrimSpace(string(b)), nil
}

func buildInfo(b Build) prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{Name: "twg_build_info", Help: "Build information; always 1.",
		ConstLabels: prometheus.Labels{"version": b.Version, "commit": b.Commit, "go": goVersion()}})
	g.Set(1)
	return g
}

func goVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.GoVersion
	}
	return "unknown"
}

// Run serves HTTP and runs the streams until ctx ends, then stops them within the grace period. A node
// of a cluster keeps running when its last stream has ended, because it may have a vote.
func (n *Node) Run(ctx context.Context) error {
	defer n.lock.Unlock()
	defer n.events.Save()
	defer n.unshareMetrics()
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	n.log.Info("twgd started", "version", n.options.Version, "node", n.instance, "http", n.server.URL(), "streams", len(n.cfg.Streams), "event", true)

	moving, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(n.ended, stop)()
	leaveCluster := n.part.run(moving, stop)
	var leasing, notifying sync.WaitGroup
	leasing.Go(func() { n.leases.Run(serving) })
	notifying.Go(func() { n.recordHistory(moving) })
	if !n.options.Embedded {
		notifying.Go(func() { n.notify(moving) })
		notifying.Go(func() { n.memory.run(moving, n.cfg.Node.Flow.MemoryDegraded) })
	}
	if n.options.once != nil {
		notifying.Go(func() { n.options.once(moving, n); stop() })
	}
	leasing.Go(func() { n.events.Run(serving) })
	if to := string(n.cfg.Node.Webhook); to != "" {
		send := n.events.Webhook(to, n.cfg.Node.ID, events.Format(n.cfg.Node.WebhookFormat), n.log)
		leasing.Go(func() { send(serving) })
	}
	n.streams.startAll(moving)
	// Commands need the streams. The listeners are already open, so earlier requests have waited in their queues.
	served := make(chan error, 1)
	go func() { served <- n.server.Run(serving) }()
	notifying.Go(func() { n.watchFiles(moving) })
	if started := n.options.Started; started != nil {
		notifying.Go(func() { started(moving, n) })
	}
	err := n.streams.wait()
	err = errors.Join(leaveCluster(), err)
	n.following.Wait()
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

// exitStuck shuts the node down and makes Run return err.
func (n *Node) exitStuck(err error) {
	n.log.Error("shutting down because a stream is stuck", "error", err)
	n.stuck.CompareAndSwap(nil, &err)
	n.end()
}

// Stop makes Run shut the node down. It does not wait.
func (n *Node) Stop() { n.end() }

// Address returns the address of the HTTP server, or "" if there is none.
func (n *Node) Address() string { return n.server.Address() }

// Metrics returns the registry of the node's metrics.
func (n *Node) Metrics() *prometheus.Registry { return n.registry }

// Streams returns the current streams, in the order of the configuration.
func (n *Node) Streams() []*pipeline.Stream { return n.streams.all() }

// SetShare sets the fraction of their byte budgets that the streams may use.
func (n *Node) SetShare(share float64) { n.streams.setShare(share) }
