package proof

import (
	"github.com/stream-arrow/twgd/internal/record"
)

// Increment describes, in offsets of one sink, how an incremental audit has kept pace with the stream.
type Increment struct {
	New     int64 // written since the previous audit
	Gained  int64 // verified for the first time
	Skipped int64 // still unverified, because the audit had no time to compare them
	Expired int64 // deleted by retention before they were verified
}

// Step is what an incremental audit has seen and done in one partition of a sink.
type Step struct {
	Written  record.SpanSet // the sink's coverage
	Retained record.Span    // the offsets that neither raw nor the sink has deleted
	Since    int64          // audits ignore the offsets below it
	Before   record.SpanSet // verified according to the checkpoint
	Selected record.SpanSet // for this audit's comparison
	After    record.SpanSet // verified now
}

// Add adds the offsets of a partition.
//
// Audits compare the newest offsets first. Therefore, the offsets above the verified ones are new, and a gap between
// verified ones was skipped. The offsets below them all are history that predates the audits, and never count as expired.
func (inc *Increment) Add(s Step) {
	wanted := record.Span{From: max(s.Retained.From, s.Since), To: s.Retained.To}
	unverified := s.Written.Difference(s.Before)
	inc.Gained += s.After.Intersection(unverified).Within(wanted).Len()
	inc.Skipped += unverified.Difference(s.Selected).Within(wanted).Len()

	verified := s.Before.Spans()
	if len(verified) == 0 {
		inc.New += unverified.Within(wanted).Len()
		return
	}
	inc.New += unverified.Within(record.Span{From: verified[len(verified)-1].To, To: s.Retained.To}).Len()
	if s.Since <= s.Retained.From { // otherwise the user has given up the older offsets before retention reached them
		inc.Expired += unverified.Within(record.Span{From: verified[0].From, To: s.Retained.From}).Len()
	}
}
