package sql

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// inBatches derives the records in batches of random sizes, empty ones included.
func inBatches(t testing.TB, c chain, in Rows, g generator) (outcomes []string, filtered int) {
	for at := 0; at < len(in.Records); {
		end := min(at+g.IntN(1+g.IntN(len(in.Records)+1)), len(in.Records))
		more, n := c.derive(t, in.part(at, end))
		outcomes, filtered, at = append(outcomes, more...), filtered+n, end
	}
	return outcomes, filtered
}

func TestBatchBoundariesChangeNothing(t *testing.T) {
	g, kinds := newGenerator(4), map[string]int{}
	for n := range cases(150) {
		rows, first, second := newTable(g.Uint64(), 30), g.query(), g.query()
		c := compileChain(t, rows.Rows, nil, forTwgd("select orders.*, "+first.value+" as first from orders"+first.text+" where "+first.where))
		query := forTwgd("select first, b, j, items, labels, " + second.value + " as v from orders" + second.text + " where " + second.where)
		rules := map[string]string{"set": "v is not null or b", "ratio": "coalesce(10 / j, 0) < 9"}
		if first.text+second.text != "" {
			rules["second"] = "_twg_index <> 1 or b"
		}
		below := must(Parse(query, rules))
		c = append(c, must(below.Compile(c[0].Fields(), first.text != "", nil)))

		want, filtered := c.derive(t, rows.Rows)
		for range 3 { // the programs keep their buffers
			if got, dropped := inBatches(t, c, rows.Rows, g); !slices.Equal(got, want) || dropped != filtered {
				t.Fatalf("case %d: %s; %s\n in batches: %d filtered, %q\n at once: %d filtered, %q", n, first, query, dropped, got, filtered, want)
			}
		}
		for _, outcome := range want {
			for _, kind := range []string{`"v":`, `"_twg_index":1`, "column v:", "where:", "rule set:", "(element 1)"} {
				kinds[kind] += strings.Count(outcome, kind)
			}
		}
	}
	for kind, n := range kinds {
		if n < 3 {
			t.Errorf("%s occurred only %d times", kind, n)
		}
	}
}

// The length 13,000,000 just fits alone, and no longer with a neighbor.
func TestMemoryLimitIgnoresNeighbors(t *testing.T) {
	in := rowsOf(bigint, "13000000", "1000000", "13500000", "1")
	wantOutcomes(t, in, nil, "select "+terms(5, "octet_length(repeat('x', x))", "+")+" as v from t", `{"v":65000000}`, `{"v":5000000}`, tooLarge, `{"v":5}`)
}

// A stored plan must give the same rows on every processor and with every release. If this test fails and
// the generator has not changed, queries have a new meaning, which needs a new plan version.
func TestResultsAreStable(t *testing.T) {
	if unicode.Version != "17.0.0" { // everything else follows package unicode15
		t.Errorf("regular expressions that ignore case now follow Unicode %s", unicode.Version)
	}
	g, rows, hash := newGenerator(5).original(), newTable(5, 25), sha256.New()
	for range 1000 {
		q := must(Parse(g.query().String(), nil)).Original()
		r := run(t, must(q.Compile(rows.Values.Shape().Fields, false, nil)), rows.Rows)
		for row, i := range r.Origin {
			fmt.Fprintf(hash, "%d %s\n", i, r.Values.Row(row).AppendJSON(nil))
		}
		fmt.Fprintln(hash, r.Filtered, len(r.Failures))
	}
	if got, want := fmt.Sprintf("%.8x", hash.Sum(nil)), "0dfb20c901ddc6d8"; got != want {
		t.Errorf("the digest of the results is %s, want %s", got, want)
	}
}

// In Unicode 15.0, the newer characters in this test have no case and belong to no class.
func TestCharactersAfterUnicode15AreUnassigned(t *testing.T) {
	f := func(expression, input, want string) {
		t.Helper()
		wantOutcomes(t, rowsOf(text, input), nil, "select "+expression+" as v from t", `{"v":`+want+`}`)
	}
	const ramsHorn, capitalRamsHorn = "\u0264", "\uA7CB" // the capital is new in Unicode 16
	const newIdeograph, newEmoji = "\U0002EBF0", "\U0001FAE9"
	f("upper(x)", "é"+ramsHorn, `"É`+ramsHorn+`"`)
	f("lower(x)", "É"+capitalRamsHorn, `"é`+capitalRamsHorn+`"`)
	f("initcap(x)", ramsHorn+"é"+newIdeograph+"é", `"`+ramsHorn+"é"+newIdeograph+`É"`)
	f("x ilike '"+ramsHorn+"'", capitalRamsHorn, "false")
	f(`regexp_replace(x, '\w', '*', 'g')`, "山"+newIdeograph, `"*`+newIdeograph+`"`)
	f(`regexp_replace(x, '[^[:print:]]', '*', 'g')`, "😀"+newEmoji, `"😀*"`)
	f(`regexp_replace(x, '\p{So}', '*', 'g')`, "😀"+newEmoji, `"*`+newEmoji+`"`)
	f(`regexp_replace(x, '[\PL]', '*', 'g')`, "山1"+newIdeograph, `"山**"`)
}
