package sql

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Misfits says, by the name of a column and then by record, where the column lacks a value that the record
// has. Such a value is only in the column _extra. Columns without any have no entry.
type Misfits map[string][]bool

// Misread is a misfit that an expression was evaluated on, and that it therefore took for null.
type Misread struct {
	Record int
	Field  string
}

// columnUse is one place at which a query or a rule uses a column of its input.
type columnUse struct {
	name  string
	cause error // of a rejection
	kept  bool  // the query passes the column on unchanged, together with its misfits

	copied bool // the query selects the column as it is, under any name
}

// using makes e, which is a column of the input, note the misfits of the rows that it is evaluated on.
func using(e *expr) *expr {
	use, eval := &columnUse{name: e.name}, e.eval
	use.cause = fmt.Errorf("the value of field %s does not fit its column; declare a type that fits, and run `twgd apply`", syntax.Quote(e.name))
	e.use, e.eval = use, func(f *frame, rows []int32) *vector {
		f.refuseUnchanged(use, rows)
		if misfit := f.misfits[use.name]; misfit != nil && !use.kept {
			for _, i := range rows {
				if misfit[f.origin[i]] {
					f.misread(i, use)
				}
			}
		}
		return eval(f, rows)
	}
	return e
}

func (f *frame) misread(row int32, use *columnUse) {
	if f.misreads == nil {
		f.misreads = map[Misread]bool{}
	}
	f.misreads[Misread{int(f.origin[row]), use.name}] = true
	if f.RejectMisfits {
		f.fail(row, use.cause)
	}
}

// keepColumns finds the columns whose misfits stay in the result: those that are selected under their own
// name beside _extra, and _key, which contains an _extra of its own.
func (p *Program) keepColumns() {
	var selected []*columnUse
	for n, e := range p.outputs {
		if e.use == nil {
			continue
		}
		if e.use.copied = true; e.use.name == p.fields[n].Name {
			selected = append(selected, e.use)
		}
	}
	extra := slices.ContainsFunc(selected, func(u *columnUse) bool { return u.name == column.Extra })
	for _, use := range selected {
		if use.kept = extra && !fieldname.Among(p.hidden, use.name) || use.name == column.Key; use.kept {
			p.passed = append(p.passed, use.name)
		}
	}
}

// only returns the misfits of some columns.
func (m Misfits) only(names []string) Misfits {
	if len(m) == 0 {
		return nil
	}
	out := Misfits{}
	for _, name := range names {
		if m[name] != nil {
			out[name] = m[name]
		}
	}
	return out
}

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
