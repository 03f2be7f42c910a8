package cli

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

func (prog *Program) runCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run -c FILE [--once [--strict]]",
		Short: "Run a node",
		Long: "Runs a node until SIGTERM or SIGINT. If cluster.size is above 0, it joins the cluster recorded on its disk or that of the\n" +
			"nodes in cluster.join. If no state is stored anywhere, it creates the cluster.\n\n" +
			"With --once, it loads what the sources have now, waits for the sinks, does the maintenance that is due, and exits.\n" +
			"It exits with code 1 if a source or sink is blocked for ten seconds or unavailable for a minute, if it loaded nothing of\n" +
			"what was there, if a sink has none of its rows, or if maintenance failed. With --strict, it exits with code 3 if this run\n" +
			"rejected a record, skipped input, merged rows or misfitted a value, if a query names a field that no record has had, or if\n" +
			"a table is known to be damaged or has another finding. To inspect the tables, run `twgd wait` or `twgd audit` afterwards.",
		Example: "  twgd run -c /etc/twgd/twgd.yaml\n  twgd run -c load.yaml --once",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	found := cmd.Flags().Bool("found", false, "create the cluster even if nodes in cluster.join are unreachable; they must have no cluster state")
	once := cmd.Flags().Bool("once", false, "load what the sources have now, then exit")
	strict := cmd.Flags().Bool("strict", false, "with --once, exit with code 3 if this run rejected a record, skipped input, merged rows of a replica, misfitted a value or lacked a field that a query names, or if a table has a finding")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *strict && !*once {
			return exit.With(exit.Usage, errors.New("--strict needs --once; for a running node, use `twgd audit --values --strict`"))
		}
		cfg, err := prog.loadToStart(*file, nodeconfig.Peer{})
		if err != nil {
			return err
		}
		if *found && cfg.Cluster.Size == 0 {
			return exit.With(exit.Usage, errors.New("--found: cluster.size is 0, so there is no cluster to create"))
		}
		o := node.Options{Build: prog.Build, Found: *found, Load: func() (*nodeconfig.Config, error) { return prog.loadConfig(*file) }}
		if *once {
			return withSkipped(cmd, cfg, runOnce(cmd, cfg, o, *strict))
		}
		return runNode(cmd.Context(), cfg, o)
	}
	return cmd
}

// withSkipped returns the mistakes of the files that were left out, which decide the exit code, and prints err.
// Without such files it returns err.
func withSkipped(cmd *cobra.Command, cfg *nodeconfig.Config, err error) error {
	if cfg.Skipped() == nil {
		return err
	}
	report(cmd.ErrOrStderr(), err)
	return cfg.Skipped()
}

// runNode runs a node until ctx is canceled, and reloads its configuration on SIGHUP.
func runNode(ctx context.Context, cfg *nodeconfig.Config, o node.Options) error {
	defer reloadOnHangup(&o)()
	return node.Run(ctx, cfg, o)
}

// reloadOnHangup handles SIGHUP for the node that starts with o, until stop is called.
func reloadOnHangup(o *node.Options) (stop func()) {
	var started atomic.Pointer[node.Node]
	o.Started = func(_ context.Context, n *node.Node) { started.Store(n) }
	return onHangup(func() {
		if n := started.Load(); n != nil {
			n.ReloadOrLog()
		}
	})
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
