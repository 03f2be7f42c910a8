package pipeline

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/internal/completeness"
)

// Completeness says through what time a table has every record that its source had.
type Completeness struct {
	// Through is zero if no such time is known. It may lag, but it never leads.
	Through time.Time `json:"complete_through,omitzero"`
	// HeldBy says why Through does not advance, or why there is none. It may be empty.
	HeldBy string `json:"complete_held_by,omitempty"`
	// Unsupported means that the sink never has such a time. HeldBy has the reason.
	Unsupported bool `json:"complete_unsupported,omitempty"`
}

// latest combines what two nodes say of the same table. Only its keeper knows a time.
func (c Completeness) latest(other Completeness) Completeness {
	if other.Through.After(c.Through) || other.Through.Equal(c.Through) && c.HeldBy == "" {
		return other
	}
	return c
}

// earliest returns the Completeness of several tables together. Its reason names the table.
func earliest(tables []SinkTable) Completeness {
	if len(tables) == 0 {
		return Completeness{}
	}
	oldest := slices.MinFunc(tables, func(a, b SinkTable) int {
		return cmp.Or(a.Through.Compare(b.Through), cmp.Compare(btoi(a.HeldBy == ""), btoi(b.HeldBy == "")))
	})
	if len(tables) > 1 && oldest.HeldBy != "" {
		oldest.HeldBy = oldest.Name + ": " + oldest.HeldBy
	}
	return oldest.Completeness
}

// reportedTables converts the reports of a keeper. The entries say nothing about the tables' states.
func reportedTables(reports []completeness.Report) (tables []SinkTable) {
	for _, r := range reports {
		tables = append(tables, SinkTable{Name: r.Table, Topics: r.Topics, Completeness: Completeness{Through: r.Through, HeldBy: r.HeldBy}})
	}
	return tables
}

// addCompleteness adds the times of the tables that this node keeps to the status of sink i.
func (s *Stream) addCompleteness(k *SinkStatus, o *openStream, i int) {
	if why := s.cfg.whyNoTime(&s.cfg.Sinks[i]); why != "" {
		k.Completeness = Completeness{HeldBy: why, Unsupported: true}
		return
	}
	reports := o.timed[i].Reports()
	if j := slices.IndexFunc(reports, func(r completeness.Report) bool { return r.NotStored != "" }); j >= 0 {
		k.Warnings = append(k.Warnings, "the time through which a table is complete is not stored in it: "+reports[j].NotStored)
	}
	if j := slices.IndexFunc(reports, func(r completeness.Report) bool { return r.NotWithdrawn != "" }); j >= 0 {
		k.Warnings = append(k.Warnings, "a damaged table still shows a time through which it is complete: "+reports[j].NotWithdrawn)
	}
	kept := reportedTables(reports)
	if ability.Of(o.sinks[i]).PerTopic == nil {
		k.Completeness = earliest(kept)
		hasFinding := func(t SinkTable) bool {
			return slices.ContainsFunc(k.Findings, func(f Finding) bool { return f.Topic == "" || slices.Contains(t.Topics, f.Topic) })
		}
		if len(k.Findings) > 0 {
			k.OthersThrough = earliest(slices.DeleteFunc(kept, hasFinding)).Through
		}
		return
	}
	if k.Tables == nil {
		return
	}
	for j := range kept {
		kept[j].State, kept[j].Delay = "live", new(float64) // which leaves the figures of a table that the lane fills unchanged
	}
	k.Tables = joinTables(slices.Concat(k.Tables.Listed, kept))
	k.summarizeTables()
}

// summarizeTables gives a sink with a table for each topic the earliest of their times.
func (k *SinkStatus) summarizeTables() {
	if k.Tables != nil && !k.Unsupported {
		k.Completeness = earliest(k.Tables.Listed)
	}
}

var descComplete = describe("sink_complete_through_seconds",
	"Unix time through which a table has every record that the source had; 0 if none is known yet. One node reports each table. The label table is empty if the sink has only one.", "sink", "table")

func (o *openStream) collectCompleteness(send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for i, k := range o.timed {
		several := o.sinks[i].Traits().Files || ability.Of(o.sinks[i]).PerTopic != nil
		for _, r := range k.Reports() {
			if !several {
				r.Table = ""
			}
			send(descComplete, prometheus.GaugeValue, float64(max(r.Through.Unix(), 0)), o.lanes[i].Name(), r.Table)
		}
	}
}
