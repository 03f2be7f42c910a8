//go:build e2e

package sql

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/test/servers"
)

// oracleFunctions supply what PostgreSQL lacks. finite and iso fail for the values that twgd is documented
// not to convert. outcomes evaluates a query for each record alone.
const oracleFunctions = `
set timezone = 'UTC'; set jit = off;
create function finite(x anyelement) returns anyelement language plpgsql strict as $$ begin
  if x::text ~* '^\s*[+-]?(nan|inf|infinity)\s*$' then raise 'not finite'; end if; return x; end $$;
create function iso(x text) returns text language plpgsql strict as $$ begin
  if x !~ '^\s*\d{4}-\d\d?-\d\d?([ Tt]\d\d:\d\d(:\d\d(\.\d+)?)?([+-]\d\d(:?\d\d)?)?)?\s*$' then raise 'not ISO 8601'; end if; return x; end $$;
create function try_bigint(x text) returns bigint language plpgsql strict as $$ begin
  return x::bigint; exception when others then return null; end $$;
create function try_decimal(x numeric) returns numeric language plpgsql strict as $$ begin
  return x::numeric(4,1); exception when others then return null; end $$;
create function json_valid(x text) returns boolean language plpgsql strict as $$ begin
  return x::json is not null; exception when others then return false; end $$;
create function outcomes(query text, n int, out code text, out message text, out elements text[]) returns setof record language plpgsql as $$
begin
  execute 'prepare one(int) as select array(' || query || ')';
  for id in 0..n-1 loop
    code := ''; message := ''; elements := '{}';
    begin execute format('execute one(%s)', id) into elements;
    exception when others then code := sqlstate; message := sqlerrm; end;
    return next;
  end loop;
  deallocate one;
end $$;
set plan_cache_mode = force_generic_plan`

// outcome is what PostgreSQL makes of a record.
type outcome struct {
	Code, Message string   // of an error
	Elements      []string // "filtered", "null", or = and a value
}

// forOracle returns q without a where clause, which PostgreSQL would be free to reorder.
func (q generated) forOracle() string {
	return forPostgres(fmt.Sprintf("select case when %s then coalesce('=' || (%s)::text, 'null') else 'filtered' end from orders%s where __kafka_offset = $1 order by %s",
		q.where, q.value, q.text, cmp.Or(q.order, "1")))
}

func forPostgres(s string) string {
	return onlyPostgres.ReplaceAllString(onlyTwgd.ReplaceAllString(s, ""), "$1")
}

func startOracle(t *testing.T) *pgx.Conn {
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	dsn, err := server.NewDatabase(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	db, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close(context.Background()) })
	script := oracleFunctions + ";" + postgresTypes + "; create unlogged table orders (__kafka_offset bigint"
	for _, s := range samples {
		script += ", " + s.name + " " + s.postgres
	}
	if _, err := db.Exec(t.Context(), script+")"); err != nil {
		t.Fatal(err)
	}
	return db
}

func loadOracle(t *testing.T, db *pgx.Conn, rows *table) {
	script := "truncate orders"
	for id, cells := range rows.cells {
		script += fmt.Sprintf("; insert into orders values (%d", id)
		for i, cell := range cells {
			switch s := samples[i]; {
			case cell == nil:
				script += ", null"
			case nested(s.typ):
				script += fmt.Sprintf(`, (json_populate_record(null::orders, '{%q: %s}')).%[1]s`, s.name, *cell)
			default:
				script += ", $v$" + *cell + "$v$"
			}
		}
		script += ")"
	}
	if _, err := db.Exec(t.Context(), script); err != nil {
		t.Fatal(err)
	}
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
	case t.Kind == column.Bytes:
		return `\x`+hex.EncodeToString(v.Bytes()) == want
	case t.Kind == column.Text || t.Kind == column.JSON:
		return string(v.Bytes()) == want
	}
	return strings.Trim(string(v.AppendJSON(nil)), `"`) == want
}

// agreeWithPostgres runs generated queries on both, and compares the type of each, and each record's values,
// indexes, filtered rows or failure. It draws new records for every 100 queries.
func agreeWithPostgres(t *testing.T, seed uint64, queries int) {
	db, g, seen, wrong := startOracle(t), newGenerator(seed), map[string]int{}, 0
	var rows *table
	for n := range queries {
		if n%100 == 0 {
			rows = newTable(g.Uint64(), 25)
			loadOracle(t, db, rows)
		}
		q := g.query()
		p, err := compileFor(rows.Rows, q.String(), nil)
		if err != nil {
			t.Fatalf("%s: %v", q, err)
		}
		found, _ := db.Query(t.Context(), "select * from outcomes($1, $2)", q.forOracle(), len(rows.cells))
		outcomes, err := pgx.CollectRows(found, pgx.RowToStructByPos[outcome])
		if err != nil || len(outcomes) != len(rows.cells) {
			t.Fatalf("%s: %v", q.forOracle(), err)
		}
		compareTypes(t, db, q, p.Fields()[0].Type)
		r := run(t, p, rows.Rows)
		if i := firstDifference(r, outcomes, seen); i >= 0 {
			t.Errorf("%s\n  record %s\n  twgd: %s\n  PostgreSQL: %+v", q, rows.Values.Row(i).AppendJSON(nil), r.byRecord()[i], outcomes[i])
			if wrong++; wrong == 15 {
				t.FailNow()
			}
		}
	}
	t.Logf("%d queries: %v", queries, seen)
	if seen["value"] < 10*queries || seen["error"] < queries || seen["filtered"] < queries || seen["over a limit"] > queries/10 {
		t.Error("the queries exercise too little")
	}
}

func compareTypes(t *testing.T, db *pgx.Conn, q generated, got column.Type) {
	var want string
	err := db.QueryRow(t.Context(), forPostgres("select pg_typeof((select "+q.value+" from orders"+q.text+" where false))::text"), pgx.QueryExecModeSimpleProtocol).Scan(&want)
	ours, _, _ := strings.Cut(TypeName(got), "(")
	if names := strings.NewReplacer("integer", "bigint", " with time zone", "tz", " without time zone", ""); err != nil || names.Replace(want) != names.Replace(ours) {
		t.Fatalf("%s has type %s, and %s in PostgreSQL: %v", q, ours, want, err)
	}
}

// firstDifference returns the first record whose outcome differs, or -1.
func firstDifference(r Result, outcomes []outcome, seen map[string]int) int {
	rowsOf, causes := map[int][]int{}, map[int]string{}
	for row, i := range r.Origin {
		rowsOf[int(i)] = append(rowsOf[int(i)], row)
	}
	for _, f := range r.Failures {
		causes[f.Record] = f.Cause
	}
	for i, want := range outcomes {
		ok := false
		switch cause := causes[i]; {
		case want.Code != "": // among several elements, each may report another one's error first
			seen["error"]++
			ok = cause != "" && len(rowsOf[i]) == 0 && (r.Index != nil || sameError(cause, want))
		case strings.Contains(cause, "does not fit numeric(38,"):
			seen["over a limit"]++
			ok = slices.ContainsFunc(want.Elements, func(value string) bool { return exceeds(value, r.Values.Column(0).Type()) })
		default:
			ok = cause == "" && sameRows(r, rowsOf[i], want.Elements, seen)
		}
		if !ok {
			return i
		}
	}
	return -1
}

// sameError compares the classes of two errors: division by zero, overflow, or an invalid argument.
func sameError(cause string, want outcome) bool {
	const divisionByZero, outOfRange, raised = "22012", "22003", "P0001"
	if strings.HasPrefix(cause, "invalid input") && strings.Contains(want.Message, `" is out of range`) {
		return true // PostgreSQL stops at the overflow in 1e999x
	}
	overflow := strings.Contains(cause, "out of range") || strings.Contains(cause, "too large")
	return want.Code == raised || (cause == "division by zero") == (want.Code == divisionByZero) && overflow == (want.Code == outOfRange)
}

// exceeds reports whether an element has more digits than a decimal column.
func exceeds(element string, t column.Type) bool {
	value, isValue := strings.CutPrefix(element, "=")
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(value, "-"), ".")
	return isValue && (len(whole) > t.Precision-t.Scale || len(strings.TrimRight(fraction, "0")) > t.Scale)
}

func sameRows(r Result, rows []int, elements []string, seen map[string]int) bool {
	for index, want := range elements {
		if want == "filtered" {
			seen[want]++
			continue
		}
		if len(rows) == 0 || r.Index != nil && (int(r.Index[rows[0]]) != index || r.Values.Column(1).Value(rows[0]).Int() != int64(index)) {
			return false
		}
		got := r.Values.Column(0).Value(rows[0])
		if rows = rows[1:]; got.Null() != (want == "null") || !got.Null() && !sameValue(got, want[1:]) {
			return false
		}
		if got.Null() {
			seen["null"]++
		} else {
			seen["value"]++
		}
	}
	return len(rows) == 0
}

func TestAgreesWithPostgres(t *testing.T) { agreeWithPostgres(t, 1, 3000) }

func TestAgreesWithPostgres_Long(t *testing.T) { agreeWithPostgres(t, 2, 100_000) }
