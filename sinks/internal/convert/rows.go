package convert

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// Result is a converted batch.
type Result struct {
	// Values has a row for each original one, and shares its unchanged columns.
	Values *column.Batch
	// Misfits counts, by field, the values that are in column.Extra against the user's intention.
	Misfits map[string]int64
	// Rejects says, by offset, why a record cannot be stored. Its rows must not be written.
	Rejects map[int64]string
	// NoValue names a required column that a delete cannot fill, which the table must change for.
	NoValue string
}

// RejectsAll returns why the first record of b with a value is rejected, if all of them are. Otherwise it returns "".
func (r *Result) RejectsAll(b *sinks.Batch) (why string) {
	for i := range slices.Backward(b.Records) {
		if r.Values.Row(i).Null() {
			continue
		}
		if why = r.Rejects[b.Records[i].Offset]; why == "" {
			break
		}
	}
	return why
}

// IsEmpty reports whether Values has a column for a field, and no row with a value has anything in it.
func (r *Result) IsEmpty(field string) bool {
	at := r.Values.Shape().Index(field)
	for row := 0; at >= 0 && row < r.Values.Rows(); row++ {
		if !r.Values.Row(row).Null() && !r.Values.Column(at).Value(row).Null() {
			return false
		}
	}
	return at >= 0
}

// Convert returns the rows of b in the types of the table's columns.
func (c *Converter) Convert(b *sinks.Batch) Result {
	p := c.current()
	if wanted := c.wanted(p, b.Values); len(wanted) > 0 {
		p = c.grow(wanted, false)
	}
	r := c.newRun(p, b)
	if r.rows(); r.lacksExtra && (c.alters || c.table.Has(column.Extra)) {
		r = c.newRun(c.grow(nil, true), b)
		r.rows()
	}
	return r.Result
}

// wanted returns the names in a batch for which the plan must grow.
func (c *Converter) wanted(p *plan, values *column.Batch) (out []string) {
	seen := map[string]bool{}
	if c.open && !c.stored && (p.vacant || slices.ContainsFunc(p.slots, func(s slot) bool { return s.roomy && !s.loose || s.field < 0 })) {
		extra := values.Column(c.shape.Index(column.Extra))
		for row := range values.Rows() {
			for name, value := range json.Members(extra.Value(row).Bytes()) {
				if !seen[string(name)] && !isNull(value) {
					if seen[string(name)] = true; c.wants(p, string(name)) {
						out = append(out, string(name))
					}
				}
			}
		}
	}
	for _, i := range p.omitted {
		if !c.closed && hasValue(values.Column(i)) {
			out = append(out, c.shape.Fields[i].Name)
		}
	}
	if p.vacant && hasDeletes(values) {
		for _, name := range c.keyFields() {
			if _, ok := c.vacantColumn(p, name); ok {
				out = append(out, name)
			}
		}
	}
	return out
}

func hasDeletes(values *column.Batch) bool { return slices.Contains(values.Root().Valid(), 0) }

func hasValue(c *column.Column) bool {
	for row := range c.Rows() {
		if !c.Value(row).Null() {
			return true
		}
	}
	return false
}

// run is the conversion of one batch.
type run struct {
	*plan
	Result
	appender
	batch      *sinks.Batch
	columns    []*column.Column // for each slot
	filled     []int            // the slots whose columns are new
	rebuilds   bool             // the result is a new batch, with a new column.Extra
	required   []int            // the slots that must not be null
	from, keys *column.Column   // the original column.Extra and column.Key; may be nil
	lacksExtra bool             // a record was rejected because the rows have no column.Extra

	current   int         // the row that is being checked
	inputs    mapping.Row // its values
	undecided bool        // a check has read a column that is unfit

	loose  []member // of column.Extra in the current row
	object []byte
}

// member is a field of the current row that is in column.Extra, or would be.
type member struct {
	name   string
	value  []byte
	slot   int  // or -1
	placed bool // its column has all of it
	unfit  bool // a conversion has lost some of it
}

func (c *Converter) newRun(p *plan, b *sinks.Batch) *run {
	r := &run{plan: p, batch: b, Result: Result{Values: b.Values, Misfits: map[string]int64{}, Rejects: map[int64]string{}}}
	r.inputs = r.input
	r.omits = c.closed && !c.stored
	if c.open {
		r.from = b.Values.Column(c.shape.Index(column.Extra))
	}
	if at := c.added(column.Key); at >= 0 {
		r.keys = b.Values.Column(at)
	}
	deletes := hasDeletes(b.Values)
	for i, s := range p.slots {
		if s.required {
			r.required = append(r.required, i)
		}
		if i != p.extra && (s.converts || s.key >= 0 && deletes) {
			r.filled = append(r.filled, i)
		}
	}
	r.rebuilds = len(r.filled)+len(p.omitted) > 0 || r.omits && c.open
	for i, s := range p.slots {
		if slices.Contains(r.filled, i) || i == p.extra && r.rebuilds {
			r.columns = append(r.columns, column.New(s.typ))
		} else {
			r.columns = append(r.columns, b.Values.Column(s.field))
		}
	}
	return r
}

func (r *run) rows() {
	if !r.rebuilds && len(r.required)+len(r.checks) == 0 && r.from == nil {
		return
	}
	original, root := r.batch.Values, column.NewBatch(&column.Shape{})
	for row := range original.Rows() {
		deleted := original.Row(row).Null()
		if r.row(row, deleted); deleted {
			root.AppendNull()
		} else {
			root.EndRows(1)
		}
	}
	if r.rebuilds {
		r.Values = root.Extend(r.shape, r.columns...)
	}
}

func (r *run) row(row int, deleted bool) {
	r.readExtra(row)
	for _, i := range r.filled {
		r.fill(i, row, deleted)
	}
	r.loose = slices.DeleteFunc(r.loose, func(m member) bool { return m.placed || r.omits && (m.slot < 0 || !r.isMisfit(m, row)) })
	if r.rebuilds && r.extra >= 0 {
		r.writeExtra()
	}
	if detail := r.fault(row, deleted); detail != "" {
		r.Rejects[r.batch.Records[row].Offset] = detail
		return
	}
	for _, m := range r.loose {
		if r.isMisfit(m, row) {
			r.Misfits[m.name]++
		}
	}
}

func (r *run) readExtra(row int) {
	if r.loose = r.loose[:0]; r.from == nil {
		return
	}
	for name, value := range json.Members(r.from.Value(row).Bytes()) {
		i, ok := r.byName[string(name)]
		if !ok || i == r.extra {
			i = -1
		}
		r.loose = append(r.loose, member{name: string(name), value: value, slot: i})
	}
}

// fill appends the value of one slot.
func (r *run) fill(i, row int, deleted bool) {
	s, to := &r.slots[i], r.columns[i]
	m := slices.IndexFunc(r.loose, func(m member) bool { return m.slot == i })
	switch r.begin(); {
	case deleted && s.key >= 0:
		r.fromColumn(&s.target, to, r.keys.Child(s.key), row)
		r.restrict(s, to)
	case s.field >= 0 && !r.batch.Values.Column(s.field).Value(row).Null():
		from := r.batch.Values.Column(s.field)
		r.fromColumn(&s.target, to, from, row)
		if r.restrict(s, to); r.lost && m < 0 {
			r.loose = append(r.loose, member{name: r.shape.Fields[i].Name, value: from.Value(row).AppendJSON(nil), slot: i, unfit: true})
		} else if r.lost {
			r.loose[m].unfit = true
		}
	case m >= 0 && s.loose:
		r.fromJSON(&s.target, to, r.loose[m].value)
		r.restrict(s, to)
		r.loose[m].placed = !r.lost
	default:
		to.AppendNull()
	}
}

// restrict replaces the last value of a slot with null if its column does not admit it.
func (r *run) restrict(s *slot, to *column.Column) {
	if last := to.Rows() - 1; s.admits != nil && !s.admits(to, last) {
		r.finish(to, last, false)
	}
}

func (r *run) writeExtra() {
	r.object = r.object[:0]
	for _, m := range r.loose {
		r.object = append(append(column.AppendQuoted(append(r.object, ','), []byte(m.name)), ':'), m.value...)
	}
	if len(r.object) == 0 {
		r.columns[r.extra].AppendNull()
		return
	}
	r.object[0] = '{'
	r.object = append(r.object, '}')
	r.columns[r.extra].AppendBytes(r.object)
}

// fault returns why a converted row must be rejected, or "".
func (r *run) fault(row int, deleted bool) string {
	if violation := r.check(row); violation != "" && !r.undecided {
		return violation
	}
	for _, i := range r.required {
		switch name := r.slots[i].column; {
		case !r.columns[i].Value(row).Null():
		case deleted:
			r.NoValue = name
		case slices.ContainsFunc(r.loose, func(m member) bool { return m.slot == i }):
			return fmt.Sprintf("column %s is required, and cannot hold the value", name)
		default:
			return fmt.Sprintf("column %s is required, and the record has no value for it", name)
		}
	}
	for _, m := range r.loose {
		if r.omits && isNested(r.slots[m.slot].typ) {
			return fmt.Sprintf("column %s cannot hold the value, which may have members that columns: existing keeps out of %s", r.slots[m.slot].column, column.Extra)
		}
	}
	if r.extra < 0 && len(r.loose) > 0 {
		r.lacksExtra = true
		return fmt.Sprintf("column %s cannot hold the value, and the table has no column %s", r.slots[r.loose[0].slot].column, column.Extra)
	}
	return ""
}

// isMisfit is false for what the configuration sends to column.Extra: fields without a column, and the
// undeclared members of a declared struct.
func (r *run) isMisfit(m member, row int) bool {
	switch {
	case isNull(m.value):
		return false
	case m.unfit || !r.batch.ExtraExpected:
		return true
	case m.slot < 0:
		return false
	}
	field := r.slots[m.slot].field
	return field < 0 || !isNested(r.batch.Values.Column(field).Type()) || r.columns[m.slot].Value(row).Null()
}
