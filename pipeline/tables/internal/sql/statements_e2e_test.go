//go:build e2e

package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// statement is a query for twgd, and one that gives PostgreSQL's outcome for the record $1.
type statement struct{ ours, oracle string }

// named passes a value of any type from one query to the next.
func (g generator) named() statement {
	kind := g.one(strings.Fields("int num float text bool date ts tz json jsonb bytes uuid"))
	first := "select *, " + g.expression(kind, 2) + " as named from orders"
	g.lateral = lateral{columns: map[string][]string{kind: {"named", "named", "orders.named"}}}
	q := generated{value: g.expression(kind, 2), where: g.expression("bool", 1)}
	ours := "with orders as (" + first + ") " + q.String()
	if g.IntN(2) == 0 {
		ours = strings.Replace(q.String(), " as v from orders", " as v from ("+first+") as orders", 1)
	}
	return statement{forTwgd(ours), forPostgres("with orders as materialized ("+first+" where __kafka_offset = $1) ") + q.forOracle()}
}

// joined compares values of several types with the key of a lookup. Its conditions cannot fail.
func (g generator) joined() statement {
	on := g.one([]string{"k.id = j and k.word = 'a'", "i = k.id and k.word = s", "k.word = left(s, 1) and k.id = d", "k.id = r::float8 and 'a' = k.word",
		"k.id = n and k.word = coalesce(s, '')", "k.id = j % 3 and k.word = ''"}) + g.one([]string{"", "", " and k.amount > d", " and b"})
	g.lateral = lateral{text: g.one([]string{" join", " left join"}) + " words as k on " + on,
		columns: map[string][]string{"int": {"k.id"}, "num": {"amount"}, "text": {"k.word"}}}
	q := generated{g.expression(g.one([]string{"int", "num", "text"}), g.IntN(2)), "true", g.lateral}
	return statement{q.String(), q.forOracle()}
}

// guarded has a where clause that keeps a function from the values for which it fails.
func (g generator) guarded() statement {
	f := strings.Split(g.one([]string{"json_array_elements_text [", "json_object_keys {", "jsonb_array_elements_text [", "jsonb_object_keys {"}), " ")
	call := f[0] + "(doc::" + strings.Split(f[0], "_")[0] + ")"
	query := g.one([]string{"select VALUE from orders, " + call + " as e", "select VALUE from orders"}) + " where doc::text like '" + f[1] + "%'"
	if strings.Contains(query, " as e") {
		call = "e"
	}
	return statement{strings.Replace(query, "VALUE", call+" as v", 1),
		strings.Replace(query, "VALUE", "to_outcome("+call+")", 1) + " and __kafka_offset = $1"}
}

func loadWords(t *testing.T, db *pgx.Conn) *Lookup {
	script := `create function to_outcome(x text) returns text language sql return coalesce('=' || x, 'null');
		create table words (id bigint, word text, amount numeric(12,2), primary key (id, word))`
	var cells [][]string
	for id := -1; id <= 3; id++ {
		for _, word := range []string{"a", "", "1", "12"} {
			cells = append(cells, []string{fmt.Sprint(id), word, fmt.Sprintf("%d.25", id*len(word))})
			script += fmt.Sprintf("; insert into words values (%d, '%s', %s)", id, word, cells[len(cells)-1][2])
		}
	}
	if _, err := db.Exec(t.Context(), script); err != nil {
		t.Fatal(err)
	}
	rows := newRows([]column.Field{field("id", bigint), field("word", text), field("amount", money)}, len(cells),
		func(c *column.Column, row, i int) { appendSample(c, cells[row][i]) })
	words, refused := NewLookup("words", rows.Values, []int{0, 1})
	if refused != nil {
		t.Fatal(refused)
	}
	return words
}

func TestStatementsAgreeWithPostgres(t *testing.T) {
	db, g, rows, seen := startOracle(t), newGenerator(8), newTable(8, 25), map[string]int{}
	loadOracle(t, db, rows)
	words := loadWords(t, db)
	for n := range 600 {
		s := []func() statement{g.named, g.named, g.named, g.joined, g.joined, g.guarded}[n%6]()
		p, err := must(Parse(s.ours, nil)).Compile(rows.Values.Shape().Fields, false, nil, words)
		if err != nil {
			t.Fatalf("%s: %v", s.ours, err)
		}
		found, _ := db.Query(t.Context(), "select * from outcomes($1, $2)", s.oracle, len(rows.cells))
		outcomes, err := pgx.CollectRows(found, pgx.RowToStructByPos[outcome])
		if err != nil {
			t.Fatalf("%s: %v", s.oracle, err)
		}
		r := run(t, p, rows.Rows)
		// A named value must fit the type of a column, which PostgreSQL does not require.
		r.Failures = slices.DeleteFunc(r.Failures, func(f Failure) bool {
			unfit := f.Part == "column named" && strings.Contains(f.Cause, "does not fit numeric(38,")
			if unfit {
				outcomes[f.Record] = outcome{}
			}
			return unfit
		})
		if i := firstDifference(r, outcomes, seen); i >= 0 {
			t.Errorf("%s\n  record %s\n  twgd: %s\n  PostgreSQL: %+v", s.ours, rows.Values.Row(i).AppendJSON(nil), r.byRecord()[i], outcomes[i])
		}
	}
	if t.Log(seen); seen["value"] < 2000 || seen["error"] < 200 || seen["filtered"] < 200 {
		t.Error("the queries exercise too little")
	}
}
