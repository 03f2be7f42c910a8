package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// waitTarget is what `twgd wait` waits for, and its result.
type waitTarget struct {
	Stream   string    `json:"stream"`
	Sink     string    `json:"sink"`
	Topic    string    `json:"topic,omitempty"`
	Wanted   time.Time `json:"through"`
	Complete bool      `json:"complete"`
	pipeline.WaitResult

	deadline   time.Time
	maxRejects int64 // negative for any number
}

func (t *waitTarget) String() string {
	if t.Topic != "" {
		return fmt.Sprintf("topic %s of %s/%s", t.Topic, t.Stream, t.Sink)
	}
	return t.Stream + "/" + t.Sink
}

func (prog *Program) waitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "wait -c FILE STREAM/SINK --through TIME", Short: "Wait until a sink has every record that the source had at a time",
		Long: "Exits with 0 once the sink's tables are complete through TIME, with 3 at the timeout or above --max-rejects, and with 2\n" +
			"if the source or the sink has no such time. A date means the start of that day in UTC, so today's date waits\n" +
			"for all of yesterday. " +
			"TIME is when records arrived in the source, and not a timestamp that they contain.\n" +
			"The command compares offsets, and then looks for missing files and emptied tables. A damaged table is never complete.\n" +
			"Only an audit finds single rows that were deleted or changed.",
		Example: "  twgd wait -c twgd.yaml orders/lake --through 2027-01-01\n  twgd wait orders/lake --url http://twgd-0:7480 --through 2027-01-01T06:00:00+01:00 --timeout 2h",
		Args:    usage(cobra.ExactArgs(1)),
	}
	file, f := configFlag(cmd), cmd.Flags()
	through := f.String("through", "", "a date, a `time` such as 2027-01-01T06:00:00Z, or now")
	topic := f.String("topic", "", "wait for this topic only")
	timeout := f.String("timeout", "30m", "give up after this `duration`; 0s checks once")
	maxRejects := f.Int64("max-rejects", -1, "fail if the sink has rejected more than this `number` of records that it still lacks; -1 allows any")
	address := f.String("url", "", "ask the HTTP port of a node on another machine, with the password in $"+admin.PasswordVariable)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		target, err := newWaitTarget(args[0], *topic, *through, *timeout)
		if err != nil {
			return exit.With(exit.Usage, fmt.Errorf("%w; see `%s --help`", err, cmd.CommandPath()))
		}
		target.maxRejects = *maxRejects
		report := waitProgress(withHints(cmd, cmd.ErrOrStderr()), target)
		if f.Changed("url") {
			target.WaitResult, err = awaitRemote(cmd.Context(), *address, target, report)
		} else {
			target.WaitResult, err = prog.awaitTables(cmd, *file, target, report)
		}
		if err != nil {
			return err
		}
		return showWaitResult(cmd, target)
	}
	return cmd
}

func newWaitTarget(name, topic, through, timeout string) (*waitTarget, error) {
	stream, sink, ok := strings.Cut(name, "/")
	if !ok {
		return nil, errors.New("STREAM/SINK is required")
	}
	wanted, err := parseThrough(through, time.Now())
	if err != nil {
		return nil, err
	}
	patience, err := config.ParseDuration(timeout)
	if err != nil || patience < 0 {
		return nil, fmt.Errorf("--timeout %q: expected a duration such as 30m", timeout)
	}
	return &waitTarget{Stream: stream, Sink: sink, Topic: topic, Wanted: wanted, deadline: time.Now().Add(time.Duration(patience))}, nil
}

// parseThrough returns a whole second, because tables store no fractions.
func parseThrough(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, errors.New("--through is required")
	}
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		t, err = time.Parse(time.RFC3339, strings.Replace(text, " ", "T", 1))
	}
	if text == "now" {
		t, err = now, nil
	}
	if err != nil || t.Unix() <= 0 {
		return time.Time{}, fmt.Errorf("--through %q: expected a date such as 2027-01-01, a time with its zone such as 2027-01-01T06:00:00Z, or now", text)
	}
	return t.Add(time.Second - 1).Truncate(time.Second).UTC(), nil
}

// describe says how far the tables are. Before the wanted time has come, the command does not read them.
func (t *waitTarget) describe(c pipeline.Completeness) string {
	if c.Through.IsZero() && time.Now().Before(t.Wanted) {
		return termtext.Line(c.HeldBy)
	}
	return "it is " + describeCompleteness(c)
}

// waitProgress returns a function that prints what holds the time back. It prints the first reason at once, and later
// ones only after a pause, because their numbers keep changing.
func waitProgress(to io.Writer, target *waitTarget) func(pipeline.Completeness) {
	const pause = 15 * time.Second
	var last string
	var printed time.Time
	return func(c pipeline.Completeness) {
		if text := target.describe(c); text != last && c.HeldBy != "" && time.Since(printed) >= pause {
			fmt.Fprintf(to, "waiting until %v is complete through %s; %s\n", target, target.Wanted.Format(time.RFC3339), text)
			last, printed = text, time.Now()
		}
	}
}

func showWaitResult(cmd *cobra.Command, t *waitTarget) error {
	if t.Unsupported {
		return exit.With(exit.Usage, fmt.Errorf("the time through which %v is complete is %s; it needs a Kafka, Postgres or HTTP source, a raw store, "+
			"and an Iceberg, Delta, Postgres, Parquet or files sink", t, termtext.Line(t.HeldBy)))
	}
	t.Complete = !t.Through.Before(t.Wanted)
	if t.Complete {
		t.HeldBy = ""
	}
	err := show(cmd, t, func(to io.Writer) error {
		if !t.Complete {
			return nil
		}
		_, err := fmt.Fprintf(to, "%v is %s\n", t, strings.Join(append([]string{describeCompleteness(t.Completeness)}, t.caveats()...), "\n  "))
		return err
	})
	if failure := t.failure(); err == nil && failure != "" {
		return exit.With(exit.Audit, errors.New(nodeconfig.CompleteHints(failure, cmd.Flag("config").Value.String())))
	}
	return err
}

// caveats returns the lines about what complete tables lack nevertheless.
func (t *waitTarget) caveats() (lines []string) {
	if t.Rejected != nil && *t.Rejected > 0 {
		lines = append(lines, "warning: "+t.describeRejects())
	}
	for _, f := range t.Findings {
		lines = append(lines, "warning: "+termtext.Line(f.String()))
	}
	for _, text := range t.NotChecked {
		lines = append(lines, "not checked: "+termtext.Line(text))
	}
	return lines
}

func (t *waitTarget) describeRejects() string {
	return fmt.Sprintf("it lacks %s; `twgd quarantine causes -c FILE --stream %s` shows why", plural.Count(*t.Rejected, "rejected record"), termtext.ShellWord(t.Stream))
}

// failure says why the command fails, or returns "".
func (t *waitTarget) failure() string {
	switch {
	case !t.Complete:
		return fmt.Sprintf("timed out waiting until %v is complete through %s; %s", t, t.Wanted.Format(time.RFC3339), t.describe(t.Completeness))
	case t.maxRejects < 0:
	case t.Rejected == nil:
		return "--max-rejects: the rejected records could not be counted"
	case *t.Rejected > t.maxRejects:
		return fmt.Sprintf("--max-rejects %d: %s", t.maxRejects, t.describeRejects())
	}
	return ""
}

// awaitTables reads the source, raw and the tables itself.
func (prog *Program) awaitTables(cmd *cobra.Command, file string, t *waitTarget, report func(pipeline.Completeness)) (_ pipeline.WaitResult, err error) {
	_, s, err := prog.openRawOfSink(cmd, file, t.Stream, t.Sink)
	if err != nil {
		return pipeline.WaitResult{}, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return s.Await(cmd.Context(), pipeline.WaitRequest{Sink: s.Config.SinkID(t.Sink), Topic: t.Topic, Through: t.Wanted, Deadline: t.deadline}, report)
}
