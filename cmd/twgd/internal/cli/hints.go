package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

// hintWriter applies nodeconfig.CompleteHints to each write.
type hintWriter struct {
	to   io.Writer
	path string
}

// withHints returns a writer that completes suggested commands with the configuration of cmd.
func withHints(cmd *cobra.Command, to io.Writer) io.Writer {
	path, _ := cmd.Flags().GetString("config") // some commands have none
	return hintWriter{to, path}
}

func (w hintWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, nodeconfig.CompleteHints(string(p), w.path)); err != nil {
		return 0, err
	}
	return len(p), nil
}
