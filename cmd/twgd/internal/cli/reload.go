package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/internal/termtext"
)

func (prog *Program) reloadCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "reload -c FILE", Short: "Reload the running node's configuration (same as SIGHUP)",
		Long: "Applies configuration changes and restarts stopped streams. Other streams run without interruption.\n\n" +
			"Exit codes: 0 applied, 1 a stream did not start, 2 invalid configuration (nothing applied),\n5 some keys require a node restart.",
		Example: "  twgd reload -c twgd.yaml",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, _, err := prog.dial(*file)
		if err != nil {
			return err
		}
		p := newProgress(cmd)
		p.tell("waiting for streams to restart")
		body, err := c.Call(cmd.Context(), "reload", nil, nil)
		p.done()
		if err != nil {
			return err
		}
		var out node.ReloadResult
		if err := json.Unmarshal(body, &out); err != nil {
			return fmt.Errorf("reading the node's response: %w", err)
		}
		if err := show(cmd, out, func(to io.Writer) error { return writeReload(to, &out) }); err != nil {
			return err
		}
		return out.Err()
	}
	return cmd
}

func writeReload(to io.Writer, r *node.ReloadResult) error {
	for _, a := range r.Changes {
		fmt.Fprintln(to, a)
	}
	if len(r.Changes) == 0 {
		fmt.Fprintln(to, "configuration unchanged")
	}
	for _, name := range r.Restarted {
		fmt.Fprintf(to, "stream %s: restarted\n", name)
	}
	for _, f := range r.Failed {
		fmt.Fprintf(to, "stream %s: %s\n", f.Stream, termtext.Line(f.Error))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(to, "warning:", termtext.Line(w))
	}
	return nil
}
