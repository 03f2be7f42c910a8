package sql

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/fieldname"
)

// awaiting compiles a query for a stream that infers its columns.
func awaiting(in Rows, query string, rules map[string]string) (*Program, error) {
	q, _ := must(Parse(query, rules)).Awaiting(fieldname.Inferred(jsoncodec.Format{Others: jsoncodec.Infer, ByValue: true, Doubles: true}))
	return q.Compile(in.Values.Shape().Fields, false, nil)
}

// statusAnd returns one record, whose columns after status are null.
func statusAnd(more ...column.Field) Rows {
	return newRows(append([]column.Field{field("status", text)}, more...), 1, func(c *column.Column, _, i int) {
		if i == 0 {
			c.AppendBytes([]byte("paid"))
		} else {
			c.AppendNull()
		}
	})
}

func TestRecordHasTheSameRowBeforeAndAfterAFieldArrives(t *testing.T) {
	before := statusAnd()
	after := statusAnd(field("coupon", text), field("discount", double), field("parent_id", bigint), field("details", jsonText), field("gift", boolean))
	for query, want := range map[string]string{
		"select status, coupon, t.discount as off from t":                                           `{"status":"paid"}`,
		"select coalesce(discount, 1) / 2 as half, coalesce(parent_id, 1) / 2 as whole from t":      `{"half":0.5,"whole":0}`,
		"select coalesce(upper(coupon), 'none') as c, round(discount * 2) as d from t":              `{"c":"none"}`,
		"select case when gift then coupon end as c, coupon::text is null as missing from t":        `{"missing":true}`,
		"select status, details ->> 'a' as a, details['b'] as b from t where not details ? 'c'":     "",
		"select status, details - 'ssn' as cleaned from t":                                          `{"status":"paid"}`,
		"select status from t left join lateral json_array_elements_text(details) as e on true":     `{"status":"paid","_twg_index":0}`,
		"with a as (select status, coupon as code from t) select * from a where code is null":       `{"status":"paid"}`,
		"with a as (select * except (\"gift\") from t) select coalesce(coupon, status) as c from a": `{"c":"paid"}`,
	} {
		var programs []*Program
		for _, in := range []Rows{before, after} {
			p, err := awaiting(in, query, nil)
			if err != nil {
				t.Fatalf("%s: %v", query, err)
			}
			if got := run(t, p, in).byRecord()[0]; got != want {
				t.Errorf("%s with %d columns gives %s, want %s", query, len(in.Values.Shape().Fields), got, want)
			}
			programs = append(programs, p)
		}
		for _, early := range programs[0].Fields() {
			if !slices.ContainsFunc(programs[1].Fields(), func(late column.Field) bool {
				return late.Name == early.Name && TypeName(late.Type) == TypeName(early.Type)
			}) {
				t.Errorf("%s: column %s does not keep the type %s", query, early.Name, TypeName(early.Type))
			}
		}
		if len(programs[0].Absent()) == 0 || len(programs[1].Absent()) > 0 {
			t.Errorf("%s: absent are %v, and later %v", query, programs[0].Absent(), programs[1].Absent())
		}
	}
}

func TestProbableMistakeIsNotAnAbsentField(t *testing.T) {
	for query, want := range map[string]string{
		"select to_jsonb(o) as j from t as o":                                `has no column "o"`,
		"select * except (staus) from t":                                     `did you mean "status"?`,
		"select staus from t":                                                `did you mean "status"?`,
		"select status from t where stauts = 'paid'":                         `did you mean "status"?`,
		`select status from t where status <> "test"`:                        "strings take single quotes",
		"with a as (select status from t) select coupon from a":              `table a has no column "coupon"`,
		`with a as (select * except ("coupon") from t) select coupon from a`: `table a has no column "coupon"`,
	} {
		if _, err := awaiting(statusAnd(), query, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestFieldInExtraIsNotTakenForNull(t *testing.T) {
	extras := []string{`{"coupon": null, "other": 1}`, `{"Coupon": "SPRING"}`}
	in := newRows([]column.Field{field(column.Extra, jsonText)}, 2, func(c *column.Column, row, _ int) { appendSample(c, extras[row]) })
	p := must(awaiting(in, "select coupon is null as none from t", nil))
	run(t, p, in.part(0, 1))
	if _, err := p.Run(t.Context(), in, column.NewBatch(&column.Shape{Fields: p.Fields()})); err == nil || !strings.Contains(err.Error(), "only in _extra") {
		t.Errorf("got %v", err)
	}
}

func TestUnchangedFieldWithoutAColumnIsNotTakenForNull(t *testing.T) {
	in := statusAnd()
	in.Unchanged = Unchanged{"biography": {true}}
	p := must(awaiting(in, "select biography is null as none from t", nil))
	if _, err := p.Run(t.Context(), in, column.NewBatch(&column.Shape{Fields: p.Fields()})); err == nil || !strings.Contains(err.Error(), "unchanged value") {
		t.Errorf("got %v", err)
	}
}

func TestWarningRulesCountRecordsAndKeepThem(t *testing.T) {
	in := rowsOf(column.ListOf(bigint), `["1","2"]`, `["0","0","3"]`, `["-1","0"]`, `[null]`)
	rules := map[string]string{"natural": "n >= 0 or n is null", "divides": "6 / n > 0", "small": "n < 2"}
	q := must(Parse("select n from t, unnest(x) as n", rules)).Warning([]string{"divides", "small"})
	r := run(t, must(q.Compile(in.Values.Shape().Fields, false, nil)), in)
	if r.Values.Rows() != 6 || len(r.Failures) != 1 || r.Failures[0].Rule != "natural" || !maps.Equal(r.Warnings, map[string]int64{"divides": 2, "small": 3}) {
		t.Errorf("got %q and the warnings %v", r.byRecord(), r.Warnings)
	}
}

func TestExcludedFieldWithoutAColumnIsRemovedAndNamed(t *testing.T) {
	in := payments()
	p := must(awaiting(in, "select * except (card, addr, cvc) from t", nil))
	if got := run(t, p, in).byRecord()[0]; got != `{"id":1,"_extra":{"new":1}}` || !slices.Equal(p.Absent(), []string{"cvc"}) {
		t.Errorf("got %s; absent are %v", got, p.Absent())
	}
}

func TestOnlyAQuotedFieldThatIsSelectedReplacedOrRenamedIsOptional(t *testing.T) {
	for query, optional := range map[string]bool{
		`select "coupon" as code from t`:                                         true,
		`select * replace (coalesce(status, "coupon") as "coupon") from t`:       true,
		`select * rename ("coupon" as code) from t`:                              true,
		`select coupon from t`:                                                   false,
		`select upper("coupon") as code from t`:                                  false,
		`select "coupon" from t where "coupon" is null`:                          false,
		`select * replace (upper("coupon") as status) from t`:                    false,
		`with a as (select "coupon" from t) select * from a where "coupon" = ''`: false,
	} {
		if p := must(awaiting(statusAnd(), query, nil)); len(p.Absent()) != 1 || (p.FirstAbsent() == nil) != optional {
			t.Errorf("%s: absent are %v, and the mistake is %v", query, p.Absent(), p.FirstAbsent())
		}
	}
}
