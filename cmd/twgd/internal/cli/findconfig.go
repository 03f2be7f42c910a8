package cli

import (
	"errors"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
)

// findConfig returns the first default place that exists, or "". One that cannot be read is not skipped, since the
// command would then act on another configuration.
func findConfig() string {
	for _, path := range []string{"twgd.yaml", "/etc/twgd/conf.d"} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}

// defaultConfig sets -c if it was omitted. `twgd test` does that itself, because its files may name a configuration.
func defaultConfig(cmd *cobra.Command) error {
	flag := cmd.Flags().Lookup("config")
	if flag == nil || flag.Changed || cmd.Name() == "test" {
		return nil
	}
	return flag.Value.Set(findConfig())
}
