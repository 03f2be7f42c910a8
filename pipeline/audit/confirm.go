package audit

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/sinks"
)

// mayPass reports whether a commit, a compaction, a rebuild or an erasure during the audit can cause a finding.
func mayPass(f Finding) bool {
	return slices.Contains([]string{"lost", "rows_missing", "rows_extra", "rows_stale", "value", "unreadable", "uncounted", "sink", oldRowsMissing}, f.Kind)
}

// firstLook is an audit whose findings await confirmation.
type firstLook struct {
	facts    Facts
	outcomes map[sinkPartition]outcome
	suspects map[string]bool // by sink
}

// doubts returns nil if a report needs no second look.
func doubts(f Facts, r Report) *firstLook {
	l := &firstLook{f, r.outcomes, map[string]bool{}}
	for _, finding := range r.Findings {
		if mayPass(finding) {
			l.suspects[finding.Sink] = true
		}
	}
	for _, p := range f.Partitions {
		for i, h := range p.Sinks {
			if h.values != nil && errors.Is(h.values.err, objstore.ErrNotFound) { // a file was replaced
				l.suspects[f.Sinks[i].Name] = true
			}
		}
	}
	if len(l.suspects) == 0 {
		return nil
	}
	return l
}

// suspect reports whether this is the second look at sink i.
func (a *auditor) suspect(i int) bool { return a.first != nil && a.first.suspects[a.Sinks[i].Name] }

// seen returns what the first look has compared of a partition in sink i, or nil. settled means that it needs no
// second one.
func (a *auditor) seen(p record.Partition, i int) (h *Holding, settled bool) {
	if a.first == nil {
		return nil, false
	}
	for _, f := range a.first.facts.Partitions {
		if f.Partition == p && f.Sinks[i].values != nil {
			o := a.first.outcomes[sinkPartition{a.Sinks[i].Name, p}]
			return &f.Sinks[i], !a.suspect(i) || f.Sinks[i].values.err == nil && o.doubted.Len() == 0
		}
	}
	return nil, false
}

// findRewrites notes the rebuilds and erasures that have run during the audit. After an error, differences stay findings.
func (a *auditor) findRewrites(ctx context.Context) {
	a.facts.erasing = a.erasing(ctx)
	for i, s := range a.Sinks {
		a.facts.Sinks[i].rewriting, _ = a.proofs().RewrittenSince(ctx, s.Name, a.checkpoints[i])
	}
}

// withholdUnproved moves the findings that may have a harmless cause to the unchecked items.
func (j *judge) withholdUnproved() {
	j.report.Findings = slices.DeleteFunc(j.report.Findings, func(f Finding) bool {
		if j.facts.inNode && (f.Kind == "missing" || f.Kind == "waiting") { // the status reports a backlog
			return true
		}
		why := j.harmlessCause(f)
		if why == "" {
			return false
		}
		if f.Offset != nil && j.report.Values != nil && !j.sinkNamed(f.Sink).halfEdited { // such rows do differ
			j.report.Values.Differences -= f.Count
		}
		f.Kind = "values"
		j.unchecked(f, "%s: %s", why, f.Text)
		return true
	})
}

func (j *judge) harmlessCause(f Finding) string {
	switch s := j.sinkNamed(f.Sink); {
	case !mayPass(f):
	case s.rewriting:
		return "the sink is being rewritten, so audit again when `twgd apply` has finished"
	case s.halfEdited && slices.Contains([]string{"value", "rows_missing", "rows_extra", "rows_stale"}, f.Kind):
		return "the rewrite for an edit has not finished, so run `twgd apply` and audit again"
	case j.facts.erasing && slices.Contains([]string{"rows_missing", "rows_extra", "uncounted", oldRowsMissing}, f.Kind):
		return "a forget request is in progress, so audit again when it has finished"
	case s.soundAtFirst:
		return "the sink has changed during the audit, so audit again"
	case j.facts.inNode && j.facts.Trail+j.facts.Notes != "":
		return "the reject log or the duplicate log is unreadable"
	case j.facts.inNode && s.denied:
		return "twgd may not read the sink"
	case j.facts.inNode && s.awaitsApply && (f.Kind == "sink" || f.Kind == "unreadable" && s.Refuse != ""):
		return "the sink is blocked until `twgd apply` has applied an edit"
	case j.facts.inNode && f.Kind == "sink" && s.Refuse != "" && !s.mendable && !s.damaged:
		return "the sink is blocked"
	case j.facts.inNode && s.edited && f.Kind == "value":
		return "some rows were written with earlier settings"
	}
	return ""
}

// blames reports whether the error that has stopped a comparison shows damage to a sink.
func (j *judge) blames(sink string, err error) bool {
	switch {
	case sinks.KindOf(err) != sinks.Blocked, errors.Is(err, objstore.ErrArchived):
		return false
	case j.facts.inNode:
		edited := errors.Is(err, remedy.ErrConvert) || j.sinkNamed(sink).awaitsApply && errors.Is(err, remedy.ErrApply)
		return !edited && !diagnosis.IsDenied(err)
	}
	return true
}

// isDropped reports whether a database, a schema or a table is missing.
func isDropped(err error) bool {
	return slices.Contains([]string{"3D000", "3F000", "42P01"}, sqlState(err))
}

func sqlState(err error) string {
	var database interface{ SQLState() string }
	if !errors.As(err, &database) {
		return ""
	}
	return database.SQLState()
}
