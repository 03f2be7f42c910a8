// Package findings is the one account of what is wrong with the tables of a stream.
//
// A Standing combines the log of package standing with the markers of lost records. The status, the metrics, the
// completeness times and all commands report from it, and none of them reads those stores itself. An Audit turns its
// report into findings, and a Watcher keeps the Standing of a running stream current.
package findings

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// Standing has the open findings of a stream.
type Standing struct {
	entry int64 // of the log
	open  List
}

// Of combines the log with the markers.
func Of(state standing.State, markers gaps.State) Standing {
	return Standing{entry: state.Number, open: append(state.Open(), ofMarkers(markers.Open)...)}
}

func ofMarkers(markers map[string][]gaps.Gap) (all List) {
	for _, path := range slices.Sorted(maps.Keys(markers)) {
		topic, _, number, _, _ := record.ParsePath(path) // the listing has parsed it
		for _, g := range markers[path] {
			all = append(all, change.Finding{Kind: change.Gap, Sink: g.Sink, Topic: topic, Partition: &number, Span: &g.Span, Detector: change.TheSource})
		}
	}
	return all
}

// Load reads the standing of a stream. markers may be nil.
func Load(ctx context.Context, log standing.Store, markers *gaps.Store) (Standing, error) {
	state, err := log.Load(ctx)
	var lost gaps.State
	if err == nil && markers != nil {
		lost, err = markers.Load(ctx)
	}
	return Of(state, lost), err
}

// With adds findings that are not stored.
func (s Standing) With(more ...change.Finding) Standing {
	s.open = slices.Concat(s.open, more)
	return s
}

// OfSink returns the findings that concern a sink, given its last verdict. A verdict whose findings are not in the log,
// as that of a release before 0.7.0, concerns all tables.
func (s Standing) OfSink(sink string, v verdicts.Verdict) List {
	var list List
	for _, f := range s.open {
		if f.Concerns(sink) {
			list = append(list, f)
		}
	}
	if v.HasUnloggedDamage() {
		list = append(list, change.Finding{Kind: change.Unlogged, Sink: sink, Detector: change.AnAudit, At: v.At, First: v.At})
	}
	return list
}

// Correct returns a verdict as it stands now: a failure lasts while the log has damage or a loss, and no longer.
// Lost records only prolong a failure, because background audits accept them.
func (s Standing) Correct(sink string, v verdicts.Verdict) verdicts.Verdict {
	var own List
	for _, f := range s.open {
		if f.Sink == sink && (f.Kind != change.Gap || v.State == verdicts.Failed) {
			own = append(own, f)
		}
	}
	switch worst := own.Worst(); {
	case worst != nil && worst.Class() != change.Doubt:
		if v.State != verdicts.Failed {
			v.State, v.Reason, v.Findings = verdicts.Failed, change.KindOf(worst.Kind).Symptom, len(own)
			v.At, v.Repairable = worst.At, worst.Repairable()
		}
	case v.OnlyLogged() && *v.Entry <= s.entry:
		v.State, v.Reason, v.Findings = verdicts.Unverified, "its findings have been repaired or accepted since", 0
	case worst != nil && v.State == verdicts.Verified:
		v.State, v.Reason = verdicts.Unverified, change.KindOf(worst.Kind).Symptom
	}
	return v
}

// List has open findings of one sink.
type List []change.Finding

// Worst returns the first finding of the worst class, or nil if there is none.
func (l List) Worst() *change.Finding {
	for _, class := range change.Classes {
		if i := slices.IndexFunc(l, func(f change.Finding) bool { return f.Class() == class }); i >= 0 {
			return &l[i]
		}
	}
	return nil
}

// OfTable returns the findings about the table of a topic, or all for the empty topic.
func (l List) OfTable(topic string, tableOf func(topic string) string) List {
	if topic == "" {
		return l
	}
	table := tableOf(topic)
	return slices.DeleteFunc(slices.Clone(l), func(f change.Finding) bool { return f.Topic != "" && tableOf(f.Topic) != table })
}
