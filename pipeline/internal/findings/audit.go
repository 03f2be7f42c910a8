package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// Audit is a finished audit. Its methods do no I/O.
type Audit struct {
	Options *audit.Options
	Report  *audit.Report
	Began   time.Time

	Replicas []string // the sinks that keep the latest record of each key
	Derived  []string // the sinks that take a derived table
}

// Check returns what the audit has found, and which of the findings that it had loaded before it began are disproved.
func (a Audit) Check(before standing.State) (c standing.Check) {
	for _, f := range a.Report.Findings {
		if stored, logged := a.Stored(f); logged {
			c.Found = append(c.Found, stored)
		}
	}
	raw := a.extents()
	c.Ended = slices.DeleteFunc(before.Open(), func(f change.Finding) bool { return !a.disproves(f, raw) })
	c.Found = append(c.Found, change.Outlived(c.Ended, raw)...)
	return c
}

// extents returns the offsets that raw had of each partition.
func (a Audit) extents() map[record.Partition]record.Span {
	all := map[record.Partition]record.Span{}
	for i, p := range a.Report.Partitions {
		if p.Raw != nil { // the index keeps topics with one name apart
			all[record.Partition{Topic: p.Topic, Number: p.Partition, Generation: int32(i)}] = record.Span{From: p.Raw.Genesis, To: p.Raw.Next}
		}
	}
	return all
}

// Stored converts a finding of the report. logged is false for a fault, and for a gap, which has a marker.
func (a Audit) Stored(f audit.Finding) (stored change.Finding, logged bool) {
	stored = change.Finding{Kind: f.Kind, Sink: f.Sink, Topic: f.Topic, Partition: f.Partition, Span: f.Span,
		Depth: a.Depth(f.Sink), Detector: change.AnAudit, At: a.Began.UTC()}
	probed := f.Offset != nil && stored.Depth == change.Coverage
	kind := change.KindOf(f.Kind)
	switch {
	case f.Kind == change.Lost:
		stored.Depth = change.Coverage
	case f.Kind == change.OldRowsMissing:
		stored.Depth, stored.Count = change.Rows, f.Count
	case f.Kind == change.TombstonesMissed, f.Kind == change.SnapshotRepeated:
		stored.Count = f.Count
	case f.Kind == change.TablesEmptied:
		stored.Depth = change.Unprovable
	case probed || f.Count > 1 || a.Options.Sample != (audit.Sample{}): // the span is only that of one difference
		stored.Span = nil
	}
	if kind.OfSource {
		stored.Depth, stored.Reach = change.Coverage, change.SourceRecords
	}
	if kind.Remedy == change.ByRewrite {
		stored.Oldest = f.Offset
	}
	stored.Manual = kind.Remedy == change.ByRewrite && f.Remedy == ""
	if f.Kind == change.SnapshotRepeated && f.Count > 0 {
		stored.Manual = !a.Report.AdvisesReplace(stored)
	}
	return stored, change.IsLogged(f.Kind)
}

// Depth returns how closely the audit has looked at a sink, or at raw for "".
func (a Audit) Depth(sink string) change.Depth {
	switch o := a.Options; {
	case o.Values && sink != "":
		return change.Values
	case o.Values, o.Rows, o.Full && sink == "":
		return change.Rows
	}
	return change.Coverage
}

// SawAll reports whether the audit, with its checkpoint, has left out no offset of a sink, or of raw for "".
func (a Audit) SawAll(sink string) bool {
	if a.Options.Incremental {
		v := a.verdictOf(sink)
		return v != nil && (v.Verified == v.Offsets || v.Compared == v.Offsets)
	}
	return a.Options.Sample == audit.Sample{} && a.Options.Since.IsZero()
}

func (a Audit) verdictOf(sink string) *audit.SinkVerdict {
	if i := slices.IndexFunc(a.Report.Sinks, func(v audit.SinkVerdict) bool { return v.Name == sink }); i >= 0 {
		return &a.Report.Sinks[i]
	}
	return nil
}

// hindered reports whether an obstacle of some kinds has kept the audit from checking all of a sink.
func (a Audit) hindered(sink string, kinds ...string) bool {
	return slices.ContainsFunc(slices.Concat(a.Report.Unchecked, a.Report.Findings), func(f audit.Finding) bool {
		return (f.Sink == sink || f.Sink == "") && slices.Contains(kinds, f.Kind)
	})
}

// Disproves reports whether the audit would have found the cause of an earlier finding, if that still existed.
func (a Audit) Disproves(f change.Finding) bool { return a.disproves(f, a.extents()) }

func (a Audit) disproves(f change.Finding, raw map[record.Partition]record.Span) bool {
	o, v := a.Options, a.verdictOf(f.Sink)
	if f.Sink != "" && (v == nil || a.Report.Verdict == audit.Damaged) || f.Depth > a.Depth(f.Sink) || a.hindered(f.Sink, "sink", "values", "archived") {
		return false
	}
	switch {
	case f.Kind == change.TombstonesMissed: // if rows remain, the report has a finding that replaces it
		return a.Report.FoundAllUndeleted(f)
	case f.Kind == change.SnapshotRepeated: // likewise
		return a.Report.SettlesSnapshot(f)
	case f.Reach == change.SourceRecords:
		return o.EndToEnd && o.Sample == audit.Sample{} && o.Since.IsZero() && !a.hindered(f.Sink, "source")
	case !f.CorruptBeforeRaw(raw).Empty():
		return false
	case a.needsCount(f, raw) && (!a.FindsAllOldLosses(f.Sink) || v.ExpiredCounted < v.Expired): // some offsets may have no count
		return false
	case f.Kind == change.Lost: // every audit compares all of the coverage
		return true
	case f.Kind == change.OldRowsMissing:
		return v != nil && v.OldRowsCounted
	case o.Incremental && cmp.Or(f.Detector, change.AnAudit) != change.AnAudit: // the checkpoint knows nothing of it
		return v != nil && v.Compared == v.Offsets
	}
	// Of the offsets before Since, an audit compares only those in which values have differed.
	return a.SawAll(f.Sink) && (o.Since.IsZero() || f.Depth == change.Values)
}

// FindsAllOldLosses reports whether the audit has found every row that a sink lacks in the spans that retention has counted.
// The counts of a derived table may come from the sink itself, and then omit the rows that were already lost.
func (a Audit) FindsAllOldLosses(sink string) bool {
	v := a.verdictOf(sink)
	return v != nil && v.OldRowsCounted && !slices.Contains(a.Derived, sink)
}

// needsCount reports whether some rows that a finding calls missing may be older than raw by now, and the audit has not
// reported them as such. A replica has no counts of old rows.
func (a Audit) needsCount(f change.Finding, raw map[record.Partition]record.Span) bool {
	restates := func(found audit.Finding) bool {
		stored, _ := a.Stored(found)
		return f.IsRestatedBy(stored)
	}
	return !f.MissingBeforeRaw(raw).Empty() && !slices.Contains(a.Replicas, f.Sink) && !slices.ContainsFunc(a.Report.Findings, restates)
}

// Amend makes the report agree with the state that follows the audit. Findings that a user has accepted become notes, and
// open ones that the audit has neither found nor disproved are repeated. So are the open markers of losses that it has not seen.
func (a Audit) Amend(state standing.State, markers gaps.State, stream string) {
	r := a.Report
	a.noteAccepted(markers)
	type subject struct{ kind, sink, topic string }
	reported := map[subject]bool{}
	r.Findings = slices.DeleteFunc(r.Findings, func(f audit.Finding) bool {
		stored, logged := a.Stored(f)
		if logged && state.Excuses(stored) {
			r.Notes = append(r.Notes, acceptedPrefix+f.Text)
			return true
		}
		reported[subject{f.Kind, f.Sink, f.Topic}] = true
		if logged && stored.Class() == change.Loss && a.Options.Rules.AcceptGaps {
			r.Notes = append(r.Notes, f.Text)
			return true
		}
		if f.Kind == rejects.Expired || f.Kind == change.OldRowsMissing { // these losses have markers too
			reported[subject{change.Gap, f.Sink, f.Topic}] = true
		}
		if f.Kind == "sink" || f.Kind == change.Unreadable { // an inspection calls the same damage unsound
			reported[subject{change.Unsound, f.Sink, f.Topic}] = true
		}
		return false
	})
	var order []subject
	groups := map[subject]List{}
	open := state.Open()
	if !a.Options.Rules.AcceptGaps {
		open = append(open, ofMarkers(markers.Open)...)
	}
	for _, f := range open {
		about := subject{f.Kind, f.Sink, f.Topic}
		if reported[about] || f.Sink != "" && a.verdictOf(f.Sink) == nil {
			continue
		}
		if groups[about] == nil {
			order = append(order, about)
		}
		groups[about] = append(groups[about], f)
	}
	for _, about := range order {
		a.repeat(groups[about], stream)
	}
	a.restate()
}

// noteAccepted adds a note for the accepted losses of each table about which the audit itself has found nothing.
func (a Audit) noteAccepted(markers gaps.State) {
	type table struct{ sink, topic string }
	groups := map[table]List{}
	var order []table
	for _, f := range ofMarkers(markers.Accepted) {
		isSame := func(found audit.Finding) bool { return found.Sink == f.Sink && found.Topic == f.Topic }
		if f.Sink == "" || a.verdictOf(f.Sink) == nil || slices.ContainsFunc(a.Report.Findings, isSame) {
			continue
		}
		t := table{f.Sink, f.Topic}
		if groups[t] == nil {
			order = append(order, t)
		}
		groups[t] = append(groups[t], f)
	}
	for _, t := range order {
		a.Report.Notes = append(a.Report.Notes, fmt.Sprintf("%ssink %s: %s", acceptedPrefix, t.sink, symptom(groups[t])))
	}
}

const acceptedPrefix = "accepted with `twgd raw accept-gaps`: "

// repeat adds earlier findings with the same kind, sink and topic to the report.
func (a Audit) repeat(group List, stream string) {
	r, f, place := a.Report, *group.Worst(), "raw"
	if f.Sink != "" {
		place = "sink " + f.Sink
	}
	if f.Topic != "" {
		place += ", topic " + termtext.Line(f.Topic)
	}
	repeated := audit.Finding{Kind: change.Unrepaired, Sink: f.Sink, Topic: f.Topic,
		Text: fmt.Sprintf("%s: %s (%s), which this audit could not disprove; %s", place, symptom(group), f.Origin(), a.withFile(remedy(f, stream)))}
	if f.Repairable() {
		repeated.Remedy = a.withFile("twgd apply -c FILE --stream " + termtext.ShellWord(stream))
	}
	class, rules := f.Class(), a.Options.Rules
	if class == change.Doubt && !rules.Strict || class == change.Loss && rules.AcceptGaps {
		r.Notes = append(r.Notes, repeated.Text)
		return
	}
	r.Findings = append(r.Findings, repeated)
	if class == change.Damage && f.Sink != "" && !slices.Contains(r.Unrepaired, f.Sink) {
		r.Unrepaired = append(r.Unrepaired, f.Sink)
	}
}

// Explained counts the faults of a sink, or of raw for "", that a state or the markers of lost records also show.
func (a Audit) Explained(sink string, state standing.State, markers gaps.State) (n int) {
	marked := slices.Concat(ofMarkers(markers.Open), ofMarkers(markers.Accepted))
	for _, f := range a.Report.Findings {
		isUnsound := func(known change.Finding) bool {
			return known.Kind == change.Unsound && known.Sink == sink && (known.Topic == f.Topic || known.Topic == "" || f.Topic == "")
		}
		isMarker := func(g change.Finding) bool {
			return g.Sink == sink && g.Topic == f.Topic && f.Span != nil && *g.Partition == *f.Partition && g.Span.Overlaps(*f.Span)
		}
		lostRecords := f.Kind == change.Gap || f.Kind == rejects.Expired
		if f.Sink == sink && (f.Kind == "sink" && slices.ContainsFunc(state.Open(), isUnsound) || lostRecords && slices.ContainsFunc(marked, isMarker)) {
			n++
		}
	}
	return n
}

// withFile gives the commands in a text the program and the configuration file of the audit.
func (a Audit) withFile(text string) string {
	return strings.NewReplacer("twgd ", cmp.Or(a.Options.Program, "twgd")+" ", " -c FILE", " -c "+cmp.Or(a.Options.File, "FILE")).Replace(text)
}

// Unchecked notes that the log of findings could not be read.
func (a Audit) Unchecked(cause string) {
	a.Report.Unchecked = append(a.Report.Unchecked, audit.Finding{Kind: "findings", Text: "earlier findings are unknown: " + cause})
	a.Report.Complete = false
	a.restate()
}

// restate derives the verdicts again from the lists of the report.
func (a Audit) restate() {
	r := a.Report
	if r.Verdict != audit.Damaged {
		r.Verdict, _ = conclude(r.Findings, r.Unchecked)
	}
	for i := range r.Sinks {
		v := &r.Sinks[i]
		others := func(f audit.Finding) bool { return f.Sink != v.Name }
		own := slices.DeleteFunc(slices.Clone(r.Findings), others)
		if len(own) > 0 || v.Findings > 0 {
			v.Findings = len(own)
			v.Verdict, v.Reason = conclude(own, slices.DeleteFunc(slices.Clone(r.Unchecked), others))
		}
	}
}

func conclude(findings, unchecked []audit.Finding) (_ audit.Verdict, reason string) {
	switch {
	case len(findings) > 0:
		return audit.Unaccounted, findings[0].Text
	case len(unchecked) > 0:
		return audit.Incomplete, unchecked[0].Text
	}
	return audit.Accounted, ""
}
