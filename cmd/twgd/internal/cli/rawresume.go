package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
)

func (prog *Program) rawResumeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "resume -c FILE --topic T --partition P --skip-to N", Short: "Resume a held partition, and skip the offsets that cannot be read",
		Long: "Records a gap in raw up to offset N, and continues reading there. Records in the gap are lost permanently.\n" +
			"`twgd status` shows which partitions are held and why, and which N to use. An N that skips readable records, or that\n" +
			"the log has not reached, is refused (exit code 5) without --force. The command waits to see if reading continues.",
		Example: "  twgd raw resume -c twgd.yaml --stream orders --topic orders --partition 3 --skip-to N   # N: the offset that `twgd status` names", Args: usage(cobra.NoArgs),
	}
	file, stream := configFlag(cmd), streamFlag(cmd)
	var a pipeline.ResumeRequest
	f := cmd.Flags()
	f.StringVar(&a.Topic, "topic", "", "the topic")
	f.Int32Var(&a.Partition, "partition", -1, "the partition")
	f.Int64Var(&a.SkipTo, "skip-to", -1, "the offset to continue at, as shown by twgd status")
	f.BoolVar(&a.Force, "force", false, "skip records even if they can still be read")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if a.Stream = *stream; a.Topic == "" || a.Partition < 0 || a.SkipTo < 0 {
			return exit.With(exit.Usage, fmt.Errorf("--topic, --partition and --skip-to are required; see `%s --help`", cmd.CommandPath()))
		}
		c, _, err := prog.dial(cmd.Context(), *file)
		if err != nil {
			return err
		}
		body, err := c.Call(cmd.Context(), "resume", a, nil)
		if err != nil {
			return err
		}
		var r pipeline.ResumeResult
		if err := json.Unmarshal(body, &r); err != nil {
			return err
		}
		return show(cmd, r, func(to io.Writer) error {
			gap := "nothing is skipped"
			if !r.Gap.Empty() {
				gap = fmt.Sprintf("the gap %v is recorded", r.Gap)
			}
			_, err := fmt.Fprintf(to, "%s continues at %d; %s\n%s\n", r.Partition, r.Gap.To, gap, afterResume(&r))
			return err
		})
	}
	return cmd
}

// afterResume describes the partition's state after the command.
func afterResume(r *pipeline.ResumeResult) string {
	switch r.State {
	case "held":
		return "the partition is held again: " + r.Held
	case "reading":
		return "reading resumed"
	}
	return "partition state unknown; check `twgd status`"
}
