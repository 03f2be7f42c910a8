package audit

import (
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// missedTombstones judges the comparisons of replicas with a compacted source.
func (j *judge) missedTombstones() {
	j.report.undeleted = j.facts.undeleted
	for _, u := range j.facts.undeleted {
		if u.err != nil {
			j.unchecked(findingAt(u.partition, "source", u.sink), "sink %s was not searched for rows of %v whose deletes were missed: %v", u.sink, u.partition, u.err)
			continue
		}
		if u.deleted.count > 0 {
			j.undeletedRows(u)
		}
		if u.older.count > 0 {
			j.note("sink %s has %s from before the start of the log of %v, where no audit can find missed deletes",
				u.sink, plural.Count(u.older.count, "row"), u.partition)
		}
	}
}

// undeletedRows makes a finding, and a note with the keys, because the text of a finding may be stored with the verdict.
func (j *judge) undeletedRows(u *undeletedRows) {
	f := findingAt(u.partition, change.TombstonesMissed, u.sink)
	f.Count = u.deleted.count
	f.Span = new(u.deleted.span.Hull(u.doubted)) // so that accepting it also accepts the doubts that it replaces
	f.Text = fmt.Sprintf("sink %s keeps %s that the producer has deleted from %v, because twgd has missed the tombstones; "+
		"have the producer send those deletes again, and repeat this audit; to accept the rows instead, run `%s --topic %s --kind %s`",
		u.sink, plural.Count(f.Count, "row"), u.partition, j.command("raw accept-gaps"), termtext.ShellWord(f.Topic), f.Kind)
	j.report.Findings = append(j.report.Findings, f)
	if len(u.keys) == 0 {
		return
	}
	keys := limitedTexts{texts: u.keys, more: int(f.Count) - len(u.keys)}
	j.note("the keys that sink %s keeps, although they were deleted from %v:\n  %s", u.sink, u.partition, strings.Join(keys.all(), "\n  "))
}

// FoundAllUndeleted reports whether the audit has compared all rows with the source that a finding about missed
// tombstones concerns. A doubt concerns all rows of its partitions, and a loss those at its offsets.
func (r *Report) FoundAllUndeleted(f change.Finding) (compared bool) {
	for _, u := range r.undeleted {
		if !doubtsDeletes(f, u.sink, u.partition) {
			continue
		}
		unknown := u.older.count > 0 && (f.Count == 0 || f.Span == nil || f.Span.Overlaps(u.older.span))
		if u.err != nil || unknown {
			return false
		}
		compared = true
	}
	return compared
}
