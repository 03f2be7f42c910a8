package verdicts

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// Extent is how much an audit has checked. Only an audit of at least that extent withdraws its failure.
type Extent struct {
	Depth change.Depth
	Reach change.Reach
}

func (e Extent) includes(other Extent) bool { return e.Depth >= other.Depth && e.Reach >= other.Reach }

// commandInput is the form of Verdict.Input after `twgd audit`. It equals no digest of raw.
const commandInput = "command %d %d"

func (e Extent) input() string { return fmt.Sprintf(commandInput, e.Depth, e.Reach) }

// Command returns the extent of the `twgd audit` that has given a verdict, or whose failure it continues.
// ok is false if only nodes have audited.
func (v Verdict) Command() (e Extent, ok bool) {
	_, err := fmt.Sscanf(v.Input, commandInput, &e.Depth, &e.Reach)
	return e, err == nil
}

// Result is what `twgd audit` has checked of one sink or of Raw.
type Result struct {
	Sink   string
	Extent Extent
	Whole  bool   // it has left out no offsets
	Nodes  Extent // what it takes to withdraw the failure of a background audit
	Entry  *int64 // as in Verdict
	// Explained counts the faults for which the log has a finding, or which have a marker. They end with those.
	Explained int
}

// Record stores the verdicts of a `twgd audit` that began at a time. It needs no lease, and no running node.
func Record(ctx context.Context, b objstore.Bucket, stream string, r *audit.Report, began time.Time, results []Result) error {
	st, err := read[State](ctx, b, stateKey(stream))
	if err != nil {
		return err
	}
	if st.Sinks == nil {
		st.Sinks = map[string]Verdict{}
	}
	for _, result := range results {
		st.Sinks[result.Sink] = st.Sinks[result.Sink].afterCommand(r, began, result)
	}
	st.Version = version
	return write(ctx, b, stateKey(stream), &st)
}

// afterCommand returns the verdict after a `twgd audit`. A pass does not replace the result of a wider or a later audit.
func (v Verdict) afterCommand(r *audit.Report, began time.Time, result Result) Verdict {
	next := verdictOf(r, result.Sink)
	next.At, next.Entry = began.UTC(), result.Entry
	next.Faults -= result.Explained
	extent := result.Extent
	needed, byCommand := v.Command()
	if !byCommand {
		needed = result.Nodes
	}
	needed.Depth = min(needed.Depth, result.Nodes.Depth) // no audit looks more closely
	// The report repeats the findings of the log that it has not disproved, so only other failures must be kept here.
	failed := v.State == Failed && !(v.OnlyLogged() && result.Entry != nil)
	// The texts of the command's report may quote keys and values, which a verdict must not store or show.
	findings := about(r.Findings, result.Sink)
	incomplete := len(about(r.Unchecked, result.Sink)) > 0 ||
		slices.ContainsFunc(r.Sinks, func(k audit.SinkVerdict) bool { return k.Name == result.Sink && k.Verdict == audit.Incomplete })
	switch {
	case len(findings) > 0:
		next.Reason = summary(findings[0])
		if findings[0].Kind == change.Unrepaired && v.State == Failed {
			next.Reason = v.Reason
		}
		if failed && !extent.includes(needed) {
			next.Faults = max(next.Faults, v.Faults)
		}
		if !slices.ContainsFunc(findings, escapesNodes) {
			extent.Reach = change.ReachOfNodes
		}
		if failed {
			extent = Extent{max(extent.Depth, needed.Depth), max(extent.Reach, needed.Reach)}
		}
	case v.laterThan(began):
		return v
	case failed && (incomplete || !result.Whole || !extent.includes(needed)):
		return v
	case incomplete:
		next.Reason = "some checks of `twgd audit` could not run"
	case v.State == Verified && next.Share < v.Share && (!result.Whole || extent.Depth < change.Values):
		return v
	case v.State == Verified && next.State == Unverified:
		return v
	}
	next.Input = extent.input()
	next.Suspect = next.State == Failed
	next.Obstacle = v.Obstacle                                                     // the next background audit that passes removes it
	if next.State == Verified && (!result.Whole || extent.Depth < change.Values) { // an audit of all values leaves no backlog
		next.Pace = v.Pace
	}
	return next
}

// laterThan reports whether the verdict's audit began after another one. A time from a wrong clock does not count.
func (v Verdict) laterThan(began time.Time) bool { return v.At.After(began) && !v.At.After(time.Now()) }

func about(all []audit.Finding, sink string) []audit.Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f audit.Finding) bool { return f.Sink != sink })
}

// escapesNodes reports whether a background audit can pass although the cause of a finding remains. A backlog does not
// count, because the status reports it.
func escapesNodes(f audit.Finding) bool {
	return !slices.Contains([]string{"damage", "lost", "missing", "waiting", "rows_missing", "rows_extra", "rows_stale", "value",
		"unreadable", "uncounted", "unrepaired", "sink", "reject_log", "duplicate_log"}, f.Kind)
}

// summary describes a finding without keys or values.
func summary(f audit.Finding) string {
	text := "a finding of the kind " + f.Kind
	if change.IsLogged(f.Kind) {
		text = change.KindOf(f.Kind).Symptom
	}
	if f.Topic != "" {
		text += " in " + f.Topic
	}
	if f.Partition != nil {
		text += fmt.Sprint("/", *f.Partition)
	}
	if f.Column != "" {
		text += ", column " + termtext.Quote(f.Column)
	}
	return text
}

// overlooks reports whether a background audit that began at a time may have missed the cause of a failure that
// `twgd audit` has found.
func (v Verdict) overlooks(began time.Time) bool {
	extent, byCommand := v.Command()
	return v.State == Failed && byCommand && (extent.Reach > change.ReachOfNodes && !v.OnlyLogged() || v.laterThan(began))
}
