package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
)

// budgeted compiles a query whose records have a budget.
func budgeted(t *testing.T, in Rows, work int64, query string) *Program {
	t.Helper()
	p := compileChain(t, in, nil, query)[0]
	p.Work = work
	return p
}

// listed joins the texts that a format gives for the numbers below n.
func listed(n int, format string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(items, ",")
}

func TestSubscriptBesideElementsTakesLinearWork(t *testing.T) {
	for _, subscript := range []string{"x -> 'tags' ->> (n - 1)", "x -> 'tags' ->> (n - 1 - (x ->> 'count')::int)", "x -> 'byName' ->> ('k' || (n - 1))"} {
		for _, n := range []int{1000, 10_000} {
			document := fmt.Sprintf(`{"count": %d, "tags": [%s], "byName": {%s}}`, n, listed(n, `"t%d"`), listed(n, `"k%d": "t%[1]d"`))
			in := rowsOf(jsonText, document)
			p := budgeted(t, in, MaxWork, "select "+subscript+" as tag from t, unnest(json_elements(x -> 'tags')) with ordinality as e(v, n)")
			r := run(t, p, in)
			if work := p.frame.worked[0]; r.Values.Rows() != n || work < int64(len(document)) || work > 6*int64(len(document)) {
				t.Fatalf("%s: %d rows and %d units of work for %d elements in %d bytes", subscript, r.Values.Rows(), work, n, len(document))
			}
			for i := range n {
				if got := string(r.Values.Column(0).Value(i).Bytes()); got != fmt.Sprint("t", i) {
					t.Fatalf("%s: row %d has %q", subscript, i, got)
				}
			}
		}
	}
}

func TestIndexFindsWhatAScanFinds(t *testing.T) {
	documents := samples[slices.IndexFunc(samples, func(s sample) bool { return s.name == "doc" })].values
	for _, document := range append(slices.Clone(documents), ` [ 1 , "a,]" , [ ] ] `, `[1, 2`, `{"a": 1, "a": 2, "b`, "") {
		items, members := jsonb.IndexElements(document), jsonb.IndexMembers(document)
		for i := int64(-6); i < 6; i++ {
			if got, want := fmt.Sprint(items(i)), fmt.Sprint(jsonb.Element(document, i)); got != want {
				t.Errorf("%s -> %d is %s, want %s", document, i, got, want)
			}
		}
		for _, name := range []string{"a", "b", "c", ""} {
			if got, want := fmt.Sprint(members(name)), fmt.Sprint(jsonb.Member(document, name)); got != want {
				t.Errorf("%s -> %q is %s, want %s", document, name, got, want)
			}
		}
	}
}

func TestRepeatedWorkRejectsOnlyItsRecord(t *testing.T) {
	const budget = 200_000
	fields := []column.Field{field("list", column.ListOf(bigint)), field("s", text), field("labels", column.MapOf(text)), field("doc", jsonText)}
	sizes := []int{20, 1000, 20}
	in := newRows(fields, len(sizes), func(c *column.Column, row, i int) {
		n := sizes[row]
		appendSample(c, []string{numbers(n), strings.Repeat("1,", n), "{" + listed(n, `"%d": "v"`) + "}", "[" + numbers(n) + "," + numbers(n) + "]"}[i])
	})
	for _, expression := range []string{
		"list_contains(list, e)", "split_part(s, ',', n)", "strpos(s, e::text)", "substr(s, n) ~ 'x'", "(regexp_match(substr(s, n), 'x'))[1]",
		"labels[n::text]", "doc -> (n % 2) ->> n", "try_cast(coalesce(s, e::text) as json) is null",
	} {
		p := budgeted(t, in, budget, "select "+expression+" as v from t, unnest(list) with ordinality as u(e, n)")
		got := run(t, p, in).byRecord()
		if !strings.HasPrefix(got[1], "column v: the record needs more than 200000 units of work") || got[0] != got[2] || strings.Count(got[0], `"_twg_index"`) != 20 {
			t.Errorf("%s: %.200q", expression, got)
		}
		if alone := run(t, p, in.part(1, 2)).byRecord(); alone[0] != got[1] {
			t.Errorf("%s: alone %.200q, and with neighbors %.200q", expression, alone[0], got[1])
		}
	}
	for _, cheap := range []string{"s = e::text", "starts_with(s, e::text)", "list[n]", "length(s) + e", "doc -> 0 ->> n"} {
		if r := run(t, budgeted(t, in, budget, "select "+cheap+" as v from t, unnest(list) with ordinality as u(e, n)"), in); len(r.Failures) > 0 {
			t.Errorf("%s: %v", cheap, r.Failures)
		}
	}
}

func TestCancellationStopsAtTheExpensiveRecord(t *testing.T) {
	in := rowsOf(text, "a", strings.Repeat("a", pollWork), "a")
	p := compileChain(t, in, nil, "select length(x) as v from t")[0]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := p.Run(ctx, in, column.NewBatch(&column.Shape{Fields: p.Fields()}))
	if first, last := p.Position(); !errors.Is(err, context.Canceled) || first != 1 || last != 1 {
		t.Errorf("got %v at the records %d to %d", err, first, last)
	}
}
