package pipeline

import (
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/trim"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// newTrimmer connects a stream to package trim. The lanes, the intake and recovery must exist.
func (s *Stream) newTrimmer(o *openStream) *trim.Trimmer {
	var all []trim.Sink
	for i, l := range o.lanes {
		c := &s.cfg.Sinks[i]
		tap := o.tables.Tap(c.Name)
		traits := s.cfg.traitsOf(c)
		all = append(all, trim.Sink{
			Lane: l, Sink: o.sinks[i], Retain: ability.RowRetention(c.Options), Tap: tap, OneRowEach: !traits.Filters && !traits.Indexed,
			NewDeriver: func() *lane.Deriver {
				values := s.cfg.valuesFor(objstore.Overlay(o.bucket), c) // it stores no columns
				return lane.NewDeriver(values, tap, int64(c.MaxRecord))
			},
		})
	}
	r := &s.cfg.Raw
	limits := trim.Limits{Retain: time.Duration(r.Retain), RetainAtMost: time.Duration(r.RetainAtMost), RetainBytes: int64(r.RetainBytes), Fold: time.Duration(r.Fold)}
	q := &s.cfg.Quarantine
	_, audited := s.cfg.auditSchedule()
	return trim.New(trim.Options{
		Stream: s.cfg.Name, Label: s.cfg.DisplayName(), Bucket: o.bucket, Raw: o.raw, Exclusive: o.exclusive(), Limits: limits, Sinks: all, Audited: audited,
		Session: o.session, Gaps: o.gaps, Rejects: o.rejects, Owned: o.checkOwned, Trimmed: o.intake.Trim, Log: s.log,
		HeldBack:   func(bytes int64) { s.opt.Metrics.heldBack(s.cfg.Name, bytes) },
		Quarantine: trim.Quarantine{Retain: time.Duration(q.Retain), To: q.To, Bucket: o.quarantine.bucket, Notices: s.opt.Notices, OpenFormer: q.openFormer},
	})
}
