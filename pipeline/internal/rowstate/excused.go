package rowstate

import (
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// Reasons for which an offset needs no row, besides those of the reject log. Audits report them under these names.
const (
	Duplicate = "duplicate" // the record repeats another one
	Deleted   = "deleted"   // the sink has deleted the row because of its age
	Erased    = "erased"    // the sink has rejected the record, and a request has erased it since
	Dismissed = "dismissed" // the sink has rejected the record, and an operator has accepted that
	Restored  = "restored"  // raw was restored, and the sink's row does not come from the record that raw has now
)

// IsReject reports whether a reason means that the sink has rejected the record. That includes any reason that a custom
// sink gives.
func IsReject(reason string) bool {
	switch reason {
	case Duplicate, Deleted, Erased, Dismissed, Restored, rejects.Expired, rejects.Gap:
		return false
	}
	return true
}

// Excused has, by reason, the offsets of one partition that need no row in one sink. Such an offset may still have a row,
// for example after a successful retry.
type Excused map[string]record.SpanSet

// Add excuses some offsets.
func (e Excused) Add(reason string, offsets record.SpanSet) {
	set := e[reason]
	set.Union(offsets)
	e[reason] = set
}

// All returns the offsets of all reasons.
func (e Excused) All() (all record.SpanSet) {
	for _, set := range e {
		all.Union(set)
	}
	return all
}

// Rejected returns the offsets that count as rejected.
func (e Excused) Rejected() (all record.SpanSet) {
	for reason, set := range e {
		if IsReject(reason) {
			all.Union(set)
		}
	}
	return all
}

// CloseRejects stops counting some offsets as rejected. Other reasons still excuse them.
func (e Excused) CloseRejects(offsets record.SpanSet) {
	for reason, set := range e {
		if IsReject(reason) {
			e[reason] = set.Difference(offsets)
		}
	}
}
