package change

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Decide returns the steps for a stream, in the order in which they run. A sink has at most one Rewrite.
func Decide(f *Facts, o *Options) []Step {
	steps := f.retypes(o)
	var fills []Step
	for i := range f.Sinks {
		k := &f.Sinks[i]
		if k.Unreachable != "" {
			steps = append(steps, Step{Kind: Inspect, Sink: k.Name, Text: "cannot be inspected", Blocked: k.Unreachable})
			continue
		}
		for _, t := range k.LeftOut {
			steps = append(steps, Step{Kind: Inspect, Sink: k.Name, Phase: AfterSinks,
				Text: "table " + t.Table + " cannot be inspected, and is left out", Reasons: []string{t.Reason}})
		}
		steps = append(steps, k.configure()...)
		if !f.IsNew(k) { // otherwise the node that first writes it stores the period
			steps = append(steps, f.expire(k)...)
		}
		edit := f.EditOf(k)
		// After the reload, a node would begin to fill a new sink with the old types.
		if f.IsNew(k) && (!o.Nodes.Running || len(edit.Retyped) == 0) {
			edit = Edit{}
		}
		if edit.Pending() && (o.NewRowsOnly || edit.NewRows || k.AppendOnly || f.NoRaw) {
			keep := f.keep(k, edit)
			steps = append(steps, keep)
			if keep.Blocked != "" { // a rewrite would repeat the refused edit
				continue
			}
			edit = Edit{}
		}
		rewrite := f.rewrite(k, edit, o)
		if len(rewrite.Reasons) > 0 {
			steps = append(steps, rewrite)
		}
		// A rewrite ends with a fill, and running nodes fill the sinks that they know, unless those are blocked.
		if (len(rewrite.Reasons) == 0 || rewrite.Optional) && k.Lacks > 0 && !k.Paused && (!o.Nodes.Running || len(k.Written) == 0 || k.Stuck) {
			fills = append(fills, Step{Kind: Fill, Sink: k.Name, Text: "load " + f.countRecords(k.Lacks) + " from raw", Records: k.Lacks})
		}
	}
	steps = slices.Concat(steps, fills, slices.DeleteFunc(slices.Clone(f.Found), isRewrite))
	for i := range steps {
		steps[i].BlockLoss(o.AllowLoss)
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.Phase, b.Phase) })
	return steps
}

// BlockLoss blocks a step that loses data, unless that is allowed.
func (s *Step) BlockLoss(allowed bool) {
	if len(s.Loss) > 0 && !allowed {
		s.Blocked = cmp.Or(s.Blocked, "this step loses data; correct the cause, or add --allow-loss to accept the loss")
	}
}

// Warn adds a way in which the step may leave rows wrong or missing.
func (s *Step) Warn(text string) {
	s.Effects = append(s.Effects, "warning: "+text)
	s.Warned = true
}

// IsNew reports whether nothing shows that a sink was ever written.
func (f *Facts) IsNew(k *Sink) bool {
	return len(k.Written)+len(k.Corrupt)+len(k.Damage) == 0 && k.Begun == nil && !k.OtherQuery && !k.Reshaped && k.Lacks == f.size(nil, k)
}

func (f *Facts) retypes(o *Options) (steps []Step) {
	for _, name := range f.Undeclared {
		steps = append(steps, Step{Kind: Retype, Text: "stop filling column " + name, Meanwhile: "it is still filled"})
	}
	for _, c := range f.Columns {
		if !c.waits() {
			continue
		}
		s := Step{Kind: Retype, Column: &c, Text: "topic " + c.Topic + ": " + c.String(), Meanwhile: "the declaration has no effect"}
		if f.NoRaw {
			s.Blocked = "a stream without raw cannot rewrite its rows; declare " + c.From + " again"
		} else if o.NewRowsOnly {
			s.Blocked = "a column has one type in all rows; omit --new-rows-only"
		}
		steps = append(steps, s)
	}
	return steps
}

func (f *Facts) keep(k *Sink, e Edit) Step {
	s := Step{Kind: Keep, Sink: k.Name, Text: "only new rows follow the edit", Reasons: e.Reasons, Edit: e, Effects: slices.Clone(k.Added)}
	k.Left.addTo(&s)
	if k.Reshaped || k.switchesTable() {
		s.Meanwhile = sinkBlocked
	}
	switch {
	case k.AppendOnly:
		s.Text += ", because this kind of sink cannot change what it has sent"
	case f.NoRaw && (k.Reshaped || len(k.Changes) > 0):
		s.Blocked = "a stream without raw cannot rewrite its rows; take the edit back, or add a stream for the new table"
	case f.NoRaw:
		s.Text += ", because the stream has no raw store"
	case k.Begun != nil:
		s.Blocked = "an earlier apply has begun to rewrite the rows; omit --new-rows-only to finish it"
	case e.Whole || len(k.Changes) > 0:
		s.Blocked = "this edit concerns all rows; omit --new-rows-only"
	}
	return s
}

// sinkBlocked avoids the word "blocked", because the status shows that state only after the next record has arrived.
const sinkBlocked = "the sink takes no new rows"

// rewrite returns the one pass that applies all edits and repairs of a sink. It has no reasons if there are none.
func (f *Facts) rewrite(k *Sink, e Edit, o *Options) Step {
	if k.AppendOnly || f.NoRaw {
		return Step{}
	}
	if e.Whole && k.Begun != nil { // a later edit has outgrown the stored range
		e.Range = period.Range{}
	}
	e.Range = cmp.Or(o.Range, e.Range)
	for _, text := range k.Changes {
		e.addConversion(text, true)
		e.Topic = "" // the change may be that of another table
	}
	ranged := e.Range != period.Range{}
	e.Narrow = e.Narrow && !ranged
	s := Step{Kind: Rewrite, Sink: k.Name, Edit: e, Reasons: appendNew(e.Reasons, k.Damage...), Loss: k.Losses, Meanwhile: k.meanwhile(e)}
	f.addRepairs(&s, k)
	if e.Pending() && (!e.Narrow || k.Tables == nil) {
		s.Spans = nil
	}
	tables := k.rewrittenTables(&s)
	s.Effects = k.describeTables(tables)
	if e.Pending() {
		k.describeEffects(&s)
	}
	if k.RepairsAroundOldRows() {
		s.Warn("rows older than raw cannot be written again; if the sink has lost those too, restore it from a backup first")
	}
	if s.Text = "rewrite the records of the range from raw"; !ranged {
		s.Records = f.size(s.Spans, k)
		if e.Pending() && s.Spans != nil {
			s.Records = f.sizeOfTables(tables, k)
		}
		s.Text = "rewrite " + f.countRecords(s.Records) + " from raw"
	}
	if k.Kept && e.Pending() {
		s.Text += ", also with the edits that applied only to newer rows"
	}
	s.Stays = k.Obstacles.Texts()
	switch {
	case k.Refusal != "":
		s.Blocked = k.Refusal
		if len(s.Reasons) == 0 {
			s.Reasons = []string{"the destination does not fit the configuration"}
		}
	case k.Paused:
		s.Blocked = "the sink is paused; run `twgd sink resume` first"
	case ranged && (e.Whole || len(e.Retyped)+len(e.Cleared) > 0):
		s.Blocked = "this edit concerns all rows; omit --from and --to"
	case len(k.Obstacles) > 0 && e.Pending() && !ranged && !o.Partial:
		s.Blocked = "some rows cannot follow the edit; to leave them as they are, add --partial"
	case k.Masking != nil && !o.AllowLoss:
		s.Blocked = "a mask of the rows older than raw cannot be undone; to mask them, add --allow-loss; to leave them as they are, add --partial"
	}
	if s.Optional && (s.Blocked != "" || len(s.Loss) > 0) {
		return Step{}
	}
	return s
}

// beginsToFollowSnapshots reports whether a replica has rows that were written without decode.value.snapshots: replace.
func (k *Sink) beginsToFollowSnapshots() bool {
	const path = "decode.value.snapshots"
	applies := k.Settings["keep"] == "latest" && k.Settings["deletes"] != "ignore" && k.Settings[path] == "replace"
	return applies && slices.ContainsFunc(k.Written, func(old Settings) bool { return old[path] == "" })
}

// describeEffects adds what the edit of a step does to the rows.
func (k *Sink) describeEffects(s *Step) {
	k.Effect.addTo(s)
	s.Effects = append(s.Effects, k.Added...)
	if k.beginsToFollowSnapshots() {
		s.Loss = appendNew(s.Loss, "the rows that a later snapshot of the source lacks are removed")
	}
	k.Masking.addTo(s)
	k.Left.addTo(s)
	if k.Older && s.Edit.Converts && len(s.Edit.Filled) > 0 && len(k.Obstacles) == 0 {
		s.Effects = append(s.Effects, "rows older than raw get the values of "+columnList(s.Edit.Filled)+" from _extra")
	}
	if k.Older && k.Masking == nil && len(k.Losses) == 0 && len(s.Edit.Retyped)+len(s.Edit.Former) > 0 {
		s.Effects = append(s.Effects, "rows older than raw get the new type from their stored values; a value that does not fit moves to _extra, and one that is rounded stays so")
		if slices.Contains(slices.Collect(maps.Values(s.Edit.Former)), column.Text.String()) {
			s.Warn("rows older than raw do not keep the spelling of a converted text, such as a leading zero; changing the type back does not restore it")
		}
	}
	if s.Edit.Rekeyed {
		s.Effects = append(s.Effects, "the keys of the rows may change; of rows that get the same key, only the latest stays")
	}
	s.Effects = append(s.Effects, k.Notes...)
	k.describeCleared(s)
}

// addRepairs adds the findings of audits, an interrupted rewrite, and the rewrites that others have asked for.
func (f *Facts) addRepairs(s *Step, k *Sink) {
	for _, found := range k.Findings {
		if !k.LeftOut.Has(found.Topic) {
			s.Reasons = appendNew(s.Reasons, fmt.Sprintf("%s (%s)", KindOf(found.Kind).Symptom, found.Origin()))
		}
	}
	s.Spans = f.Requested(k)
	if k.RestartsRewrite() {
		s.Spans = nil
	}
	if k.Unfinished || k.Begun != nil {
		s.Reasons = appendNew(s.Reasons, "a rewrite has not finished")
	}
	s.Reasons = appendNew(s.Reasons, k.Chores...)
	s.Optional = len(s.Reasons) == 0 && k.Refusal == ""
	for _, other := range f.Found {
		if other.Kind == Rewrite && other.Sink == k.Name {
			s.Reasons = appendNew(s.Reasons, other.Reasons...)
			s.Optional = s.Optional && other.Optional
		}
	}
}

// RepairsAroundOldRows reports whether the sink needs a repair, which cannot reach its rows older than raw.
func (k *Sink) RepairsAroundOldRows() bool { return k.Older && len(k.Damage)+len(k.Findings) > 0 }

// RestartsRewrite reports whether all rows are rewritten only because a rewrite is unfinished. A sink with several
// tables continues with those that the rewrite had selected.
func (k *Sink) RestartsRewrite() bool {
	return k.Unfinished && k.Tables == nil && len(k.Damage)+len(k.Changes)+len(k.Findings) == 0
}

// Suspect returns the offsets that the findings about a sink concern.
func (f *Facts) Suspect(k *Sink) Spans {
	spans := Spans{}
	for _, found := range k.Findings {
		spans = union(spans, found.spans(f.Raw, k))
	}
	return spans
}

// Requested is Suspect with the offsets of the rewrites that other parts of the program have found.
func (f *Facts) Requested(k *Sink) Spans {
	spans := f.Suspect(k)
	for _, other := range f.Found {
		if other.Kind == Rewrite && other.Sink == k.Name {
			spans = union(spans, other.Spans)
		}
	}
	return spans
}

// union adds b to a.
func union(a, b Spans) Spans {
	if a == nil || b == nil {
		return nil
	}
	for p, more := range b {
		set := a[p]
		set.Union(more)
		a[p] = set
	}
	return a
}

// size estimates the offsets that a rewrite reads.
func (f *Facts) size(spans Spans, k *Sink) int64 {
	var all, chosen int64
	for p, span := range f.Raw {
		all += span.Len()
		chosen += spans[p].Within(span).Len()
	}
	if spans == nil {
		return all
	}
	return max(chosen, k.Offsets)
}

// countRecords describes the records at a number of offsets. In Kafka, transactions and compaction leave offsets without a
// record, and only reading raw would tell how many.
func (f *Facts) countRecords(offsets int64) string {
	for p := range f.Raw {
		if offsets > 0 && record.SourceKind(p.Cluster) == "kafka" {
			return "up to " + plural.Count(offsets, "record")
		}
	}
	return plural.Count(offsets, "record")
}

func (k *Sink) meanwhile(e Edit) string {
	switch {
	case k.Reshaped || k.switchesTable():
		return sinkBlocked
	case k.relaid() || len(k.Changes) > 0:
		return "the sink either takes no new rows or keeps its layout"
	case e.Pending():
		return "existing rows stay as they are"
	}
	return "the sink differs from raw"
}

// Warnings describes what the steps mean for a node that runs before they do.
func Warnings(steps []Step) (out []string) {
	for _, s := range steps {
		what := cmp.Or(strings.Join(s.Reasons, ", "), s.Text)
		if s.Sink != "" {
			what = "sink " + s.Sink + ": " + what
		}
		switch {
		case s.Optional, s.Kind == Inspect:
		case s.Blocked != "":
			out = append(out, what+"; `twgd apply` would refuse: "+s.Blocked)
		case s.Meanwhile != "":
			out = append(out, what+"; "+s.Meanwhile+" until you run `twgd apply`")
		}
	}
	return out
}
