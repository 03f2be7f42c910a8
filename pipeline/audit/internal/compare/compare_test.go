package compare

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// registry has the schema with id i at index i.
type registry []schema.Schema

func (r registry) Schema(_ context.Context, ref schema.Ref) (schema.Schema, error) {
	return r[ref.ID], nil
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func jsonValues() *schema.Values {
	return &schema.Values{Source: registry{{Encoding: schema.JSON}}, Others: json.Extra,
		Columns: []column.Field{{Name: "at", Type: column.Type{Kind: column.Timestamp}},
			{Name: "price", Type: column.Type{Kind: column.Decimal, Precision: 12, Scale: 2}}},
		Conversions: map[string]column.Conversion{"at": {Epoch: time.Millisecond, EmptyIsNull: true}, "price": {Round: column.RoundNearest}}}
}

// compareWith compares a value with a row of a table, given as JSON. The column state has a default.
func compareWith(t *testing.T, c *Comparer, value, columns string) *Result {
	t.Helper()
	stored, err := datum.ParseJSON(`{"_twg_record_id":"00000000-0000-0000-0000-000000000000","__kafka_topic":"","__kafka_partition":0,` +
		`"__kafka_offset":0,"__kafka_tombstone":false,` + columns[1:])
	check(t, err)
	row := sinks.StoredRow{Layout: &sinks.RowLayout{Typed: true, UserDefined: true}, Values: stored.Items}
	for _, v := range stored.Items {
		row.Layout.Columns = append(row.Layout.Columns, sinks.StoredColumn{Name: v.Name, HasDefault: v.Name == "state"})
	}
	var result Result
	check(t, c.Compare(t.Context(), Record{Record: &record.Record{Value: []byte(value)}}, row, &result))
	return &result
}

func TestPlacement(t *testing.T) {
	config := jsonValues()
	f := func(value, columns string, want ...Key) {
		t.Helper()
		var got []Key
		for _, tally := range compareWith(t, New(config, false), value, columns).Tallies() {
			got = append(got, tally.Key)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s stored as %s: got %v, want %v", value, columns, got, want)
		}
	}
	f(`{"id":4711,"State":"paid","n":null}`, `{"id":4711.0,"state":"paid","n":null}`)
	f(`{"id":4711,"state":"paid"}`, `{"id":1,"state":"new","_extra":{"id":4711,"state":"paid"}}`, Key{Differs, "id"}, Key{Differs, "state"})
	f(`{"id":1,"city":"Bonn"}`, `{"id":1,"city":null}`, Key{Differs, "city"})
	f(`{"a":1,"b":2}`, `{"a":2,"b":1}`, Key{Differs, "a"}, Key{Differs, "b"})
	f(`{"id":9007199254740993}`, `{"id":9007199254740992}`, Key{Differs, "id"})
	f(`{"zip":"01067","v":"1.0"}`, `{"zip":1067,"v":"1.00"}`, Key{Differs, "v"}, Key{Differs, "zip"})
	f(`{"n":null}`, `{"n":0,"state":"new","mine":1}`, Key{Differs, "n"}, Key{Unexplained, "mine"}, Key{Defaulted, "state"})

	f(`{"n":2.5,"m":1}`, `{"n":null,"_extra":{"n":2.5,"m":1}}`, Key{Misfit, "n"}, Key{Extra, "m"})
	f(`{"n":2.5}`, `{"_extra":{"n":2,"x":1}}`, Key{Differs, "_extra.n"}, Key{Differs, "_extra.x"}, Key{Extra, "n"})
	f(`{"n":2.5}`, `{"_extra":null}`, Key{Lost, "n"})
	f(`{"n":2.5}`, `{"id":null}`, Key{Dropped, "n"})
	f(`{"t":5,"T":5}`, `{"t":5,"_extra":{"t":5}}`, Key{Extra, "t"})
	f(`{"T":7,"t":5}`, `{"t":5,"_extra":{"T":7}}`, Key{Extra, "T"})
	f(`{"__kafka_offset":9}`, `{"_extra":{"__kafka_offset":9}}`, Key{Extra, "__kafka_offset"})

	f(`{"d":{"a":[1e2,NaN],"b":null}}`, `{"d":{"b":null,"a":[100,"NaN"]}}`)
	for _, changed := range []string{`{"a":["1"]}`, `{"a":[1,1]}`, `{"a":[1],"b":null}`, `{"A":[1]}`, `{}`} {
		f(`{"d":{"a":[1]}}`, `{"d":`+changed+`}`, Key{Differs, "d"})
	}

	f(`{"at":1500,"price":"+0.305"}`, `{"at":"1970-01-01T00:00:01.5Z","price":0.31}`)
	f(`{"at":1500,"price":"+0.305"}`, `{"at":"1970-01-01T00:25:00Z","price":0.30}`, Key{Differs, "at"}, Key{Differs, "price"})
	f(`{"at":""}`, `{"at":null}`)
	f(`{}`, `{"__kafka_tombstone":true}`, Key{Differs, "__kafka_tombstone"})
	f(`{`, `{"id":1}`, Key{Undecodable, ""})

	config.Others = json.Ignore
	f(`{"price":1,"city":"Bonn"}`, `{"price":null,"city":null}`, Key{Differs, "price"}, Key{Ignored, "city"})
}

func TestDetail(t *testing.T) {
	for hide, want := range map[bool]string{false: `at .a\x1b[1] raw has "x", the sink has "y"`, true: "raw has ***, the sink has ***"} {
		r := compareWith(t, New(jsonValues(), hide), `{"d":{"a\u001b":[0,"x"]}}`, `{"d":{"a\u001b":[0,"y"]}}`)
		if got := r.Tallies()[0].Detail; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestResultIsBounded(t *testing.T) {
	var r Result
	for i := range int64(1000) {
		r.Add(Extra, fmt.Sprint(i, strings.Repeat("x", 1000)), i)
	}
	all := r.Tallies()
	if len(all) != maxNames+1 || all[0].Name != OtherNames || all[0].Count != 900 || len(all[0].Offsets) != maxOffsets || len(all[1].Name) > 2*maxShown {
		t.Errorf("%d tallies, starting with %+v", len(all), all[0])
	}
}

func TestMergedResultsAreLikeOne(t *testing.T) {
	var whole, merged Result
	for part := range int64(4) {
		partial := Result{partial: true}
		for offset := 90 * part; offset < 90*part+90; offset++ {
			for _, r := range []*Result{&whole, &partial} {
				r.Add(Extra, fmt.Sprint(offset*7%150), offset)
			}
		}
		merged.merge(&partial)
	}
	if !reflect.DeepEqual(merged.Tallies(), whole.Tallies()) {
		t.Errorf("the tallies differ, and begin with %+v and %+v", merged.Tallies()[0], whole.Tallies()[0])
	}
}

func TestAColumnThatAnEarlierPartitionFeedsExplainsNoValue(t *testing.T) {
	stray := func() *Result { return compareWith(t, New(jsonValues(), false), `{}`, `{"n":1,"mine":1}`) }
	results := []*Result{stray(), compareWith(t, New(jsonValues(), false), `{"n":1}`, `{"n":1}`), stray()}
	fed := Join(results)
	if before, after := results[0].Tallies(), results[2].Tallies(); before[1].Key != (Key{Unexplained, "n"}) || after[0].Key != (Key{Differs, "n"}) || after[0].Detail == "" || !fed("n") || fed("mine") {
		t.Errorf("got %+v and %+v", before[1], after[0])
	}
}
