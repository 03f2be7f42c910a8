package sparksql

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// example is a row. The column absent is not in it, and has a default.
type example struct {
	names   []string
	columns []*column.Column
}

func newExample() *example {
	e := &example{}
	add := func(name string, t column.Type) *column.Column {
		e.names, e.columns = append(e.names, name), append(e.columns, column.New(t))
		return e.columns[len(e.columns)-1]
	}
	add("n", column.Type{Kind: column.Int64}).AppendInt64(9007199254740993)
	add("none", column.Type{Kind: column.Int32}).AppendNull()
	add("price", column.Type{Kind: column.Decimal, Precision: 9, Scale: 2}).AppendDecimal(column.Int128From(-150))
	add("x", column.Type{Kind: column.Float64}).AppendFloat64(0.1)
	add("nan", column.Type{Kind: column.Float64}).AppendFloat64(math.NaN())
	add("f", column.Type{Kind: column.Float32}).AppendFloat32(0.1)
	add("a b", column.Type{Kind: column.Text}).AppendBytes([]byte("né"))
	add("ok", column.Type{Kind: column.Bool}).AppendBool(true)
	add("date", column.Type{Kind: column.Date}).AppendInt32(-1)
	add("ts", column.Type{Kind: column.Timestamp}).AppendInt64(-1)
	add("raw", column.Type{Kind: column.Bytes}).AppendBytes([]byte{1})
	return e
}

func (e *example) resolve(name string) (Column, error) {
	if i := slices.Index(e.names, name); i >= 0 {
		return Column{ID: i, Type: e.columns[i].Type()}, nil
	} else if name == "absent" {
		return Column{ID: -1, Type: column.Type{Kind: column.Int64}, Default: "7"}, nil
	}
	return Column{}, errors.New("no such column")
}

func (e *example) row(id int) (v column.Value, present bool) {
	if id < 0 {
		return v, false
	}
	return e.columns[id].Value(0), true
}

var conditions = map[string][]string{
	"true": {"n > 9007199254740992", "n < 99999999999999999999", "n <> 9007199254740992.5", "price = - 1.5", "-2 < price and price < n", "x = 0.1", "nan > x", "nan = nan",
		"f > x", "f < 0.5", "`a b` > 'nz'", "LENGTH(`a b`) == 2", "ok", "ok = TRUE", "date = '1969-12-31'", "date < DATE '1970-01-01'", "ts::date = date",
		"ts > '1969-12-31 23:59:59.5'", "ts < TIMESTAMP '1970-01-01T01:00:00+01:00'", "year(ts) = 1969 AND month(date) = 12 AND day(ts) = 31 AND hour(ts) = 23",
		"none IS NULL", "raw IS NOT NULL", "none <=> NULL", "none > 0 OR ok", "ok or not ok and false", "absent IN (1, NULL, 7)", "absent BETWEEN 7 AND 8", "NOT absent = 8"},
	"false": {"none > 0 AND NOT ok", "none <=> 1", "absent NOT IN (7)", "absent NOT BETWEEN 7 AND 8", "(ok or not ok) and false", "x > nan"},
	"null":  {"none > 0", "none > 0 AND ok", "NOT ok OR none > 0", "absent NOT IN (1, NULL)", "n = NULL"},
}

func TestConditionsHaveThreeValues(t *testing.T) {
	e := newExample()
	for want, texts := range conditions {
		for _, text := range texts {
			holds, err := Condition(text, e.resolve)
			fails, _ := Condition("NOT ("+text+")", e.resolve)
			if err != nil || holds(e.row) != (want == "true") || fails(e.row) != (want == "false") {
				t.Errorf("%s is not %s: %v", text, want, err)
			}
		}
	}
}

func TestDoubtfulConditionsAreRefused(t *testing.T) {
	for _, text := range []string{"", "n", "n >", "n > 0)", "n + 1 > 0", "n > 1e3", "n > 1L", "n = '1'", "n > x", "f = 0.1", `"n" > 0`, "`a b` = 'it''s'", "`a b` = 'a\\n'",
		"`a b` LIKE 'a%'", "n NOT NULL", "ts > date", "date = '1969-12-31 01:00:00'", "ts > '2026'", "raw = raw", "s.member > 0", "ts < current_timestamp()", "n > 0 -- comment",
		"CAST(n AS DATE) IS NULL", "CAST(ts AS STRING) IS NULL", "n > 0 AND n", strings.Repeat("(", 1000) + "ok" + strings.Repeat(")", 1000)} {
		if _, err := Condition(text, newExample().resolve); err == nil {
			t.Errorf("%.50s was accepted", text)
		}
	}
}

func TestDefaultsAreSpelledAsInIceberg(t *testing.T) {
	price := column.Type{Kind: column.Decimal, Precision: 9, Scale: 2}
	for _, c := range []struct {
		text string
		to   column.Type
		want string // empty for an error
	}{{"-1", price, "-1.00"}, {"0.125", price, ""}, {"1.0", column.Type{Kind: column.Int32}, "1"}, {"(2)", column.Type{Kind: column.Float64}, "2"},
		{"'2026-01-02'", column.Type{Kind: column.Date}, "2026-01-02"}, {"'2026-01-02'", column.Type{Kind: column.LocalTimestamp}, "2026-01-02T00:00:00.000000"},
		{"FALSE", column.Type{Kind: column.Bool}, "false"}, {"1", column.Type{Kind: column.Text}, ""}, {"'a'", column.Type{}, ""}, {"current_date", column.Type{Kind: column.Date}, ""}} {
		if got, err := Default(c.text, c.to); (err != nil) != (c.want == "") || err == nil && *got != c.want {
			t.Errorf("%s as %v: got %v, %v", c.text, c.to, got, err)
		}
	}
}

// A condition and its negation never both hold, and parentheses change nothing.
func FuzzExpression(f *testing.F) {
	for _, texts := range conditions {
		for _, text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		e := newExample()
		for _, c := range e.columns {
			_, _ = Default(text, c.Type()) // it must not panic
		}
		holds, err := Condition(text, e.resolve)
		if err != nil || len(text) > maxLength/2 || strings.Count(text, "(") > maxDepth/2 {
			return
		}
		if fails, err := Condition("NOT ("+text+")", e.resolve); err != nil || holds(e.row) && fails(e.row) {
			t.Errorf("the negation holds too, or is refused: %v", err)
		}
	})
}
