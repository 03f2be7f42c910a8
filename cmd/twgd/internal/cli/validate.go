package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/rehearsal"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

func (prog *Program) validateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "validate -c FILE [--connect | --rehearse]", Short: "Check a configuration and, with --connect, its connections",
		Long: "Lists all mistakes with their positions, and type-checks the queries and rules of tables. It exits with code 6 if a\n" +
			"query names columns that are not known yet. Without --connect it reads only local files.\n\n" +
			"--rehearse also takes a scratch table beside each Parquet, files, Postgres, Iceberg and Delta sink through its life:\n" +
			"create, append, add a column, update a key, compact, expire, change a type, erase, audit and drop. It changes no existing table,\n" +
			"consumer group or slot, and cleans up after a failure or Ctrl-C too.",
		Example: "  twgd validate -c twgd.yaml --connect\n  twgd validate -c twgd.yaml --rehearse",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	connect := cmd.Flags().Bool("connect", false, "test brokers, databases, registries and storage permissions; creates missing directories and the table _twg_coverage")
	rehearse := cmd.Flags().Bool("rehearse", false, "create, change, erase and drop a scratch table beside each sink; implies --connect")
	previous := cmd.Flags().String("previous", "", "the configuration that is running; fail if a reload would refuse the change from it")
	allowUnchecked := cmd.Flags().Bool("allow-unchecked", false, "exit with code 0 instead of 6 if a query names columns that are not known yet, or the previous configuration cannot be loaded")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		*connect = *connect || *rehearse
		cfg, err := prog.loadConfig(*file)
		if problems := (config.Problems)(nil); errors.As(err, &problems) {
			return invalid(cmd, err, problems)
		}
		if err != nil {
			return err
		}
		out := validation{Problems: config.Problems{}, Notes: []string{}, Connections: []connection{}}
		if err := prog.checkChange(*previous, cfg, *allowUnchecked, &out); err != nil {
			if asJSON(cmd) {
				out.Problems = changeProblems(*file, err)
				return errors.Join(err, show(cmd, out, nil))
			}
			return err
		}
		var mistakes config.Problems
		if out.Tables, mistakes = checkTables(cmd.Context(), cfg, *connect); len(mistakes) > 0 {
			return invalid(cmd, mistakes, mistakes)
		}
		out.Notes = append(append(out.Notes, cfg.FoldedComments()...), cfg.Node.Notes()...)
		if warning := cfg.Demand().Fit(int64(cfg.Node.MemoryLimit)).Warning(); warning != "" {
			out.Notes = append(out.Notes, warning)
		}
		for i := range cfg.Streams {
			out.Guarantees = append(out.Guarantees, guaranteeOf(&cfg.Streams[i]))
			out.Notes = append(out.Notes, cfg.Streams[i].Notes(cfg.Cluster.Size > 0)...)
			out.Notes = append(out.Notes, keyNotes(&cfg.Streams[i], out.Tables)...)
		}
		notes, unusable := checkDecoding(cmd.Context(), cfg, *connect)
		out.Notes = append(append(out.Notes, cfg.Warnings()...), notes...)
		out.Notes = append(out.Notes, cfg.VersionNotes()...)
		out.Connections = append(out.Connections, unusable...)
		if *connect {
			out.Connections = append(out.Connections, tryAll(cmd.Context(), cfg)...)
			out.Notes = append(out.Notes, sourceCaveats(cmd.Context(), cfg, out.Connections)...)
			out.Notes = append(out.Notes, pendingNotes(cmd.Context(), cfg, out.Connections)...)
			out.Notes = append(out.Notes, sinkCaveats(cmd.Context(), cfg)...)
			out.Notes = append(out.Notes, poolNotes(cmd.Context(), cfg, out.Connections)...)
		}
		refused := checkStoredFormat(cmd.Context(), cfg, *connect)
		out.Connections = append(out.Connections, refused...)
		if *connect && !*rehearse {
			out.Notes = append(out.Notes, rehearsalNotes(cfg)...)
		}
		if !asJSON(cmd) { // before the rehearsal, which prints its steps as they end
			if err := show(cmd, nil, out.text); err != nil {
				return err
			}
		}
		var unfinished error
		if *rehearse {
			out.Rehearsals, unfinished = prog.rehearse(cmd, *file)
		}
		failure := cmp.Or(unfinished, out.failure(*file, len(refused) > 0, *connect))
		err = show(cmd, out, func(to io.Writer) error {
			if failure != nil || len(out.unchecked()) > 0 { // the error that follows is the verdict
				return nil
			}
			_, err := fmt.Fprintln(to, out.verdict(*file))
			return err
		})
		if err != nil || failure != nil {
			return exit.With(exit.Failed, cmp.Or(err, failure))
		}
		if streams := out.unchecked(); len(streams) > 0 && !*allowUnchecked {
			return exit.With(exit.Incomplete, fmt.Errorf("%s is well formed, but not all queries of %s were type-checked", *file, strings.Join(streams, ", ")))
		}
		return nil
	}
	return cmd
}

// failure returns why a well-formed configuration does not pass, or nil.
func (v *validation) failure(file string, dataRefused, connected bool) error {
	unusable := slices.IndexFunc(v.Tables, func(t checkedTable) bool { return t.unusable })
	switch n := v.failed(); {
	case dataRefused:
		return fmt.Errorf("%s is well formed, but a node would refuse the stored data", file)
	case n > 0 && !connected:
		return fmt.Errorf("%s names a schema file that cannot be used", file)
	case n > 0:
		return fmt.Errorf("%s is well formed, but %d of %d connections failed", file, n, len(v.Connections))
	case unusable >= 0:
		return fmt.Errorf("%s is well formed, but table %s needs a function that cannot be loaded", file, v.Tables[unusable].Table)
	case len(v.failedRehearsals()) > 0:
		return fmt.Errorf("%s is well formed, but the rehearsal failed for %s", file, strings.Join(v.failedRehearsals(), ", "))
	}
	return nil
}

// checkChange refuses what a reload from the configuration at previous would. If that cannot be loaded, allowUnchecked
// turns the failure into a note, so that a broken configuration can be replaced.
func (prog *Program) checkChange(previous string, cfg *nodeconfig.Config, allowUnchecked bool, out *validation) error {
	if previous == "" {
		return nil
	}
	if _, err := os.Stat(previous); err != nil {
		return exit.With(exit.Usage, fmt.Errorf("--previous: %w", err))
	}
	format := prog.Format
	format.Unused = func(string) bool { return true } // its secrets may be gone
	from, err := nodeconfig.Load(format, previous, nodeconfig.Peer{})
	if err != nil {
		note := "the change was not checked, because the previous configuration cannot be loaded: " + inOneLine(err)
		if !allowUnchecked {
			return exit.With(exit.Incomplete, fmt.Errorf("%s; add --allow-unchecked to check only the new one", note))
		}
		out.Notes = append(out.Notes, note)
		return nil
	}
	return exit.With(exit.Usage, node.CheckChange(from, cfg))
}

// changeProblems converts an error of checkChange, whose lines may begin with the path of an option.
func changeProblems(file string, err error) (problems config.Problems) {
	for line := range strings.SplitSeq(err.Error(), "\n") {
		p := config.Problem{File: file, Line: 1, Column: 1, Text: line}
		if strings.HasPrefix(line, "streams[") {
			p.Path, p.Text, _ = strings.Cut(line, ": ")
		} else if len(problems) > 0 {
			problems[len(problems)-1].Text += "; " + line
			continue
		}
		problems = append(problems, p)
	}
	return problems
}

// invalid reports the mistakes: as one JSON document with -o json, or else as lines.
func invalid(cmd *cobra.Command, err error, problems config.Problems) error {
	if !asJSON(cmd) {
		return err
	}
	if err := show(cmd, validation{Problems: problems, Notes: []string{}, Connections: []connection{}}, nil); err != nil {
		return err
	}
	return exit.With(exit.Usage, fmt.Errorf("%d configuration errors", len(problems)))
}

// validation is the result of `validate`.
type validation struct {
	Problems    config.Problems    `json:"problems"`
	Notes       []string           `json:"notes"` // advice on a valid configuration
	Connections []connection       `json:"connections"`
	Guarantees  []guarantee        `json:"guarantees,omitempty"`
	Tables      []checkedTable     `json:"tables,omitempty"`
	Rehearsals  []rehearsal.Report `json:"rehearsals,omitempty"`
}

// guarantee says how often the records of a stream's source reach raw.
type guarantee struct {
	Stream   string `json:"stream"`
	Source   string `json:"source"`
	Delivery string `json:"delivery"`
}

func guaranteeOf(s *pipeline.Config) guarantee {
	return guarantee{s.Name, s.Source.Kind, s.Guarantee()}
}

// connection is a connection that was tried.
type connection struct {
	Stream string `json:"stream"` // empty for the cluster's backups
	What   string `json:"what"`   // source, raw, quarantine, registry NAME, schema, sink NAME; backup; data
	Error  string `json:"error"`
	// Steps are the changes that the source needs, if they are the cause of Error.
	Steps []string `json:"steps,omitempty"`
	// Versioned says whether a store keeps old versions of objects.
	Versioned *bool `json:"versioned,omitempty"`
	// Unsampled says whether a sink with a table got no records to compare with it.
	Unsampled *bool `json:"unsampled,omitempty"`
	// NotChecked says what a connection without an error does not prove.
	NotChecked []string `json:"not_checked,omitempty"`
	// Warnings say what works now, and may not later.
	Warnings []string `json:"warnings,omitempty"`
	// Notes are facts that a user may need, such as the location of a table.
	Notes []string `json:"notes,omitempty"`
	// Columns of a sink with rows: typed.
	Columns []plannedColumn `json:"columns,omitempty"`
}

// plannedColumn is where a field of decoded values goes.
type plannedColumn struct {
	Topic  string `json:"topic"`
	Field  string `json:"field"`
	Type   string `json:"type"`
	Column string `json:"column"` // empty if the field is left out
	New    bool   `json:"new"`
}

func (c plannedColumn) place() string {
	switch {
	case c.Column == "":
		return "not stored: the table has no column for it"
	case c.New:
		return c.Column + ", which will be added"
	}
	return c.Column
}

// whose returns the stream that needs the connection, or the cluster.
func (c connection) whose() string { return cmp.Or(c.Stream, "cluster") }

func (v *validation) failed() (n int) {
	for _, c := range v.Connections {
		if c.Error != "" {
			n++
		}
	}
	return n
}

func (v *validation) text(to io.Writer) error {
	for _, c := range v.Connections {
		state := "ok"
		if c.Error != "" {
			state = termtext.Line(c.Error)
		} else if len(c.NotChecked) > 0 {
			state = "ok, but not fully checked"
		}
		fmt.Fprintf(to, "%s: %s: %s\n", c.whose(), c.What, state)
		for _, step := range c.Steps {
			fmt.Fprintln(to, " ", termtext.Line(step))
		}
		if c.Versioned != nil && *c.Versioned {
			fmt.Fprintln(to, "  warning:", versionedAdvice)
		}
		for _, warning := range c.Warnings {
			fmt.Fprintln(to, "  warning:", termtext.Line(warning))
		}
		for _, note := range c.Notes {
			fmt.Fprintln(to, " ", termtext.Line(note))
		}
		for _, what := range c.NotChecked {
			fmt.Fprintln(to, "  not checked:", termtext.Line(what))
		}
		w := tabwriter.NewWriter(to, 2, 0, 2, ' ', 0)
		for _, k := range c.Columns {
			fmt.Fprintf(w, "  %s\t%s %s\t→ %s\n", k.Topic, termtext.Quote(k.Field), typeText(k.Type), termtext.Line(k.place()))
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	writeCheckedTables(to, v.Tables)
	for _, g := range v.Guarantees {
		fmt.Fprintf(to, "%s: source %s: %s\n", g.Stream, g.Source, g.Delivery)
	}
	for _, n := range v.Notes {
		fmt.Fprintln(to, n)
	}
	return nil
}

// verdict is the last line about a configuration that has passed.
func (v *validation) verdict(file string) string {
	var partly, rehearsed int
	for _, c := range v.Connections {
		if len(c.NotChecked) > 0 {
			partly++
		}
	}
	for _, r := range v.Rehearsals {
		if len(r.Steps) > 0 {
			rehearsed++
		}
	}
	verdict := file + " is a valid configuration"
	if partly > 0 {
		verdict += ", but " + plural.Phrase(int64(partly), "connection was", "connections were") + " not fully checked"
	}
	if len(v.Rehearsals) > 0 {
		verdict += fmt.Sprintf("; the rehearsal passed for %d of %s", rehearsed, plural.Count(len(v.Rehearsals), "sink"))
	}
	return verdict
}

// connectPatience limits the time for all connections.
const connectPatience = 30 * time.Second

// tryAll tries all connections of a configuration concurrently.
func tryAll(ctx context.Context, cfg *nodeconfig.Config) []connection {
	ctx, cancel := context.WithTimeout(ctx, connectPatience)
	defer cancel()
	var out []connection
	var tries []func(context.Context) ([]pipeline.TopicPlace, error)
	probes := map[int]pipeline.Probe{} // by index in out
	add := func(stream, what string, f func(context.Context) ([]pipeline.TopicPlace, error)) {
		out, tries = append(out, connection{Stream: stream, What: what}), append(tries, f)
	}
	if t := cfg.Node.HTTPTLS; t.CertFile != "" {
		add("node", "http_tls", func(context.Context) ([]pipeline.TopicPlace, error) {
			return nil, t.Files().CheckServer()
		})
	}
	if c := &cfg.Cluster; c.Size > 0 && c.Backup.To != "" {
		add("", "backup", func(ctx context.Context) ([]pipeline.TopicPlace, error) { return nil, node.ProbeBackups(ctx, c) })
	}
	for i := range cfg.Streams {
		for _, p := range cfg.Streams[i].Probes() {
			add(cfg.Streams[i].Name, p.What, p.Try)
			out[len(out)-1].Versioned, out[len(out)-1].Unsampled = p.Versioned, p.Unsampled
			probes[len(out)-1] = p
		}
	}
	var trying sync.WaitGroup
	for i, f := range tries {
		trying.Go(func() {
			places, err := f(ctx)
			if err == nil && probes[i].NotChecked != nil {
				out[i].NotChecked = *probes[i].NotChecked
			}
			if probes[i].Warnings != nil {
				out[i].Warnings = *probes[i].Warnings
			}
			if probes[i].Notes != nil {
				out[i].Notes = *probes[i].Notes
			}
			err = out[i].acceptOwnListener(ctx, cfg.Node.DataDir, err)
			if setup, ok := errors.AsType[*sources.SetupError](err); ok {
				out[i].Error, out[i].Steps = "the server is not set up for this source", setup.Steps
			} else if err != nil {
				out[i].Error = inOneLine(err)
			} else if unsampled := out[i].Unsampled; unsampled != nil && *unsampled {
				out[i].NotChecked = append(out[i].NotChecked, "whether records fit; no records were compared with the table, only the columns that are already known")
			}
			for _, p := range places {
				out[i].Columns = append(out[i].Columns, plannedColumn{p.Topic, p.Field.Name, typeName(p.Field.Type), p.Column, p.New})
			}
		})
	}
	trying.Wait()
	return out
}

// inOneLine formats an error without repeating its cause: a sink's reason already includes the
// driver's text.
func inOneLine(err error) string {
	var fault *sinks.Error
	if errors.As(err, &fault) && fault.Reason != "" {
		advises := errors.Is(fault, remedy.ErrApply) || errors.Is(fault, remedy.ErrNewTable)
		if fault.Kind == sinks.Blocked && (fault.Err == nil || advises) { // the sink's own text, which may end in statements to run
			return termtext.Line(fault.Reason)
		}
		err = errors.New(fault.Reason)
	}
	return objstore.Describe(err)
}
