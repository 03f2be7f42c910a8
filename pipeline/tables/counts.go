package tables

import (
	"maps"
	"slices"
)

// Counts say what a table has made of some records.
type Counts struct {
	Written  int64            `json:"written"`  // rows
	Filtered int64            `json:"filtered"` // rows that its where clause dropped
	Rejected int64            `json:"rejected"` // records
	Rules    map[string]int64 `json:"rules"`    // rejected records by rule; the others failed in the query
}

// Tally has counts by table.
type Tally map[string]Counts

// Add adds other counts, and returns the sum. It modifies t unless that is nil.
func (t Tally) Add(more Tally) Tally {
	if t == nil && len(more) > 0 {
		t = Tally{}
	}
	for table, m := range more {
		c := t[table]
		c.Written, c.Filtered, c.Rejected = c.Written+m.Written, c.Filtered+m.Filtered, c.Rejected+m.Rejected
		for rule, n := range m.Rules {
			if c.Rules == nil {
				c.Rules = map[string]int64{}
			}
			c.Rules[rule] += n
		}
		t[table] = c
	}
	return t
}

// Committed counts rows that the tap's sink has made durable.
func (t *Tap) Committed(tally Tally) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.totals.Add(tally)
}

// Status is a table with its place in the graph, and its counts since the process started.
type Status struct {
	Name  string   `json:"name"`
	From  string   `json:"from"`  // a table, or the stream
	Sinks []string `json:"sinks"` // that tap it
	Counts
}

// Status lists the tables in the order of the configuration. A table's counts are those of the sink below
// it that has committed the most. No sink below a table means that it is not computed.
func (g *Graph) Status() []Status {
	all := slices.Clone(g.outline())
	for i := range all {
		s := &all[i]
		s.Rules = maps.Clone(s.Rules)
		for _, t := range g.taps {
			t.mu.Lock()
			if c := t.totals[s.Name]; c.Written+c.Filtered+c.Rejected > s.Written+s.Filtered+s.Rejected {
				s.Written, s.Filtered, s.Rejected = c.Written, c.Filtered, c.Rejected
				maps.Copy(s.Rules, c.Rules)
			}
			t.mu.Unlock()
		}
	}
	return all
}

// describeTables returns the tables without counts.
func (g *Graph) describeTables() (out []Status) {
	for _, table := range g.Tables {
		s := Status{Name: table.Name, Sinks: []string{}, Counts: Counts{Rules: map[string]int64{}}}
		if steps, err := g.chain(table); err == nil {
			s.From = steps[len(steps)-1].query.From()
		}
		for rule := range table.Expect {
			s.Rules[rule] = 0
		}
		for _, t := range g.taps {
			if t.plan != nil && t.plan.nodes[len(t.plan.nodes)-1].Name == table.Name {
				s.Sinks = append(s.Sinks, t.sink)
			}
		}
		out = append(out, s)
	}
	return out
}
