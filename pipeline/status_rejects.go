package pipeline

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
)

// ReasonDuplicate is the reason for records that were dropped as duplicates.
const ReasonDuplicate = rowstate.Duplicate

// Rejecting describes a sink's current series of rejects, which ends after five minutes without one.
type Rejecting struct {
	Records int64  `json:"records"`
	Cause   string `json:"cause"` // of a record with the most frequent reason
}

// plus adds the rejects of another node. Either may be nil.
func (r *Rejecting) plus(other *Rejecting) *Rejecting {
	if r == nil || other == nil {
		return cmp.Or(r, other)
	}
	sum := &Rejecting{Records: r.Records + other.Records, Cause: r.Cause}
	if other.Records > r.Records {
		sum.Cause = other.Cause
	}
	return sum
}

// rejectSummary describes the sink that is rejecting the most records. It returns "" if none is, or if all were repaired.
func (st *Status) rejectSummary() string {
	rejecting := slices.DeleteFunc(slices.Clone(st.Sinks), func(k SinkStatus) bool { return k.Rejecting == nil })
	if len(rejecting) == 0 || st.Quarantine.Records == 0 {
		return ""
	}
	k := slices.MaxFunc(rejecting, func(a, b SinkStatus) int { return cmp.Compare(a.Rejecting.Records, b.Rejecting.Records) })
	return fmt.Sprintf("sink %s has rejected %s recently (%s); see `twgd quarantine causes`", k.Name, records(Count(k.Rejecting.Records)), k.Rejecting.Cause)
}

// quarantineStatus returns the counts of the reject log, which continue after a restart. They are unknown
// until the log has been read.
func quarantineStatus(log *rejectlog.Log, sinks []string) (q QuarantineStatus, drops map[string]int64) {
	q.Records = Unknown
	for _, n := range log.Shed() {
		q.Shed += Count(n)
	}
	counts := log.Unrepaired()
	if counts == nil {
		return q, nil
	}
	q.Records = 0
	drops = map[string]int64{}
	bySink := map[string]Count{}
	for c, n := range counts {
		if !unresolved.IsReject(c.Reason) {
			drops[c.Reason] += n
		} else if slices.Contains(sinks, c.Sink) {
			bySink[c.Sink] += Count(n)
			q.Records = max(q.Records, bySink[c.Sink])
			q.Rejects = append(q.Rejects, RejectCount{c.Sink, c.Reason, n})
		}
	}
	if n, exact := log.OpenRecords(); exact {
		q.Records = Count(n)
	}
	slices.SortFunc(q.Rejects, func(a, b RejectCount) int {
		return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Sink, b.Sink), cmp.Compare(a.Reason, b.Reason))
	})
	return q, drops
}
