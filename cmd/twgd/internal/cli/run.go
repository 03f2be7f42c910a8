package cli

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate/format1"
	"github.com/stream-arrow/twgd/internal/flow"
)

func runCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run -c FILE [--once [--strict]]",
		Short: "Run a node",
		Long: "Runs a node until SIGTERM or SIGINT. If cluster.size is above 0, it joins the cluster recorded on its disk or that of the\n" +
			"nodes in cluster.join. If no state is stored anywhere, it creates the cluster.\n\n" +
			"With --once, it loads what the sources have now, waits for the sinks, and exits. It exits with code 1 if a source or sink\n" +
			"is blocked for ten seconds or unavailable for a minute, if it loaded nothing of what was there, or if a sink has none of\n" +
			"its rows. With --strict, it exits with code 3 if this run rejected a record, skipped input or misfitted a value.",
		Example: "  twgd run -c /etc/twgd/twgd.yaml\n  twgd run -c load.yaml --once",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	found := cmd.Flags().Bool("found", false, "create the cluster even if nodes in cluster.join are unreachable; they must have no cluster state")
	once := cmd.Flags().Bool("once", false, "load what the sources have now, then exit")
	strict := cmd.Flags().Bool("strict", false, "with --once, exit with code 3 if this run rejected a record, skipped input or misfitted a value")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *strict && !*once {
			return fail(exitUsage, errors.New("--strict needs --once; for a running node, use `twgd audit --values --strict`"))
		}
		cfg, err := loadConfig(*file)
		if err != nil {
			return err
		}
		if *found && cfg.Cluster.Size == 0 {
			return fail(exitUsage, errors.New("--found: cluster.size is 0, so there is no cluster to create"))
		}
		if *once {
			return runOnce(cmd, cfg, joining{found: *found}, *strict)
		}
		return runNode(cmd.Context(), cfg, joining{found: *found, load: func() (*Config, error) { return loadConfig(*file) }})
	}
	return cmd
}

// runNode runs a node until ctx ends.
func runNode(ctx context.Context, cfg *Config, how joining) error {
	if err := format1.CheckNode(ctx, cfg.Node.DataDir, cfg.Streams); err != nil {
		return fail(exitRefused, err)
	}
	level := new(slog.LevelVar)
	log := newLog(cfg, level)
	for _, w := range cfg.loaded.Warnings {
		log.Warn(w)
	}
	var started atomic.Pointer[node]
	defer onHangup(func() {
		if n := started.Load(); n != nil {
			n.onHangup()
		}
	})()
	first := cfg.demand().Fit(memoryLimit(&cfg.Node, "/"))
	defer followHeap(goMemLimit, func() flow.Plan {
		if n := started.Load(); n != nil {
			return *n.plan.Load()
		}
		return first
	})()
	n, err := newNode(cfg, log, how)
	if err != nil {
		return err
	}
	n.level = level
	started.Store(n)
	return n.run(ctx)
}

// onHangup calls f for each SIGHUP until stop is called. stop waits for f.
func onHangup(f func()) (stop func()) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	var running sync.WaitGroup
	running.Go(func() {
		for range hangups {
			f()
		}
	})
	return func() {
		signal.Stop(hangups)
		close(hangups)
		running.Wait()
	}
}

// newLog makes the configured logger, which writes one line per event to standard error. It sets the
// level, which may change later.
func newLog(cfg *Config, level *slog.LevelVar) *slog.Logger {
	if err := level.UnmarshalText([]byte(cfg.Node.Log.Level)); err != nil {
		level.Set(slog.LevelInfo)
	}
	o := &slog.HandlerOptions{Level: level}
	if cfg.Node.Log.Format == "json" {
		return slog.New(slog.NewJSONHandler(os.Stderr, o))
	}
	return slog.New(slog.NewTextHandler(os.Stderr, o))
}
