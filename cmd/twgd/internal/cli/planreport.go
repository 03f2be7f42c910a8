package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// planReport is the result of `plan` and `apply`.
type planReport struct {
	Streams      []*change.Plan `json:"streams"`
	Reload       []string       `json:"reload,omitempty"`        // nodes whose files are not in effect
	NodeProblems []string       `json:"node_problems,omitempty"` // they prevent an apply from here
	Unreachable  []string       `json:"unreachable,omitempty"`   // nodes that an apply would go on without
	Unfinished   []string       `json:"unfinished,omitempty"`    // streams with a confirmed apply that has not ended
	Pending      int            `json:"pending"`                 // steps; the reload is one
	Blocked      int            `json:"blocked"`                 // of those
	Applied      bool           `json:"applied,omitempty"`
	Stored       bool           `json:"stored,omitempty"` // for the nodes to apply
	Notes        []string       `json:"notes,omitempty"`

	lossy, optional int
	remote          bool // some nodes are reached only through raw

}

func (r *planReport) count() {
	r.Pending, r.Blocked, r.lossy, r.optional = min(len(r.Reload), 1), 0, 0, 0
	for _, p := range r.Streams {
		for _, s := range p.Steps {
			r.Blocked += min(len(s.Blocked), 1)
			r.lossy += min(len(s.Loss), 1)
			if s.Optional {
				r.optional++
			} else {
				r.Pending++
			}
		}
	}
}

// hasDamage reports whether a table is known to be damaged.
func (r *planReport) hasDamage() bool {
	return slices.ContainsFunc(r.Streams, func(p *change.Plan) bool { return slices.ContainsFunc(p.Findings, isDamage) })
}

// unplanned returns the findings that no step repairs. The others are among the reasons of their steps.
func unplanned(p *change.Plan) []change.Report {
	return slices.DeleteFunc(slices.Clone(p.Findings), func(f change.Report) bool { return f.Repairable })
}

// add replaces the steps that have not run with those of a later plan.
func (r *planReport) add(later *planReport) {
	for _, p := range later.Streams {
		if i := slices.IndexFunc(r.Streams, func(earlier *change.Plan) bool { return earlier.Stream == p.Stream }); i >= 0 {
			p.Steps = append(slices.DeleteFunc(r.Streams[i].Steps, func(s change.Step) bool { return s.Phase != change.BeforeReload }), p.Steps...)
		}
	}
	*r = *later
	r.count()
}

// write shows the plan. command applies it, and is empty if the plan is already being applied.
func (r *planReport) write(to io.Writer, command string, showValues bool) error {
	var text strings.Builder
	lines := func(prefix string, all ...string) {
		for _, line := range all {
			if line != "" {
				text.WriteString(prefix + termtext.Line(line) + "\n")
			}
		}
	}
	if len(r.Reload) > 0 {
		lines("", "nodes", "  ~ reload "+strings.Join(r.Reload, ", "))
	}
	for _, p := range r.Streams {
		if len(p.Steps)+len(p.Notes)+len(p.Findings) > 0 {
			lines("stream ", p.Stream)
		}
		for _, s := range p.Steps {
			lines("  "+stepSign(s)+" "+stepSubject(s), s.Text)
			lines("      ", s.Reasons...)
			lines("      ", s.Effects...)
			if showValues {
				lines("      for example, ", s.Examples...)
			}
			lines("      not tried: ", s.Untried)
			lines("      not rewritten: ", s.Stays...)
			lines("      loss: ", s.Loss...)
			lines("      refused: ", s.Blocked)
		}
		lines("  ", findingLines(unplanned(p))...)
		lines("  note: ", p.Notes...)
		if p.Preliminary() {
			lines("  ", "The sinks are planned after that.")
		}
	}
	lines("not answering: ", strings.Join(r.Unreachable, ", "))
	lines("a confirmed apply has not ended (see `twgd status`): ", strings.Join(r.Unfinished, ", "))
	lines("before an apply: ", r.NodeProblems...)
	if r.remote {
		lines("not checked: ", "the secrets and the list of streams on other machines; after editing those, run `twgd reload --all` on a node")
	}
	var next, ifAccepted string
	if command != "" {
		next = " Run `" + command + "`."
		ifAccepted = " If you accept that, run `" + command + "`."
	}
	steps := plural.Count(r.Pending, "step")
	if r.optional > 0 {
		steps += " and " + plural.Count(r.optional, "optional one")
	}
	switch {
	case r.Blocked > 0:
		lines("", fmt.Sprintf("%s, of which %d cannot run.", steps, r.Blocked))
	case r.lossy > 0:
		lines("", fmt.Sprintf("%s, of which %d will lose data.%s", steps, r.lossy, ifAccepted))
	case r.has(func(s change.Step) bool { return s.Untried != "" }):
		lines("", steps+". An edit could not be tried, so its effect is unknown."+ifAccepted)
	case r.has(func(s change.Step) bool {
		return s.Rows != nil && (s.Rows.After < s.Rows.Before || s.Rows.Rejected > 0)
	}):
		lines("", steps+". Some rows will be removed; their records stay in raw."+ifAccepted)
	case r.Pending > 0 && r.has(func(s change.Step) bool { return s.Warned }):
		lines("", steps+". Rows may be wrong or missing afterwards, as the warnings above explain."+ifAccepted)
	case r.Pending > 0:
		lines("", steps+". No data will be lost."+next)
	case r.hasDamage():
		lines("", "No step is pending, but a table is damaged in a way that raw cannot repair.")
	case len(r.NodeProblems)+len(r.Unreachable)+len(r.Unfinished) > 0:
		lines("", "The configuration may not be in effect on all nodes.")
	case r.has(func(s change.Step) bool { return s.Kind == change.Keep }):
		lines("", "Nothing is pending. Nodes follow these edits when they load the files."+next)
	case r.optional > 0:
		lines("", "Nothing is pending; each apply tries the steps marked ? again.")
	default:
		lines("", "Nothing to do. The rows were not read; `twgd audit --values` compares them with raw.")
	}
	lines("", r.left(func(change.Step) bool { return true })...)
	_, err := io.WriteString(to, text.String())
	return err
}

// left counts the rows that the chosen steps leave as they are. These lines end the output, so that nobody takes an edit
// for complete.
func (r *planReport) left(chosen func(change.Step) bool) (lines []string) {
	for _, p := range r.Streams {
		for _, s := range p.Steps {
			if s.Left != "" && chosen(s) {
				lines = append(lines, p.Stream+": "+stepSubject(s)+s.Left)
			}
		}
	}
	return lines
}

// has reports whether a step of any stream matches.
func (r *planReport) has(matches func(change.Step) bool) bool {
	return slices.ContainsFunc(r.Streams, func(p *change.Plan) bool { return slices.ContainsFunc(p.Steps, matches) })
}

func stepSign(s change.Step) string {
	switch {
	case s.Optional && s.Kind != change.Keep:
		return "?"
	case s.Kind == change.Rewrite && !s.Edit.Pending():
		return "!"
	}
	return cmp.Or(map[string]string{change.Fill: "+", change.Keep: "=", change.Inspect: "!"}[s.Kind], "~")
}

func stepSubject(s change.Step) string {
	if s.Sink == "" {
		return ""
	}
	return "sink " + s.Sink + ": "
}

func (r *planReport) writeOutcomes(to io.Writer) error {
	var text strings.Builder
	for _, p := range r.Streams {
		for _, s := range p.Steps {
			if s.Outcome != "" {
				text.WriteString(p.Stream + ": " + stepSubject(s) + termtext.Line(s.Outcome) + "\n")
			}
		}
	}
	for _, note := range r.Notes {
		text.WriteString("note: " + termtext.Line(note) + "\n")
	}
	if r.Stored {
		text.WriteString("Stored for the nodes to apply. `twgd status` shows the progress, and `twgd plan --check` exits with 0 at the end.\n")
	}
	if r.Applied && r.Pending+r.optional+len(r.Unfinished) > 0 {
		text.WriteString("Applied.\n")
	}
	for _, line := range r.left(func(s change.Step) bool { return s.Outcome != "" || r.Stored }) {
		text.WriteString(termtext.Line(line) + "\n")
	}
	_, err := io.WriteString(to, text.String())
	return err
}
