package cli

import (
	"time"

	"github.com/spf13/cobra"
)

// watchable adds the flag --watch, which repeats a command.
func watchable(cmd *cobra.Command) *cobra.Command {
	watch := cmd.Flags().Bool("watch", false, "repeat every second until interrupted (deprecated: use twgd top)")
	once := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for {
			err := once(cmd, args)
			if *watch && cmd.Context().Err() != nil {
				return nil
			}
			if err != nil || !*watch {
				return err
			}
			select {
			case <-cmd.Context().Done():
				return nil
			case <-time.After(time.Second):
			}
		}
	}
	return cmd
}
