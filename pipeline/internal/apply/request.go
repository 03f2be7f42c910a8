package apply

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// Request describes one pass over a sink.
type Request struct {
	Topic    string // empty for all topics
	From, To string // offsets or times; To is exclusive
	// Spans is nil for all offsets. Those that the sink has lost are added. Like From and To, it is ignored if the
	// damage or the change concerns all rows.
	Spans rebuild.Offsets
	// These are as in change.Edit. With Narrow, Spans selects further tables, whose rows are all rewritten.
	Narrow  bool
	Columns []string
	ByTable bool
	Topics  []string

	Partial       bool   // start even if some rows cannot be rebuilt
	AllowLoss     bool   // discard rows that raw cannot reproduce, if they are in the way
	AllowRejects  bool   // remove rows whose records are now rejected
	FewRejects    bool   // as in rebuild.Job
	RejectsRemedy string // tells the user how to set AllowRejects

	Retyped       []string // columns whose stored type was changed
	Rekeyed       bool     // as in ability.Goal
	RekeyedTopics []string // as in ability.Goal
	KeepPlans     bool     // records keep the queries that applied to them
	InPlace       bool     // replace a table only if necessary
	InNode        bool     // it gives way to commands
	Migrates      bool     // it is that of a migrator
	Fresh         bool     // no earlier apply has begun its edit
	Reaches       bool     // it applies an edit to all rows, so those older than raw are no obstacle if they already follow it
	Masks         bool     // with Reaches, it may mask those rows
	Token         string   // an interrupted pass with the same one is continued

	// These are as in change.Edit.
	Former   map[string]string
	Cleared  []string
	Filled   []string
	Converts bool

	// These are as in change.Options and change.Nodes, and may be zero.
	SpoolDir   string
	Progress   func(step string)
	SyncCounts func(context.Context)
	Reopen     func(context.Context) error
	Log        *slog.Logger
}

func (o Request) withDefaults() Request {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	if o.SyncCounts == nil {
		o.SyncCounts = func(context.Context) {}
	}
	if o.Reopen == nil {
		o.Reopen = func(context.Context) error { return nil }
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// admit refuses a rebuild that is impossible, or that would lose or skip rows without permission.
func (o Request) admit(sink *SinkConfig, found rebuild.Inspection, into *Result) error {
	var problems []string
	var next string
	switch {
	case !found.Supported:
		return fmt.Errorf("a %s sink cannot be rebuilt, because it cannot replace what it has sent", sink.Kind)
	case found.Refusal != "":
		problems, next = []string{found.Refusal}, "resolve the listed problem"
	case len(found.Losses) > 0 && !o.AllowLoss:
		problems, next = slices.Clone(found.Losses), "use --allow-loss to discard these rows"
	case len(found.Obstacles) > 0 && !o.Partial:
		problems, next = found.Obstacles.Texts(), "resolve the listed problems, or use --partial to rebuild everything else"
	default:
		return nil
	}
	for _, text := range problems {
		into.problem("sink %s: %s", sink.Name, text)
	}
	return &change.RequestError{Unsafe: true, Text: "nothing was changed; " + next}
}

// Result describes what was changed. It is also valid after an error.
type Result struct {
	Complete   bool
	Found      []string // damage, and differences from the configuration
	Columns    []change.Column
	Statements []string // that altered tables
	Sinks      []rebuild.Result
	Problems   []string // in addition to those of the sinks

	causes change.Problems // of Problems, and of those of the sinks
	older  bool            // the sink of one pass may still have rows that are older than raw
	left   *change.Left    // its rows that do not follow the configuration; nil if the pass has not counted them
	// followed means that the pass has found no obstacle in the rows older than raw, because of rebuild.Job.OldRowsFollow.
	followed  bool
	finished  []finishedJob
	unreached []change.Finding // about rows older than raw; the pass has stored them, and cannot repair them
	leftOut   change.LeftOut   // the tables that the pass could not inspect
	masked    string           // describes the mask that the pass has applied, if any
	unswapped bool             // the pass has failed while it loaded or swapped in replacements of tables
}

func (r *Result) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.Problems = append(r.Problems, text)
	r.causes = append(r.causes, change.Problem{Text: text})
}

// add includes the result of another pass.
func (r *Result) add(more Result) {
	r.Found = append(r.Found, more.Found...)
	r.Statements = append(r.Statements, more.Statements...)
	r.Sinks = append(r.Sinks, more.Sinks...)
	r.Problems = append(r.Problems, more.Problems...)
	r.causes = append(r.causes, more.causes...)
	r.unreached = append(r.unreached, more.unreached...)
	r.older = r.older || more.older
	r.unswapped = r.unswapped || more.unswapped
}

// outcome describes one pass, and the obstacles that its plan has announced.
func (r *Result) outcome(announced change.Problems) string {
	if len(r.Sinks) == 0 {
		return ""
	}
	var s rebuild.Result
	for _, job := range r.Sinks {
		s.Rows += job.Rows
		s.Repaired += job.Repaired
		s.Rejected += job.Rejected
		s.Removed += job.Removed
		s.Filtered += job.Filtered
		s.Misfits += job.Misfits
	}
	if r.unswapped {
		return plural.Count(s.Rows, "row") + " prepared; a table keeps its old rows until it is replaced"
	}
	text := plural.Count(s.Rows, "row") + " rewritten"
	if s.Repaired > 0 {
		text += fmt.Sprintf(" (%d previously rejected)", s.Repaired)
	}
	if s.Rejected > 0 {
		text += fmt.Sprintf(", %s rejected (%d had a row)", plural.Count(s.Rejected, "record"), s.Removed)
	}
	if s.Filtered > 0 {
		text += ", " + plural.Count(s.Filtered, "record") + " filtered out"
	}
	if s.Misfits > 0 {
		text += ", " + plural.Count(s.Misfits, "value") + " without a matching column"
	}
	if r.masked != "" {
		text += ", " + r.masked
	}
	if len(announced) > 0 {
		text += "; not rewritten: " + announced.String()
	}
	return text
}

func (o Request) operation() permit.Operation {
	if o.InNode {
		return permit.Task
	}
	return permit.Command
}
