package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/admin"
)

func (prog *Program) joinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "join HOST:PORT -c FILE",
		Short: "Run a node that joins a cluster",
		Long: "Runs a node like `twgd run`, and contacts HOST:PORT (cluster.listen of any member) as well as cluster.join. It never\n" +
			"creates a cluster: it waits until a member responds.\n\n" +
			"To grow from one node to three:\n" +
			"  1. Keep raw and the sinks' files where all nodes reach them. `twgd migrate` moves them there from a local disk.\n" +
			"  2. In the first node's file, set cluster.name, cluster.size: 3, and cluster.secret (32 random bytes), and restart the node.\n" +
			"     Without a secret, a node does not open cluster.listen.\n" +
			"  3. On the first node, run `twgd tune cluster.size=3`, because a file does not change the size of an existing cluster.\n" +
			"  4. Give two more nodes the same file, with a node.id and a node.data_dir of their own, and run `twgd join` on each.\n" +
			"     They need ports 7481 (TCP) and 7482 (TCP and UDP). `twgd members` shows three voters after about 15 seconds.\n" +
			"  5. List all nodes in cluster.join in each file, so that a node that loses its disk does not create a second cluster.\n\n" +
			"Use `twgd run` for later starts. The secret of --secret-file is not stored: `twgd run`, `twgd apply` and other commands\n" +
			"need it in the file, as in cluster.secret: \"${file:/etc/twgd/secret}\". See docs/production/resizing.md.",
		Example: "  twgd join 10.0.0.1:7481 -c /etc/twgd/twgd.yaml",
		Args:    usage(cobra.ExactArgs(1)),
	}
	file := configFlag(cmd)
	secret := cmd.Flags().String("secret-file", "", "file with the cluster's secret, instead of cluster.secret, for this start only")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		j := nodeconfig.Peer{Address: args[0]}
		if *secret != "" {
			b, err := os.ReadFile(*secret)
			if err != nil {
				return exit.With(exit.Usage, fmt.Errorf("reading the secret: %w", err))
			}
			j.Secret = strings.TrimRight(string(b), "\r\n")
		}
		cfg, err := prog.loadToStart(*file, j)
		if err != nil {
			return err
		}
		return runNode(cmd.Context(), cfg, node.Options{Build: prog.Build, Join: true, Load: func() (*nodeconfig.Config, error) { return nodeconfig.Load(prog.Format, *file, j) }})
	}
	return cmd
}

func (prog *Program) leaveCommand() *cobra.Command {
	var a node.LeaveArgs
	cmd := &cobra.Command{
		Use:   "leave -c FILE [--node N]",
		Short: "Remove this node from its cluster permanently",
		Long: "The node transfers leadership, stops voting, deletes its cluster state and exits. To restart a node\n" +
			"or to scale down, SIGTERM is enough. --node removes a node that is dead and will not return.",
		Example: "  twgd leave -c twgd.yaml --wait\n  twgd leave -c twgd.yaml --node node-3",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	cmd.Flags().StringVar(&a.Node, "node", "", "remove this dead node instead")
	cmd.Flags().BoolVar(&a.Drop, "drop", false, "discard this node's cluster state and leases, to resolve two clusters with the same name")
	cmd.Flags().BoolVar(&a.Wait, "wait", false, "wait until the node has left")
	cmd.MarkFlagsMutuallyExclusive("node", "drop")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, local, err := prog.dial(cmd.Context(), *file)
		if errors.Is(err, admin.ErrNoNode) && a.Drop {
			return prog.dropStopped(cmd, *file)
		}
		if err != nil {
			return err
		}
		if _, err := c.Call(cmd.Context(), "leave", a, nil); err != nil {
			return err
		}
		if a.Wait && a.Node == "" {
			if err := waitUntilStopped(cmd, local.DataDir); err != nil {
				return err
			}
		}
		return show(cmd, struct {
			Node string `json:"node"`
			Done bool   `json:"done"`
		}{leaver(local, a), a.Wait || a.Drop}, func(to io.Writer) error {
			return left(to, leaver(local, a), a.Wait || a.Drop)
		})
	}
	return cmd
}

func leaver(local *nodeconfig.Node, a node.LeaveArgs) string {
	if a.Node != "" {
		return a.Node
	}
	return local.ID
}

func left(to io.Writer, node string, done bool) error {
	text := "%s is leaving; `twgd members` on another node shows when it has left\n"
	if done {
		text = "%s has left\n"
	}
	_, err := fmt.Fprintf(to, text, node)
	return err
}

// dropStopped sets aside the cluster state of a node that does not run.
func (prog *Program) dropStopped(cmd *cobra.Command, file string) error {
	cfg, err := prog.loadFor(cmd, file)
	if err != nil {
		return err
	}
	lock, err := lockDataDir(cfg)
	if err != nil {
		return err
	}
	defer lock.Unlock()
	if cfg.Cluster.Size == 0 {
		return exit.With(exit.Usage, errors.New("this node has no cluster (cluster.size is 0)"))
	}
	if err := cluster.Drop(cfg.Node.DataDir); err != nil {
		return err
	}
	return show(cmd, map[string]any{"node": cfg.Node.ID, "done": true}, func(to io.Writer) error {
		_, err := fmt.Fprintf(to, "the cluster state of %s was moved aside; the node rejoins at its next start\n", cfg.Node.ID)
		return err
	})
}

// refused returns the exit code for unsafe requests with the error, if it is one.
func refused(err error) error {
	if errors.Is(err, cluster.ErrUnsafe) {
		return exit.With(exit.Refused, err)
	}
	return err
}

func (prog *Program) membersCommand() *cobra.Command {
	return watchable(prog.asking(&cobra.Command{
		Use: "members -c FILE", Short: "Show the nodes of the cluster",
		Example: "  twgd members -c twgd.yaml",
	}, showMembers))
}

func showMembers(ctx context.Context, cmd *cobra.Command, c *admin.Client) error {
	ctx, cancel := context.WithTimeout(ctx, answerFor)
	defer cancel()
	st, err := clusterStatus(ctx, c)
	if err != nil {
		return err
	}
	return show(cmd, st.Members, func(to io.Writer) error {
		writeCluster(to, st)
		return writeMembers(to, st)
	})
}

// clusterStatus asks the running node for the state of its cluster.
func clusterStatus(ctx context.Context, c *admin.Client) (*cluster.Status, error) {
	st, _, err := get[struct{ Cluster *cluster.Status }](ctx, c, "status")
	if err == nil && st.Cluster == nil {
		err = exit.With(exit.Usage, errors.New("this node has no cluster (cluster.size is 0)"))
	}
	return st.Cluster, err
}

// writeCluster prints the state of the cluster, and what an operator has to do.
func writeCluster(to io.Writer, st *cluster.Status) {
	fmt.Fprintf(to, "cluster %s: %s, size %d", st.Name, st.State, st.Size)
	if st.Leader != "" || st.State != "stopping" { // a node that stops does not know whether there is a leader
		fmt.Fprintf(to, ", leader %s, term %d", cmp.Or(st.Leader, "none"), st.Term)
	}
	fmt.Fprintln(to)
	if st.Tolerance != nil && st.Voters != nil {
		fmt.Fprintf(to, "  voters %d, %s\n", *st.Voters, tolerates(*st.Tolerance))
	}
	if b := st.Backup; b != nil {
		fmt.Fprintln(to, "  last backup:", lastBackup(b))
	}
	said := map[string]bool{"": true}
	for _, text := range append([]string{st.Waiting, st.Mend}, st.Alarms...) {
		if !said[text] {
			fmt.Fprintln(to, " ", text)
		}
		said[text] = true
	}
}

func tolerates(n int) string {
	switch {
	case n < 0:
		return "too few connected for a quorum"
	case n == 0:
		return "tolerates no failures"
	}
	return fmt.Sprintf("tolerates the loss of %d", n)
}

func lastBackup(b *cluster.BackupStatus) string {
	text := "unknown; run `twgd backup ls`"
	if b.Last != nil {
		text = b.Last.UTC().Format(time.RFC3339)
	}
	if b.Error != "" {
		text += "; the last attempt failed: " + b.Error
	}
	return text
}

func writeMembers(to io.Writer, st *cluster.Status) error {
	w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
	fmt.Fprintln(w, "  node\tstate\troles\tordinal\taddress")
	for _, m := range st.Members {
		number := "-"
		if m.Ordinal != nil {
			number = fmt.Sprint(*m.Ordinal)
		}
		fmt.Fprintf(w, "  %s\t%s\t%s\t%s\t%s\n", m.ID, m.State, strings.Join(m.Roles, ", "), number, m.Address)
	}
	return w.Flush()
}

func (prog *Program) tuneCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tune -c FILE [KEY=VALUE]",
		Short: "Show or change cluster-wide settings",
		Long: "Without KEY=VALUE, shows the current settings. With it, sets one for all nodes, immediately and permanently.\n" +
			"A node whose config file has a different cluster.size raises an alarm.",
		Example: "  twgd tune -c twgd.yaml\n  twgd tune -c twgd.yaml cluster.size=3",
		Args:    usage(cobra.MaximumNArgs(1)),
	}
	file := configFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var a node.TuneArgs
		if len(args) == 1 {
			var ok bool
			if a.Key, a.Value, ok = strings.Cut(args[0], "="); !ok || a.Key == "" {
				return exit.With(exit.Usage, fmt.Errorf("%q is not KEY=VALUE, such as cluster.size=3", args[0]))
			}
		}
		c, _, err := prog.dial(cmd.Context(), *file)
		if err != nil {
			return err
		}
		body, err := c.Call(cmd.Context(), "tune", a, nil)
		if err != nil {
			return err
		}
		var settings map[string]string
		if err := json.Unmarshal(body, &settings); err != nil {
			return fmt.Errorf("reading the settings: %w", err)
		}
		return show(cmd, settings, func(to io.Writer) error { return writeSettings(to, settings) })
	}
	return cmd
}

func writeSettings(to io.Writer, settings map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if _, err := fmt.Fprintf(to, "%s=%s\n", key, settings[key]); err != nil {
			return err
		}
	}
	return nil
}
