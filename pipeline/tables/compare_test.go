package tables

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

var peopleShape = &column.Shape{Fields: []column.Field{
	{ID: 1, Name: "id", Type: column.Type{Kind: column.Int64}},
	{ID: 2, Name: "eMail", Type: column.Type{Kind: column.Text}},
	{ID: 3, Name: "born", Type: column.Type{Kind: column.Date}},
	{ID: 4, Name: "doc", Type: column.Type{Kind: column.JSON}},
	{ID: 5, Name: "mass", Type: column.Type{Kind: column.Float64}},
	{ID: 6, Name: column.Extra, Type: column.Type{Kind: column.JSON}},
}}

// edit returns the tap of the second query, and the hash of the first, which is stored. A query is a chain of tables,
// separated by semicolons and named t0, t1 and so on. The empty one stands for none.
func edit(t *testing.T, was, now string) (*Tap, string) {
	bucket := storetest.NewFaultBucket()
	open := func(query string) *Tap {
		d := Definitions{Stream: "s", Infers: true}
		var last string
		for text := range strings.SplitSeq(query, ";") {
			if text != "" {
				last = fmt.Sprint("t", len(d.Tables))
				d.Tables = append(d.Tables, Config{Name: last, SQL: text})
			}
		}
		tap, err := New(d, bucket, false).Tap("db", last, func(context.Context, record.Partition) (bool, error) { return false, nil })
		if err == nil && last != "" {
			err = tap.graph.storePlan(t.Context(), tap.plan)
		}
		if err != nil {
			t.Fatal(err)
		}
		return tap
	}
	hash := open(was).Plan()
	return open(now), hash
}

func differenceOf(t *testing.T, was, now string) change.Difference {
	tap, hash := edit(t, was, now)
	d, err := tap.CompareIn(t.Context(), hash, "people", peopleShape)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestQueriesWithEqualTokensAreTheSame(t *testing.T) {
	const query = `select id, 'a b' as "Tag" from s`
	for other, want := range map[string]bool{
		"SELECT ID,\n  'a b' AS \"Tag\" -- why\nFROM s /* all */": true,
		`select id, 'a  b' as "Tag" from s`:                       false,
		`select id, 'A b' as "Tag" from s`:                        false,
		`select id, 'a b' as "tag" from s`:                        false,
		`select id, "a b" as "Tag" from s`:                        false,
		"":                                                        false,
	} {
		tap, hash := edit(t, query, other)
		if got, err := tap.SameQuery(t.Context(), hash); got != want || err != nil {
			t.Errorf("%q is the same: %v, %v", other, got, err)
		}
	}
}

func TestOnlyAColumnThatIsComputedFromItselfHasAMask(t *testing.T) {
	const hashed = "select * replace (md5(email) as email) from s"
	for _, c := range []struct{ was, now, columns, cause string }{
		{"", "select * from s", "", ""},
		{"select id, email from s where id > 1", "select email, id from (select * from s where id > 1) as r", "", ""},
		{"", hashed, "eMail", ""},
		{hashed, "select * replace (md5(email) as email, null::date as born) from s", "born", ""},
		{"select email as m from s where email like 'a%'", "select md5(email) as m from s where email like 'a%'", "m", ""},
		{hashed, "select * replace (upper(email) as email) from s", "eMail", "an earlier query has computed"},
		{hashed, "", "eMail", "an earlier query has computed"},
		{"", "select * replace (md5(email || id) as email) from s", "eMail", "alone"},
		{"", "select * replace (md5(email || __kafka_topic) as email) from s", "eMail", ""},
		{"", "select * replace (md5(email || __kafka_partition) as email) from s", "eMail", "alone"},
		{hashed, "select * replace (null as email) from s", "eMail", ""},
		{hashed, "select * replace ('hidden' as email) from s", "eMail", ""},
		{hashed, "select * except (email) from s", "eMail", ""},
		{"", "select * replace (null::json as doc) from s", "doc", ""},
		{"", "select id, born, mass from s", "eMail doc _extra", ""},
		{"", "select * rename (email as mail) from s", "eMail", "is new"},
		{"", `select * replace (case when __kafka_topic = 'cards' then md5("card") else "card" end as "card") from s`, "_extra", ""},
		{"", `select * replace (coalesce("card", 'none') as "card") from s`, "_extra", "is new"},
		{`select * except ("card") from s`, "select * from s", "", "other fields from _extra"},
		{"", "select * replace (md5(header('h')) as email) from s", "eMail", "alone"},
		{"", "select * replace (doc->'a' as doc) from s", "doc", "JSON"},
		{"", hashed + " where id > 1", "eMail", "a filter"},
		{"select * from s where email <> ''", hashed + "; select * from t0 where email <> ''", "eMail", "a filter"},
		{"", "select * except (born) from s", "born", ""},
		{"", `select * except ("card") from s`, "_extra", ""},
		{"", "select *, id + 1 as next from s", "", "is new"},
		{"select *, md5(email) from s", "select *, md5(born::text) from s", "md5", "an earlier query has computed"},
	} {
		d := differenceOf(t, c.was, c.now)
		wrongCause := !strings.Contains(d.Cause, c.cause) || c.cause == "" && (d.Cause != "" || len(d.Masks) != len(d.Columns))
		if strings.Join(d.Columns, " ") != c.columns || wrongCause {
			t.Errorf("from %q to %q: the columns %q differ with the cause %q, want %q and %q", c.was, c.now, d.Columns, d.Cause, c.columns, c.cause)
		}
	}
}

func TestAMaskComputesItsColumnFromAStoredValue(t *testing.T) {
	const failsOnNull = "select id, coalesce(born::text, 'x')::date as day, "
	for _, c := range []struct{ was, now, stored, want string }{
		{"", "select * replace (upper(email) as email) from s", `"a@x"`, `"A@X"`},
		{"", "select * replace (coalesce(s.email, 'none') as email) from s", `null`, `"none"`},
		{"", "select * replace (coalesce(email, 'none') as email) from s", `{"a":1}`, `"none"`},
		{"", "select * replace ('hidden' as email) from s", `"a@x"`, `"hidden"`},
		{"select * replace (md5(email) as email) from s", "select * replace ('hidden' as email) from s", `"0cc1"`, `"hidden"`},
		{"", "select * replace (case when __kafka_topic = 'people' then upper(email) else email end as email) from s", `"a@x"`, `"A@X"`},
		{"", "select * replace (case when __kafka_topic = 'other' then upper(email) else email end as email) from s", `"a@x"`, `"a@x"`},
		{"", "select * from s; select * replace (email || __kafka_topic as email) from (select * from t0) as r", `"a"`, `"apeople"`},
		{"", "select * replace (email::bigint as email) from s", `"a@x"`, `null`},
		{"", "select * replace (extract(year from born)::bigint as born) from s", `"1970-05-06"`, `1970`},
		{"", "select * replace (mass::text as mass) from s", "1" + strings.Repeat("0", 30), `"1e+30"`},
		{"", "with a as (select * replace (upper(email) as email) from s) select * from a; select * replace (email || '!' as email) from t0", `"a"`, `"A!"`},
		{failsOnNull + "email as m from s where id > 1", failsOnNull + "upper(email) as m from s where id > 1", `"a"`, `"A"`},
	} {
		d := differenceOf(t, c.was, c.now)
		if d.Cause != "" || len(d.Masks) != 1 {
			t.Errorf("%q has %d masks: %s", c.now, len(d.Masks), d.Cause)
			continue
		}
		mask, err := d.Masks[0].Compile(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the function reuses its buffers
			got, err := mask([]byte(c.stored))
			if err != nil || string(got.AppendJSON(nil)) != c.want {
				t.Errorf("%q makes %s of %s, want %s: %v", c.now, got.AppendJSON(nil), c.stored, c.want, err)
			}
		}
	}
}
