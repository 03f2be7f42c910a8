package pipeline

import (
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
)

// This file has the metrics and status fields that are kept under their former names.

var descBudgetAlias = describe("flow_budget_bytes", "Deprecated: use twg_budget_used_bytes.")

// SinkGaps has the deprecated fields of a sink's status. Their successors are behind_records and the
// metric twg_recovery_backlog_windows.
type SinkGaps struct {
	GapRecords     Count `json:"gap_records"`     // offsets that the sink lacks, except those in this node's queue
	BacklogWindows Count `json:"backlog_windows"` // recovery windows that are missing
}

// sinkGaps returns those fields for sink i, whose other fields are in st.
func (s *Stream) sinkGaps(o *openStream, i int, st *Status) *SinkGaps {
	gaps := SinkGaps{st.Sinks[i].Behind, Unknown}
	if o.source != nil {
		gaps = laneGaps(o.lanes[i], st.Partitions, int64(s.cfg.Recovery.Window))
	}
	if o.shared {
		gaps.BacklogWindows = backlogWindows(o.agents[i])
	}
	return &gaps
}

func laneGaps(l *lane.Lane, partitions []PartitionStatus, window int64) (sum SinkGaps) {
	for _, p := range partitions {
		gaps, known := l.Gaps(p.Partition, p.raw())
		if !known {
			return SinkGaps{Unknown, Unknown}
		}
		var windows record.SpanSet
		for _, gap := range gaps {
			sum.GapRecords += Count(gap.Len())
			windows.Add(record.Span{From: gap.From / max(window, 1), To: (gap.To-1)/max(window, 1) + 1})
		}
		sum.BacklogWindows += Count(windows.Len())
	}
	return sum
}

func backlogWindows(a *recovery.Agent) Count {
	if !a.Found() {
		return Unknown
	}
	return Count(a.Backlog().Windows)
}

// plus adds the fields of another node. Each node that knows the backlog knows all of it.
func (g *SinkGaps) plus(other *SinkGaps) *SinkGaps {
	if g == nil || other == nil { // a node of a release without them
		return nil
	}
	return &SinkGaps{add(g.GapRecords, other.GapRecords), max(g.BacklogWindows, other.BacklogWindows)}
}
