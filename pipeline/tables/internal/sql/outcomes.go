package sql

import (
	"cmp"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// outcomeFields are the columns of Query.Outcomes.
var outcomeFields = []column.Field{{ID: 1, Name: "rule", Type: text}, {ID: 2, Name: "action", Type: text}, {ID: 3, Name: column.RowIndex, Type: integer}}

// Outcomes returns the query that has, instead of the rows of q, a row for each record and rule that it breaks. Its rules
// reject nothing. A record for which the query itself fails is still rejected.
func (q *Query) Outcomes() *Query {
	out := *q
	out.outcomes = true
	return &out
}

// affectsRows reports whether the result of a rule can change the rows of the query.
func (q *Query) affectsRows(r rule) bool { return q.outcomes || !slices.Contains(q.warning, r.name) }

// breach is a rule that a record breaks.
type breach struct {
	record       int32
	rule, action string
}

// evaluateOutcomes runs the query and lists the outcomes of its rules. A row that breaks none counts as filtered.
func (p *Program) evaluateOutcomes(f *frame, in Rows, out *column.Batch) Result {
	p.checked.Truncate(0)
	result := p.evaluate(f, in, p.checked)
	if f.err != nil {
		return result
	}
	rows, passed := p.listOutcomes(result.Rows, out)
	return Result{Rows: rows, Filtered: result.Filtered + passed}
}

// listOutcomes appends to out the rules that some rows of the query break. A record's rejecting rules come first, and
// rules of one kind are in the order of their names. passed counts the rows whose records break none.
func (p *Program) listOutcomes(rows Rows, out *column.Batch) (_ Rows, passed int) {
	f := &p.frame
	result := Rows{Partition: rows.Partition, Records: rows.Records, Values: out, Origin: []int32{}, Index: []int32{}}
	if p.read(f, rows); f.err != nil {
		return result, 0
	}
	var all []breach
	broken := map[int32]int32{} // the number of rules, by record
	for _, kind := range []struct {
		action string
		checks []check
	}{{"reject", p.rules}, {"warn", p.warnings}} {
		for _, r := range kind.checks {
			for _, record := range p.breaking(r, rows) {
				all = append(all, breach{record, r.name, kind.action})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b breach) int { return cmp.Compare(a.record, b.record) })
	for _, o := range all {
		r := &rows.Records[o.record] // sinks get its metadata with each row
		if f.spend(r.Size()-int64(len(r.Value))+int64(len(o.rule)+len(o.action))) != nil {
			return result, 0
		}
		out.Column(0).AppendBytes([]byte(o.rule))
		out.Column(1).AppendBytes([]byte(o.action))
		out.Column(2).AppendInt32(broken[o.record])
		_ = out.EndRow() // spend stops long before a batch is full
		result.Origin, result.Index = append(result.Origin, o.record), append(result.Index, broken[o.record])
		broken[o.record]++
	}
	for _, record := range rows.Origin {
		if broken[record] == 0 {
			passed++
		}
	}
	return result, passed
}
