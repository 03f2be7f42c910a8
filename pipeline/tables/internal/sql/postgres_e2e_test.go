//go:build e2e

package sql

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/test/servers"
)

// oracleFunctions evaluate a query for each row alone. finite and iso fail for the values that twgd is
// documented not to convert.
const oracleFunctions = `
set timezone = 'UTC'; set jit = off;
create function finite(x float8) returns float8 language plpgsql strict as $$ begin
  if x in ('NaN', 'Infinity', '-Infinity') then raise 'not finite'; end if; return x; end $$;
create function iso(x text) returns text language plpgsql strict as $$ begin
  if x !~ '^\s*\d{4}-\d\d?-\d\d?([ T]\d\d:\d\d(:\d\d(\.\d+)?)?([+-]\d\d(:?\d\d)?)?)?\s*$' then raise 'not ISO 8601'; end if; return x; end $$;
create function outcomes(value text, condition text, n int) returns setof text language plpgsql as $$
declare outcome text;
begin
  execute format('prepare one(int) as select case when %s then coalesce(''='' || (%s)::text, ''null'') else ''filtered'' end from orders where id = $1', condition, value);
  for id in 0..n-1 loop
    begin execute format('execute one(%s)', id) into outcome;
    exception when others then outcome := 'error: ' || sqlerrm; end;
    return next outcome;
  end loop;
  deallocate one;
end $$;
set plan_cache_mode = force_generic_plan`

func forPostgres(s string) string {
	return onlyPostgres.ReplaceAllString(onlyTwgd.ReplaceAllString(s, ""), "$1")
}

func loadOracle(t *testing.T, rows *table) *pgx.Conn {
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	db, err := pgx.Connect(t.Context(), server.DSN())
	if err != nil {
		t.Fatal(err)
	}
	script := oracleFunctions + "; create table orders (id int"
	for _, s := range samples {
		script += ", " + s.name + " " + s.postgres
	}
	script += ")"
	for id, cells := range rows.cells {
		script += fmt.Sprintf("; insert into orders values (%d", id)
		for i, cell := range cells {
			if cell == nil {
				script += ", null"
			} else if samples[i].typ.Kind == column.List {
				script += ", '{" + *cell + "}'"
			} else {
				script += ", $v$" + *cell + "$v$"
			}
		}
		script += ")"
	}
	if _, err := db.Exec(t.Context(), script); err != nil {
		t.Fatal(err)
	}
	return db
}

// sameValue compares a stored value with PostgreSQL's text, without the code under test.
func sameValue(v column.Value, want string) bool {
	switch t := v.Type(); {
	case t.Kind == column.Decimal || t.Numeric:
		got, _ := new(big.Rat).SetString(strings.Trim(string(v.AppendJSON(nil)), `"`))
		expected, ok := new(big.Rat).SetString(want)
		return ok && got.Cmp(expected) == 0
	case t.Kind == column.Float64:
		x, err := strconv.ParseFloat(want, 64)
		return err == nil && (math.Float64bits(x) == math.Float64bits(v.Float()) || math.IsNaN(x) && math.IsNaN(v.Float()))
	case t.Kind == column.Timestamp || t.Kind == column.LocalTimestamp:
		at, err := time.Parse(time.DateTime, strings.TrimSuffix(want, "+00"))
		return err == nil && at.UnixMicro() == v.Int()
	case t.Kind == column.Text || t.Kind == column.JSON:
		return string(v.Bytes()) == want
	}
	return strings.Trim(string(v.AppendJSON(nil)), `"`) == want
}

// agreeWithPostgres runs generated queries on both, and compares each row's type, value, filtering or failure.
func agreeWithPostgres(t *testing.T, seed uint64, queries int) {
	rows, g := newTable(seed, 30), newGenerator(seed)
	db, seen, wrong := loadOracle(t, rows), map[string]int{}, 0
	for range queries {
		value, where := g.query()
		query := forTwgd("select " + value + " as v from orders where " + where)
		p, err := compileFor(rows.Rows, query, nil)
		if err != nil {
			t.Fatalf("%s: %v", query, err)
		}
		found, _ := db.Query(t.Context(), "select outcomes($1, $2, $3)", forPostgres(value), forPostgres(where), len(rows.cells))
		outcomes, err := pgx.CollectRows(found, pgx.RowTo[string])
		if err != nil {
			t.Fatalf("%s: %v", forPostgres(value+" where "+where), err)
		}
		var typeName string
		err = db.QueryRow(t.Context(), "select pg_typeof((select "+forPostgres(value)+" from orders where false))::text", pgx.QueryExecModeSimpleProtocol).Scan(&typeName)
		ours, _, _ := strings.Cut(TypeName(p.Fields()[0].Type), "(")
		if names := strings.NewReplacer("integer", "bigint", " with time zone", "tz", " without time zone", ""); err != nil || names.Replace(typeName) != names.Replace(ours) {
			t.Fatalf("%s has type %s, and %s in PostgreSQL: %v", query, ours, typeName, err)
		}
		if row := firstDifference(run(t, p, rows.Rows), outcomes, seen); row >= 0 {
			t.Errorf("%s\n  row %s\n  twgd: %s\n  PostgreSQL: %s", query, rows.Values.Row(row).AppendJSON(nil), run(t, p, rows.Rows).byRecord()[row], outcomes[row])
			if wrong++; wrong == 15 {
				t.FailNow()
			}
		}
	}
	if t.Logf("%d queries: %v", queries, seen); seen["value"] < 10*queries || seen["error"] < queries || seen["filtered"] < queries {
		t.Error("the queries exercise too little")
	}
}

// firstDifference returns the first row whose outcome differs, or -1.
func firstDifference(r Result, outcomes []string, seen map[string]int) int {
	rowOf, causes := map[int]int{}, map[int]string{}
	for row, i := range r.Origin {
		rowOf[int(i)] = row
	}
	for _, f := range r.Failures {
		causes[f.Record] = f.Cause
	}
	for i, want := range outcomes {
		row, written := rowOf[i]
		kind, ok := want, false
		switch value, isValue := strings.CutPrefix(want, "="); {
		case isValue && strings.Contains(causes[i], "does not fit numeric(38,"):
			n, _ := new(big.Rat).SetString(value)
			whole, _, _ := strings.Cut(strings.TrimPrefix(value, "-"), ".")
			kind, ok = "too many digits for a column", len(whole) > 20 || !n.Mul(n, big.NewRat(1e18, 1)).IsInt()
		case isValue:
			kind, ok = "value", written && !r.Values.Column(0).Value(row).Null() && sameValue(r.Values.Column(0).Value(row), value)
		case want == "null":
			ok = written && r.Values.Column(0).Value(row).Null()
		case want == "filtered":
			ok = !written && causes[i] == ""
		default:
			kind, ok = "error", causes[i] != ""
		}
		if seen[kind]++; !ok {
			return i
		}
	}
	return -1
}

func TestAgreesWithPostgres(t *testing.T) { agreeWithPostgres(t, 1, 3000) }

func TestAgreesWithPostgres_Long(t *testing.T) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { agreeWithPostgres(t, 2+seed, 10_000) })
	}
}
