package cli

import (
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"
)

func (prog *Program) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print version and build information", Example: "  twgd version -o json", Args: usage(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := map[string]any{"version": prog.Version, "commit": prog.Commit, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
				"sources": prog.kinds("source"),
				"sinks":   prog.kinds("sink")}
			return show(cmd, v, func(to io.Writer) error {
				_, err := fmt.Fprintf(to, "twgd %s (%s), %s %s/%s\nsources: %v\nsinks:   %v\n", prog.Version, prog.Commit, v["go"], v["os"], v["arch"], v["sources"], v["sinks"])
				return err
			})
		},
	}
}

// kinds lists the sources or the sinks that a stream can have.
func (prog *Program) kinds(what string) (names []string) {
	for _, k := range prog.Format.Kinds[what] {
		names = append(names, k.Name)
	}
	return names
}
