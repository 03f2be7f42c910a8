package pipeline

import (
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Inherit makes s report the findings that an earlier run of its stream knew, until s is open and has read them itself.
// Call it before s is used.
func (s *Stream) Inherit(earlier *Stream) {
	o, _ := earlier.state()
	if o == nil {
		s.inherited = earlier.inherited
		return
	}
	s.inherited = map[string][]Finding{}
	for i, l := range o.lanes {
		s.inherited[l.Name()] = earlier.describeFindings(o, i)
	}
}

// addFindings adds those of sink i to its status, and warns if they may be unknown or ignored.
func (s *Stream) addFindings(k *SinkStatus, o *openStream, i int) {
	k.Findings = s.describeFindings(o, i)
	if why := o.findings.Unknown(); why != "" {
		k.Warnings = append(k.Warnings, "it is unknown whether a table is damaged: "+why)
	}
	if len(k.Findings) == 0 {
		return
	}
	holders, _ := o.raw.Holders()
	if j := slices.IndexFunc(holders, func(h raw.Holder) bool { return !h.ReadsFindings }); j >= 0 {
		k.Warnings = append(k.Warnings, "node "+holders[j].Node+" has run an earlier release, which may call a table with a finding complete; upgrade it")
	}
}

// withdrawDamaged takes the times from the damaged tables of a sink. It follows each merge, because a node that has not
// read a finding yet still reports a time, and the later time wins.
func (k *SinkStatus) withdrawDamaged() {
	damage := map[string]*Finding{} // by table; "" for all
	for i, f := range slices.Backward(k.Findings) {
		if f.Class == change.Damage && !k.Unsupported {
			damage[f.Table] = &k.Findings[i]
			k.Completeness = Completeness{HeldBy: f.String()}
		}
	}
	if len(damage) == 0 || k.Tables == nil {
		return
	}
	tables := slices.Clone(k.Tables.Listed)
	for i := range tables {
		for _, name := range []string{"", tables[i].Name} {
			if f := damage[name]; f != nil {
				tables[i].Damaged, tables[i].Completeness = true, Completeness{HeldBy: f.String()}
			}
		}
	}
	k.Tables = joinTables(tables)
}

// worstFinding describes the first finding of the worst class, and returns that class. Both are empty if there is none.
func (st *Status) worstFinding() (text string, _ change.Class) {
	var all []Finding
	for _, k := range st.Sinks {
		all = findings.Merge(all, k.Findings)
	}
	switch len(all) {
	case 0:
		return "", ""
	case 1:
		return all[0].String(), all[0].Class
	}
	return fmt.Sprintf("%s (1 of %d findings); %s", all[0].Text, len(all), all[0].Remedy), all[0].Class
}

var descFindings = describe("sink_findings",
	"Open findings about the tables of a sink, counted once for each topic and kind. The class is damage, loss or doubt. Every node reports all of them.", "sink", "class")

func (s *Stream) collectFindings(o *openStream, send func(*prometheus.Desc, prometheus.ValueType, float64, ...string)) {
	for i, l := range o.lanes {
		counts := map[change.Class]float64{}
		for _, f := range s.describeFindings(o, i) {
			counts[f.Class]++
		}
		for _, class := range change.Classes {
			send(descFindings, prometheus.GaugeValue, counts[class], l.Name(), string(class))
		}
	}
}
