package audit

import (
	"cmp"
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
)

// findUnrepaired reads the stored differences that an audit without values would overlook.
func (a *auditor) findUnrepaired(ctx context.Context) {
	if a.Values {
		return
	}
	audited := map[string]change.Settings{}
	for _, s := range a.Sinks {
		audited[s.Name] = change.Settings{}
	}
	states, _ := change.Store{Bucket: a.Bucket, Stream: a.Stream}.Load(ctx, audited) // no requested check depends on them
	for i := range a.facts.Sinks {
		s := &a.facts.Sinks[i]
		for _, f := range states[s.Name].Findings {
			if f.Depth == change.Values && (f.Kind == "value" || !a.Rows && (f.Kind == "rows_missing" || f.Kind == "rows_extra")) {
				s.unrepaired = &f
			}
		}
	}
}

// unrepaired repeats them. They fail only a strict audit, because a user may have corrected the rows since.
func (j *judge) unrepaired() {
	for _, s := range j.facts.Sinks {
		if s.unrepaired == nil {
			continue
		}
		last := s.unrepaired
		j.report.Unrepaired = append(j.report.Unrepaired, s.Name)
		j.strictly(Finding{Kind: "unrepaired", Sink: s.Name, Topic: last.Topic},
			"sink %s differed from raw in the audit of %s UTC (%s, topic %s), and has not been repaired; compare it again with --values, or run `%s`",
			s.Name, last.At.UTC().Format(time.DateTime), last.Kind, cmp.Or(last.Topic, "unknown"), j.command("apply"))
	}
}
