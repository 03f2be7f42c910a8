package findings

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// Names has what reports call a sink and its tables.
type Names struct {
	Stream, Sink string
	// TableOf returns the name of a topic's table, or "" if all topics share one.
	TableOf func(topic string) string
}

// Describe returns a report for each kind of finding and topic, the worst first.
func (l List) Describe(names Names) []change.Report {
	type subject struct {
		kind, topic string
		class       change.Class
	}
	groups := map[subject]List{}
	for _, f := range l {
		about := subject{f.Kind, f.Topic, f.Class()}
		groups[about] = append(groups[about], f)
	}
	var reports []change.Report
	for _, group := range groups {
		reports = append(reports, describe(group, names))
	}
	return Merge(reports)
}

// Merge joins what several nodes report. Each knows all findings, but may have read them a little later than another.
func Merge(reports ...[]change.Report) []change.Report {
	order := func(a, b change.Report) int {
		return cmp.Or(cmp.Compare(slices.Index(change.Classes, a.Class), slices.Index(change.Classes, b.Class)),
			cmp.Compare(a.Sink, b.Sink), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Kind, b.Kind))
	}
	all := slices.Concat(reports...)
	slices.SortStableFunc(all, order)
	return slices.CompactFunc(all, func(a, b change.Report) bool { return order(a, b) == 0 })
}

// conditions says what each class means for a table.
var conditions = map[change.Class]string{change.Damage: "is damaged", change.Loss: "is incomplete", change.Doubt: "may be wrong"}

// describe describes findings with the same kind, class and topic.
func describe(group List, names Names) change.Report {
	f := group[0]
	r := change.Report{Class: f.Class(), Kind: f.Kind, Sink: names.Sink, Topic: f.Topic, Detector: cmp.Or(f.Detector, change.AnAudit),
		Since: cmp.Or(f.First, f.At), Remedy: remedy(f, names.Stream), Repairable: f.Repairable()}
	place := "sink " + names.Sink
	if f.Topic != "" {
		r.Table = names.TableOf(f.Topic)
	}
	if r.Table != "" {
		place = "table " + termtext.Line(r.Table) + " of " + place
	}
	r.Text = fmt.Sprintf("%s %s: %s", place, conditions[r.Class], symptom(group))
	return r
}

// symptom says what is wrong according to findings of one kind, and where if that helps with the remedy.
func symptom(group List) string {
	f := group[0]
	text := change.KindOf(f.Kind).Symptom
	rows := map[int32]int64{} // by partition, whose findings may overlap
	for _, each := range group {
		rows[each.Subject().Partition] = max(rows[each.Subject().Partition], each.Count)
	}
	var total int64
	for _, count := range rows {
		total += count
	}
	if total > 0 {
		text += " (" + plural.Count(total, "row") + ")"
	}
	if f.Repairable() || f.Partition == nil || f.Span == nil || f.Kind == change.OldRowsAbsent {
		return text
	}
	text += fmt.Sprintf(" at offsets %v of %s/%d", *f.Span, termtext.Line(f.Topic), *f.Partition)
	if len(group) > 1 {
		text += ", and in " + plural.Count(len(group)-1, "other range")
	}
	return text
}

// remedy returns the next step. Its last command always ends the finding, if the user has done what precedes it.
func remedy(f change.Finding, stream string) string {
	ofStream := " -c FILE --stream " + termtext.ShellWord(stream)
	accept := "twgd raw accept-gaps" + ofStream
	if f.Topic != "" {
		accept += " --topic " + termtext.ShellWord(f.Topic)
	}
	if f.Kind == change.Gap {
		return "to let the table count as complete without them, run `" + accept + "`"
	}
	if f.Sink != "" {
		accept += " --sink " + termtext.ShellWord(f.Sink)
	}
	accept = "to accept it as it is, run `" + accept + " --kind " + termtext.ShellWord(f.Kind) + "`"
	audit := "`" + AuditCommand(f.Depth, f.Reach) + " --stream " + termtext.ShellWord(stream) + "`"
	kind := change.KindOf(f.Kind)
	switch {
	case f.Kind == change.Unlogged:
		return "to repair it, run `twgd apply" + ofStream + "`, and then `twgd audit --values" + ofStream + "`"
	case f.Kind == change.RowsExtra && f.Repairable(): // a rewrite replaces only the rows that twgd has written
		return "to repair it, delete any rows that another program has added, run `twgd apply" + ofStream + "`, and then " + audit
	case f.Repairable():
		return "to repair it, run `twgd apply" + ofStream + "`"
	case kind.Remedy == change.ByMask && f.Manual:
		return "they cannot be masked again; have the source send them again, or erase their records with `twgd forget --to TIME`; afterwards, or " + accept
	case kind.Remedy == change.ByMask:
		return "to mask them, run `twgd apply" + ofStream + " --allow-loss`; " + accept
	case f.Kind == change.SnapshotRepeated && f.Manual:
		return audit + " names their keys; if the source has deleted them, insert and delete those keys there, and repeat that audit; " + accept
	case f.Kind == change.SnapshotRepeated && f.Count > 0:
		return "to remove them, set decode.value.snapshots: replace, run `twgd apply" + ofStream + " --allow-loss`, and then " + audit + "; " + accept
	case f.Kind == change.SnapshotRepeated:
		return "when it has ended, " + audit + " names those rows, or ends the finding if there are none; " + accept
	case f.Kind == change.StartedLate, f.Kind == change.TablesEmptied:
		return "have the source send all rows again; afterwards, or " + accept
	case f.Kind == change.OldRowsWrong:
		return "correct those rows yourself, or restore them from a backup; afterwards, or " + accept
	case kind.Remedy == change.ByBackup && f.Depth == change.Unprovable:
		return "restore the table from a backup, or have the source send all rows again; afterwards, or " + accept
	case kind.Remedy == change.ByBackup:
		return "restore the table from a backup, or set expect_rows_for if you delete old rows on purpose, and run " + audit + "; " + accept
	case kind.Remedy == change.ByResend:
		return audit + " names the rows; have the producer send their deletes again, and repeat that audit; " + accept
	}
	return audit + " shows the details, and ends the finding if it passes; " + accept
}

// AuditCommand returns the command for an audit of at least a depth and a reach.
func AuditCommand(depth change.Depth, reach change.Reach) string {
	switch {
	case reach == change.SourceRecords:
		return "twgd audit --end-to-end -c FILE"
	case depth > change.Coverage:
		return "twgd audit --values -c FILE"
	}
	return "twgd audit -c FILE"
}
