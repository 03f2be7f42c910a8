package sql

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Unchanged says, by the name of a column and then by record, where an update has left out a value that it
// did not change. The column is null there. A query may select such a value as it is, but any other use
// rejects the record.
type Unchanged map[string][]bool

// refuseUnchanged rejects the records of the rows in which a column's value is left out.
func (f *frame) refuseUnchanged(use *columnUse, rows []int32) {
	left := f.in.Unchanged[use.name]
	if left == nil || use.copied {
		return
	}
	cause := fmt.Errorf("the update leaves out the unchanged value of %s; set REPLICA IDENTITY FULL on the source table", syntax.Quote(use.name))
	for _, i := range rows {
		if left[f.origin[i]] {
			f.reject(i, cause)
		}
	}
}

// passUnchanged returns the entries of the selected columns, under their new names.
func (p *Program) passUnchanged(in Unchanged) (out Unchanged) {
	if len(in) == 0 {
		return nil
	}
	out = Unchanged{}
	for n, e := range p.outputs {
		if e.use != nil && in[e.use.name] != nil {
			out[p.fields[n].Name] = in[e.use.name]
		}
	}
	return out
}

// Source returns the column of the input that the program selects under a name, or "" if it computes that.
func (p *Program) Source(name string) string {
	for n, e := range p.outputs {
		switch {
		case p.fields[n].Name != name || e.use == nil:
		case p.inner != nil:
			return p.inner.Source(e.use.name)
		default:
			return e.use.name
		}
	}
	return ""
}

// Filters reports whether the query may drop a row.
func (q *Query) Filters() bool {
	return slices.ContainsFunc(q.tree.Chain(), func(s *syntax.Select) bool {
		return s.Where != nil || slices.ContainsFunc(s.Joins, func(j syntax.Join) bool { return !j.Outer })
	})
}
