package postgres

import "slices"

// rowGroup is the rows of one COPY. Rows that need the defaults of different columns cannot share one,
// because a column gets its default only if the statement omits it.
type rowGroup struct {
	rows    []int
	columns []int    // of the plan
	kept    []string // the omitted columns that keep their values; see plan.keepsDefaults
	deletes bool     // the rows delete their keys from a table of latest rows
	vacates bool     // with deletes: the rows are updates, which delete the keys that they had before
}

// survey checks the typed rows of a load before they are sent. It skips values that always fit.
type survey struct {
	*placer
	groups  []rowGroup
	used    []bool // for each column of the plan: some row is sent with it
	misfits []int  // rows that have a misfit
	// homeless is true if some field has no column, so that a column added to the table would matter.
	homeless bool

	defaults []byte // for each column of the plan: 0 if the current row is sent with it, and otherwise why not
	buffer   []byte
}

// The reasons for which a row omits a column.
const (
	getsDefault = 1
	keepsValue  = 2
)

// surveyRows rejects the rows that do not fit the table, and groups the others.
func (l *load) surveyRows(rows []int, p *plan) *survey {
	s := &survey{placer: newPlacer(l, p), used: slices.Clone(p.mapped), defaults: make([]byte, len(p.columns))}
	groups := map[string]int{}
	for _, i := range rows {
		if l.rows[i].sibling && l.isRefused(i) {
			continue
		}
		if k, m := s.check(i); m != exact {
			l.refuseRecord(i, m.in(p.columns[k].name))
			continue
		}
		g, ok := groups[string(s.defaults)]
		if !ok {
			g = len(s.groups)
			groups[string(s.defaults)], s.groups = g, append(s.groups, rowGroup{})
			if g == 0 { // usually the only one
				s.groups[0].rows = make([]int, 0, len(rows))
			}
		}
		s.groups[g].rows = append(s.groups[g].rows, i)
		s.homeless = s.homeless || len(s.loose)+len(s.at.extra) > 0
		if s.hasMisfit(i) {
			s.misfits = append(s.misfits, i)
		}
	}
	for defaults, g := range groups {
		if len(l.refused) > 0 { // a later row may have rejected its record
			s.groups[g].rows = slices.DeleteFunc(s.groups[g].rows, l.isRefused)
		}
		for k, used := range s.used {
			if used && defaults[k] == 0 {
				s.groups[g].columns = append(s.groups[g].columns, k)
			}
			if defaults[k] == keepsValue {
				s.groups[g].kept = append(s.groups[g].kept, p.columns[k].name)
			}
		}
	}
	return s
}

// check places the values of row i. If the row must be rejected, it returns the column and the reason.
func (s *survey) check(i int) (column int, m mismatch) {
	s.seek(i)
	clear(s.defaults)
	for _, k := range s.at.checked {
		if s.claims[k] == 0 {
			if m := s.checkColumn(k); m != exact {
				return k, m
			}
		}
	}
	for n := range s.loose {
		if k := s.loose[n].column; k != noField && s.claims[k] == n+1 {
			s.used[k] = true
			if m := s.checkColumn(k); m != exact {
				return k, m
			}
		}
	}
	return noField, exact
}

func (s *survey) checkColumn(k int) (m mismatch) {
	c := &s.plan.columns[k]
	if s.plan.keepsDefaults && c.hasDefault() && !c.inKey && slices.Contains(s.load.changes[s.row].Unchanged, c.name) {
		s.defaults[k] = keepsValue
		return exact
	}
	switch s.buffer, m = s.cell(s.buffer[:0], k); {
	case m == exact:
	case m == noValue && c.hasDefault() && (c.required() || s.at.sources[k].field == noField):
		s.defaults[k] = getsDefault
	case m == noValue && !c.required():
	case !s.plan.spills(c, m):
		return m
	}
	return exact
}

// written returns the columns of the plan that any group is sent with.
func (s *survey) written() (columns []int) {
	for k, used := range s.used {
		if used {
			columns = append(columns, k)
		}
	}
	return columns
}
