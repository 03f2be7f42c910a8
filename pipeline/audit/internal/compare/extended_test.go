package compare

import (
	"strconv"
	"testing"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

func TestDocumentsInExtendedJSON(t *testing.T) {
	event := func(document string) string { return `{"op":"c","after":` + strconv.Quote(document) + `}` }
	auditChangesWith(t, schema.Schema{Encoding: schema.JSON}, func(v *schema.Values) { v.ExtendedJSON = true }, []forgery{
		{`1`, event(`{"long":{"$numberLong":"9007199254740993"}}`), `993`, `992`, "long"},
		{`1`, event(`{"price":{"$numberDecimal":"19.990"}}`), `990`, `991`, "price"},
		{`1`, event(`{"ratio":{"$numberDouble":"NaN"}}`), `NaN`, `Infinity`, "ratio"},
		{`1`, event(`{"at":{"$date":1700000000001}}`), `001`, `002`, "at"},
		{`1`, event(`{"_id":{"$oid":"56e1fc72e0c917e9c4714161"}}`), `161`, `162`, "_id"},
		{`1`, event(`{"items":[{"at":{"$date":"2012-12-24T12:15:30Z"}}]}`), `30Z`, `30+01:00`, "items"},
		{`1`, event(`{"far":{"$date":253402300800000}}`), `800000`, `800001`, "far"},
	})
}

// FuzzExtendedJSON checks that the decoder of the sinks and that of the audit find the same values in a document.
func FuzzExtendedJSON(f *testing.F) {
	for _, value := range []string{`{"$numberInt":"-7"}`, `{"$numberLong":"+07"}`, `{"$numberDouble":"-inf"}`, `{"$numberDecimal":"-00.E+3"}`,
		`{"$date":-1}`, `{"$date":{"$numberLong":"1"}}`, `{"$date":"2012-12-24T12:15:30.5+0100"}`, `{"$date":"0001-01-01T00:00:00+01:00"}`,
		`{"\u0024oid":"56E1FC72E0C917E9C4714161"}`, `[{"a":{"$date":0},"b":NaN},"$"]`, `{"$date":1,"$date":2}`, `{"$date":{"$date":1}}`} {
		f.Add(value)
	}
	shape, _ := (&column.Shape{}).Grow([]column.Field{{Name: "v", Type: column.Type{Kind: column.JSON}}}, column.Rules{Extra: true})
	f.Fuzz(func(t *testing.T, value string) {
		document, rows := `{"v":`+value+`}`, column.NewBatch(shape)
		program, err := json.Format{Extended: true, Wrapped: map[string]column.Kind{}}.Compile(codec.Schema{}, shape)
		check(t, err)
		if program.Append(rows, []byte(document)) != nil || !utf8.ValidString(value) {
			return
		}
		want, err := datum.ParseJSON(document)
		if err != nil {
			return
		}
		unwrapExtended(&want)
		got, err := datum.ParseJSON(string(rows.Column(0).Value(0).AppendJSON(nil)))
		check(t, err)
		if got.String() != want.Member("v").String() {
			t.Errorf("the sinks get %v, and the audit expects %v", got, want.Member("v"))
		}
	})
}
