package tables

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// checkedTables has a table with rules, its outcomes, and a query of those.
func checkedTables(query string, expect, warn map[string]string) Definitions {
	return Definitions{Stream: "orders", Tables: []Config{
		{Name: "clean", SQL: query, Expect: expect, Warn: warn},
		{Name: "checks", Outcomes: "clean"},
		{Name: "warnings", SQL: "select rule from checks where action = 'warn'"},
	}}
}

func tapOf(t *testing.T, g *Graph, table string) *Tap {
	t.Helper()
	tap, err := g.Tap(table, table, func(context.Context, record.Partition) (bool, error) { return false, nil })
	if err != nil {
		t.Fatal(err)
	}
	return tap
}

// rowsOf returns the rows of a table for the records 0 to 6, each after its offset, and then the rejects.
func rowsOf(t *testing.T, d Definitions, table string) string {
	t.Helper()
	w := tapOf(t, New(d, storetest.NewFaultBucket(), false), table).Worker(false)
	decoding := Decoding{Decode: new(offsetDecoder).decode, Reject: func(b *sinks.Batch, i int, _, detail string) sinks.Reject {
		return sinks.Reject{Offset: b.Records[i].Offset, Detail: detail}
	}}
	for {
		s, ok := w.Derive(t.Context(), offsetBatch(7), decoding)
		if !ok {
			if _, err := w.Prepare(t.Context()); err != nil {
				t.Fatal(err)
			}
			continue
		}
		var lines []string
		for row, r := range s.Rows.Records {
			line := fmt.Sprint(r.Offset)
			for i := range s.Rows.Values.Shape().Fields {
				line += " " + strings.Trim(string(s.Rows.Values.Column(i).Value(row).AppendJSON(nil)), `"`)
			}
			lines = append(lines, line)
		}
		for _, r := range s.Rejects {
			lines = append(lines, fmt.Sprint(r.Offset, " ", r.Detail))
		}
		return strings.Join(lines, "; ")
	}
}

func TestOutcomesHaveEachRuleThatARecordBreaks(t *testing.T) {
	d := checkedTables("select n, 12 / (n - 1) as part from orders where n <> 6",
		map[string]string{"small": "n < 4", "not_five": "n <> 5"}, map[string]string{"odd": "n % 2 = 1", "divides": "6 / n > 0"})
	for table, want := range map[string]string{
		"checks": "0 divides warn 0; 0 odd warn 1; 2 odd warn 0; 4 small reject 0; 4 odd warn 1; 5 not_five reject 0; 5 small reject 1; " +
			"1 table checks, column part: division by zero",
		"warnings": "0 divides 0; 0 odd 1; 2 odd 0; 4 odd 1; 1 table checks, column part: division by zero",
	} {
		if got := rowsOf(t, d, table); got != want {
			t.Errorf("table %s has\n%s, want\n%s", table, got, want)
		}
	}
}

func TestOutcomesCountARecordWithSeveralRowsOnce(t *testing.T) {
	d := checkedTables("select e from orders, unnest(array[n, n + 1, n + 2]) as e", map[string]string{"small": "e < 7"}, nil)
	if got, want := rowsOf(t, d, "checks"), "5 small reject 0; 6 small reject 0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEditOfAnyRuleChangesTheOutcomes(t *testing.T) {
	const query = "select n from orders"
	bucket, rule := storetest.NewFaultBucket(), map[string]string{"small": "n < 4"}
	was := tapOf(t, New(checkedTables(query, nil, rule), bucket, false), "checks")
	if err := was.graph.storePlan(t.Context(), was.plan); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		tables  Definitions
		differs bool
	}{
		"condition":      {checkedTables(query, nil, map[string]string{"small": "n < 5"}), true},
		"name":           {checkedTables(query, nil, map[string]string{"tiny": "n < 4"}), true},
		"action":         {checkedTables(query, rule, nil), true},
		"checked value":  {checkedTables("select n + 1 as n from orders", nil, rule), true},
		"another column": {checkedTables("select n, n + 1 as more from orders", nil, rule), false},
	} {
		now := tapOf(t, New(c.tables, bucket, false), "checks")
		d, err := now.CompareIn(t.Context(), was.Plan(), "people", offsetShape)
		if err != nil || d.Other != c.differs {
			t.Errorf("after an edit of the %s, the difference is %+v: %v", name, d, err)
		}
		before, _ := now.graph.Revision(t.Context(), was.Plan())
		if after, err := now.graph.Revision(t.Context(), now.Plan()); before == after || err != nil {
			t.Errorf("an edit of the %s keeps the revision: %v", name, err)
		}
	}
	if was.plan.stored.Version != outcomesVersion {
		t.Errorf("the plan has version %d, which an earlier release would run", was.plan.stored.Version)
	}
}

func TestOutcomesNeedATableWithRules(t *testing.T) {
	rule := map[string]string{"small": "n < 4"}
	for want, table := range map[string]Config{
		"":                          {Outcomes: "clean"},
		"did you mean clean":        {Outcomes: "claen"},
		"plain has no rules":        {Outcomes: "plain"},
		"orders has no rules":       {Outcomes: "orders"},
		"checks has no rules":       {Outcomes: "checks"},
		"cannot be combined":        {Outcomes: "clean", SQL: "select n from orders"},
		"with sql, expect or warn":  {Outcomes: "clean", Warn: maps.Clone(rule)},
		"missing required key: set": {},
	} {
		table.Name = "checks"
		d := Definitions{Stream: "orders", Tables: []Config{{Name: "clean", SQL: "select n from orders", Expect: rule}, {Name: "plain", SQL: "select n from orders"}, table}}
		var got []string
		d.Check(func(_, _, text string) { got = append(got, text) })
		if (want == "") != (len(got) == 0) || want != "" && !slices.ContainsFunc(got, func(text string) bool { return strings.Contains(text, want) }) {
			t.Errorf("%+v is reported as %q, want %q", table, got, want)
		}
	}
}

func TestMistakeIsReportedAtTheCheckedTable(t *testing.T) {
	d := checkedTables("select n from orders", map[string]string{"small": "missing < 4"}, nil)
	_, err := New(d, nil, true).Shape(t.Context(), d.Tables[1], offsetShape)
	if err == nil || !strings.HasPrefix(err.Error(), "table clean, rule small") {
		t.Errorf("got %v", err)
	}
}
