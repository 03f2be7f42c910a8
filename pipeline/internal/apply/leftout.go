package apply

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// This file lets a plan or a repair continue without the tables that it cannot inspect.

// leaveOut returns the tables with which a request continues, and sets r.leftOut to the others. An edit must reach
// all tables, so it leaves none out. If no table can be inspected, the fault is that of the whole sink.
func (r *rebuilder) leaveOut(states []rebuild.TableState) ([]rebuild.TableState, error) {
	r.leftOut = nil
	usable := slices.DeleteFunc(slices.Clone(states), func(t rebuild.TableState) bool { return whyUninspected(&t) != "" })
	if r.opt.Narrow || len(usable) == 0 {
		for _, t := range states {
			if t.Err != nil {
				return nil, t.Err
			}
		}
		return states, nil
	}
	for _, t := range states {
		if reason := whyUninspected(&t); reason != "" {
			r.leftOut = append(r.leftOut, change.Uninspected{Table: t.Name, Topics: record.TopicNames(t.Partitions), Reason: reason})
		}
	}
	return usable, nil
}

// whyUninspected returns the error or the refusal of a table, or "". A refusal of changes belongs to their edit.
func whyUninspected(t *rebuild.TableState) string {
	switch {
	case t.Err != nil:
		return ReasonOf(t.Err)
	case len(t.Changes) > 0:
		return ""
	}
	return t.Refusal
}

func tablesOf(states []rebuild.TableState) (tables []rebuild.Table) {
	for _, t := range states {
		tables = append(tables, t.Table)
	}
	return tables
}

// inspectedCoverage returns what the open sink covers, apart from the tables that are left out.
func (r *rebuilder) inspectedCoverage(ctx context.Context) (rebuild.Offsets, error) {
	job := *r.job
	job.Partitions = slices.DeleteFunc(slices.Clone(job.Partitions), func(p record.Partition) bool { return r.leftOut.Has(p.Topic) })
	return job.Coverage(ctx)
}

// inspectedExtents returns the extents of raw without those of the tables that the plan of a sink leaves out.
func inspectedExtents(raw map[record.Partition]record.Span, k *change.Sink) map[record.Partition]record.Span {
	raw = maps.Clone(raw)
	maps.DeleteFunc(raw, func(p record.Partition, _ record.Span) bool { return k.LeftOut.Has(p.Topic) })
	return raw
}
