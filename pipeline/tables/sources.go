package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Sources is Traits.Sources for the stored rows of a partition. A rewrite assigns its plan to all offsets, although
// the rows that are older than raw keep their values. certain is false if a row may therefore follow a plan that does
// not select the field. The result is not safe for concurrent use.
func (t *Tap) Sources(ctx context.Context, p record.Partition) (func(offset int64, column string) (field string, certain bool), error) {
	list, err := t.graph.bucket.List(ctx, t.folder(p), "", 0)
	if err != nil {
		return nil, err
	}
	h := planHistory{plans: map[string]*plan{}, sources: map[[2]string]string{}}
	for _, e := range slices.Backward(list) {
		s, err := t.readScheduleAt(ctx, p, e.Key)
		if err != nil {
			return nil, err
		}
		h.schedules = append(h.schedules, s)
		for _, w := range s.Switches {
			h.plans[w.Plan], err = t.graph.loadPlan(ctx, w.Plan)
			if err != nil {
				return nil, err
			}
		}
	}
	return h.fieldOf, nil
}

// planHistory has all plans that a sink has had for a partition.
type planHistory struct {
	schedules []*schedule // the newest first
	plans     map[string]*plan
	sources   map[[2]string]string // by plan and column
}

func (h planHistory) fieldOf(offset int64, column string) (field string, certain bool) {
	if len(h.schedules) == 0 { // the row was written without a query
		return column, true
	}
	certain = true
	for _, s := range h.schedules {
		hash, _ := s.at(offset)
		source := h.source(hash, column)
		if source != "" && field != "" && source != field {
			return "", false
		}
		field = cmp.Or(field, source)
		certain = certain && source != ""
		last := s.Switches[len(s.Switches)-1]
		if last.From > 0 && offset >= last.From { // the row was written after this switch
			break
		}
	}
	return field, certain
}

func (h planHistory) source(hash, column string) string {
	source, known := h.sources[[2]string{hash, column}]
	if known {
		return source
	}
	source = column
	for _, n := range slices.Backward(h.plans[hash].nodes) {
		source = n.query.Selects(source)
	}
	h.sources[[2]string{hash, column}] = source
	return source
}
