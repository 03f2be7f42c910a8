package schema

import (
	"strconv"
	"strings"
	"testing"
)

const extendedJSON = `{value: {format: json, others: infer, infer_numbers: double, extended_json: true}}`

func TestWrappersOfExtendedJSONDecideNewColumns(t *testing.T) {
	for _, c := range []struct{ value, typ, cell string }{
		{`{"$numberInt": "-7"}`, "double", `-7`},
		{`{ "$numberLong" : "7" }`, "bigint", `7`},
		{`{"\u0024numberLong": "9223372036854775807"}`, "bigint", `9223372036854775807`},
		{`{"$numberDouble": "1"}`, "double", `1`},
		{`{"$numberDouble": "-Infinity"}`, "double", `"-Infinity"`},
		{`{"$numberDecimal": "1234567890123456789.99"}`, "decimal(38,18)", `1234567890123456789.99`},
		{`{"$numberDecimal": "+.5E+1"}`, "decimal(38,18)", `5`},
		{`{"$numberDecimal": "1E-6176"}`, "text", `"1E-6176"`},
		{`{"$date": 1700000000001}`, "timestamp", `"2023-11-14T22:13:20.001Z"`},
		{`{"$date": {"$numberLong": "-1"}}`, "timestamp", `"1969-12-31T23:59:59.999Z"`},
		{`{"$date": "2012-12-24T12:15:30.5+0100"}`, "timestamp", `"2012-12-24T11:15:30.5Z"`},
		{`{"$oid": "56E1FC72E0C917E9C4714161"}`, "text", `"56e1fc72e0c917e9c4714161"`},
		{`[{"a":{"$date":0}},{"$numberLong":"1"},"{\"$date\":0}"]`, "json", `[{"a":"1970-01-01T00:00:00.000Z"},1,"{\"$date\":0}"]`},
	} {
		d := valuesOf(t, extendedJSON).Decoder(false)
		same(t, cells(t, d, keyed("", `{"v":`+c.value+`}`)), "v="+c.cell)
		shape := d.batch.Shape()
		if got := TypeName(shape.Fields[shape.Index("v")].Type); got != c.typ {
			t.Errorf("%s gets a column of %s, want %s", c.value, got, c.typ)
		}
	}
}

func TestOtherObjectsOfExtendedJSONStayAsTheyAre(t *testing.T) {
	for _, value := range []string{`{"$numberInt":"2147483648"}`, `{"$numberLong":7}`, `{"$numberLong":"7","a":1}`, `{"$numberDouble":"1x"}`,
		`{"$numberDecimal":""}`, `{"$date":"tomorrow"}`, `{"$date":"7"}`, `{"$date":1.5}`, `{"$date":253402300800000}`, `{"$oid":"ab"}`,
		`{"$timestamp":{"t":1,"i":2}}`, `{"$binary":{"base64":"AA==","subType":"00"}}`, `{"$minKey":1}`, `{}`} {
		same(t, cells(t, valuesOf(t, extendedJSON).Decoder(false), keyed("", `{"v":`+value+`}`)), "v="+value)
	}
}

func TestGrowingNumberOfMongoDBStaysInItsColumn(t *testing.T) {
	change := func(value string) string { return event("u", strconv.Quote(`{"bytes":`+value+`}`)) }
	d := valuesOf(t, `{value: {format: json, unwrap: debezium, infer_numbers: double, extended_json: true}}`).Decoder(false)
	same(t, cells(t, d, keyed("", change(`100`))), `bytes=100 _op="u"`)
	same(t, cells(t, d, keyed("", change(`{"$numberLong":"2147483747"}`), "", change(`{"$numberLong":"9007199254740993"}`))),
		`bytes=2.147483747e+09 _op="u"`, `_extra={"bytes":9007199254740993} _op="u"`)
}

func TestFractionBesideALongKeepsTheColumnADouble(t *testing.T) {
	same(t, cells(t, valuesOf(t, extendedJSON).Decoder(false), keyed("", `{"v":{"$numberLong":"7"}}`, "", `{"v":2.5}`)), "v=7", "v=2.5")
}

func TestExtendedJSONNeedsDocuments(t *testing.T) {
	for _, text := range []string{`{value: {format: xml, extended_json: true}}`, `{value: {registry: main, extended_json: true}}`,
		`{value: {format: json}, key: {format: json, extended_json: true}}`} {
		if _, err := loadDecode(text); err == nil || !strings.Contains(err.Error(), "extended_json") {
			t.Errorf("%s gives %v", text, err)
		}
	}
}
