package sql

import "slices"

// Warning returns the query in which the rules with these names only count the records that break them.
func (q *Query) Warning(names []string) *Query {
	out := *q
	out.warning = names
	return &out
}

// warn counts, by rule, the records with a row for which a warning rule is not true, and keeps them.
func (p *Program) warn(rows Rows) (counts map[string]int64) {
	f := &p.frame
	if p.read(f, rows); f.err != nil {
		return nil
	}
	before := len(f.failures)
	for _, r := range p.warnings {
		p.kept = slices.DeleteFunc(count(p.kept, f.n), func(i int32) bool { return rows.Values.Row(int(i)).Null() })
		r.apply(f, p.kept)
		for _, failure := range f.failures[before:] {
			if f.failed[failure.Record] = false; counts == nil {
				counts = map[string]int64{}
			}
			counts[r.name]++
		}
		f.failures = f.failures[:before]
	}
	return counts
}
