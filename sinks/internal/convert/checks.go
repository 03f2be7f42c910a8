package convert

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// unfit is in place of the slot for a column that cannot take its field. The sink blocks for such rows, so a check that
// reads it must not reject them.
const unfit = -1

// connectChecks gives each generated column a slot, and notes the slots that the table's expressions read.
func (c *Converter) connectChecks(p *plan) {
	columns := c.table.Schema().Fields()
	for _, col := range columns {
		if c.table.GeneratorOf(col) == nil {
			continue
		}
		if _, vacant := c.vacantColumn(p, col.Name); vacant {
			p.addLoose(col.Name, col)
		}
	}
	p.checks, p.byID = c.table.Checks(), map[int]int{}
	if i, ok := p.byName[mapping.Unchanged]; ok {
		p.byID[mapping.UnchangedID] = i
	}
	for i, at := range c.table.Match(columns, names(p.shape.Fields)) {
		if at < 0 {
			continue
		}
		s, stored := &p.slots[i], mapping.ValueType(columns[at].Type)
		if !takes(stored, s.typ) && (!isNested(s.typ) || s.typ.Kind != stored.Kind) {
			p.byID[columns[at].ID] = unfit
			continue
		}
		if p.byID[columns[at].ID], s.generate = i, c.table.GeneratorOf(columns[at]); s.generate != nil {
			s.target, _ = exactly(columns[at]) // a date or an integer
			p.shape.Fields[i].Type = s.typ
		}
	}
}

// input implements mapping.Row for the current row.
func (r *run) input(id int) (v column.Value, present bool) {
	i, present := r.byID[id]
	if r.undecided = r.undecided || present && i == unfit; !present || i == unfit {
		return v, false
	}
	return r.columns[i].Value(r.current), true
}

// check fills the generated columns of a converted row, and returns why it must be rejected, or "".
func (r *run) check(row int) string {
	r.current = row
	for _, i := range r.filled {
		if s := &r.slots[i]; s.generate != nil {
			if fault := r.generate(i); fault != "" {
				return fmt.Sprintf("column %s is generated, and %s", s.column, fault)
			}
		}
	}
	for _, c := range r.checks {
		if !c.Holds(r.inputs) {
			return c.Violation
		}
	}
	return ""
}

// generate fills a generated column, unless the record has done so.
func (r *run) generate(i int) (fault string) {
	s, to := &r.slots[i], r.columns[i]
	n, valid := s.generate(r.inputs)
	misfit := slices.ContainsFunc(r.loose, func(m member) bool { return m.slot == i && !isNull(m.value) })
	if given := to.Value(r.current); misfit || !given.Null() && (!valid || given.Int() != n) {
		return "the record has another value for it"
	} else if !given.Null() || !valid {
		return ""
	}
	if to.Truncate(r.current); s.typ.Kind == column.Int64 {
		to.AppendInt64(n)
	} else {
		to.AppendInt32(int32(n))
	}
	if s.admits != nil && !s.admits(to, r.current) {
		return "cannot hold the value"
	}
	return ""
}
