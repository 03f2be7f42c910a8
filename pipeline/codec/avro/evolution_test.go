package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// topic grows one shape with each schema that it decodes.
type topic struct {
	format codec.Format
	shape  *column.Shape
}

func topicWith(columns ...column.Field) *topic {
	shape, _ := (&column.Shape{}).Grow(columns, column.Rules{})
	return &topic{Format{}, shape}
}

// expect compares the row of a value with want. Unless want is an object, it is part of the error.
func (c *topic) expect(t *testing.T, s codec.Schema, value []byte, want string) {
	t.Helper()
	fields, err := c.format.Fields(s)
	if err != nil {
		t.Fatal(err)
	}
	c.shape, _ = c.shape.Grow(fields, column.Rules{})
	p, err := c.format.Compile(s, c.shape)
	if err != nil {
		t.Fatal(err)
	}
	b := column.NewBatch(c.shape)
	if err := p.Append(b, value); err != nil {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %q, want %s", s.Text, err, want)
		}
	} else if got := string(b.Row(0).AppendJSON(nil)); got != want {
		t.Errorf("%s into %s: got %s, want %s", s.Text, describe(c.shape.Fields), got, want)
	}
}

func of(k column.Kind, fields ...column.Field) column.Type {
	return column.Type{Kind: k, Fields: fields}
}

func named(name string, t column.Type) column.Field { return column.Field{Name: name, Type: t} }

func recordOf(name, fields string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
}

func decimalOf(precision, scale string) string {
	return `{"type":"bytes","logicalType":"decimal","precision":` + precision + `,"scale":` + scale + `}`
}

func debezium(carrier, name string) string {
	return fmt.Sprintf(`{"type":%q,"connect.version":1,"connect.name":"io.debezium.%s"}`, carrier, name)
}

func double(v float64) []byte  { return binary.LittleEndian.AppendUint64(nil, math.Float64bits(v)) }
func unscaled(v int64) []byte  { return sized(binary.BigEndian.AppendUint64(nil, uint64(v))) }
func inColumn(v string) string { return `{"f":` + v + `}` }
func inExtra(v string) string  { return `{"_extra":{"f":` + v + `}}` }

var money = column.Type{Kind: column.Decimal, Precision: 10, Scale: 2}

const (
	millis = `{"type":"long","logicalType":"timestamp-millis"}`
	someID = "123e4567-e89b-12d3-a456-426614174000"
)

func TestConversionByValue(t *testing.T) {
	for _, c := range []struct {
		column column.Type
		schema string
		value  []byte
		want   string
	}{
		{money, decimalOf("12", "4"), unscaled(95000), inColumn("9.50")},
		{money, decimalOf("12", "4"), unscaled(12345), inExtra("1.2345")},
		{money, decimalOf("64", "1"), unscaled(-15), inColumn("-1.50")},
		{money, `"double"`, double(19.99), inColumn("19.99")},
		{money, `"double"`, double(math.NaN()), inExtra(`"NaN"`)},
		{money, `"long"`, long(1e8), inExtra("100000000")},
		{of(column.Int64), `"double"`, double(2), inColumn("2")},
		{of(column.Int64), `"double"`, double(2.5), inExtra("2.5")},
		{of(column.Int64), `"double"`, double(1 << 60), inColumn("1152921504606846976")},
		{of(column.Int64), `"double"`, double(1 << 63), inExtra("9.223372036854776e+18")},
		{of(column.Int64), `"string"`, sized("53111"), inColumn("53111")},
		{of(column.Int64), `"string"`, sized("01067"), inExtra(`"01067"`)},
		{of(column.Int64), `"string"`, sized("1e3"), inExtra(`"1e3"`)},
		{of(column.Int64), `"string"`, sized(""), inExtra(`""`)},
		{of(column.Int64), millis, long(0), inExtra(`"1970-01-01T00:00:00Z"`)},
		{of(column.Float64), `"long"`, long(1<<53 + 1), inExtra("9007199254740993")},
		{of(column.Float64), decimalOf("12", "4"), unscaled(199900), inColumn("19.99")},
		{of(column.Float64), decimalOf("20", "18"), unscaled(1e18 + 1), inExtra("1.000000000000000001")},
		{of(column.Bool), `"int"`, long(1), inColumn("true")},
		{of(column.Bool), `"long"`, long(0), inColumn("false")},
		{of(column.Bool), `"int"`, long(2), inExtra("2")},
		{of(column.Bool), `"string"`, sized("1"), inExtra(`"1"`)},
		{of(column.Int32), `"boolean"`, []byte{1}, inColumn("1")},
		{money, `"boolean"`, []byte{0}, inColumn("0.00")},
		{of(column.Bool), `"string"`, sized("no"), inExtra(`"no"`)},
		{of(column.Text), decimalOf("12", "4"), unscaled(95000), inColumn(`"9.5000"`)},
		{of(column.Text), `"bytes"`, sized("ä"), inColumn(`"ä"`)},
		{of(column.Text), `"bytes"`, sized("\xff"), inExtra(`"/w=="`)},
		{of(column.Bytes), `"string"`, sized("abcd"), inColumn(`"YWJjZA=="`)},
		{of(column.UUID), `"string"`, sized(someID), inColumn(`"` + someID + `"`)},
		{of(column.Timestamp), `"long"`, long(5), inExtra("5")},
		{numericText, `"double"`, double(1e21), inColumn(`"1000000000000000000000"`)},
		{numericText, `"string"`, sized("x"), inExtra(`"x"`)},
		{of(column.Struct, named("zip", of(column.Int32))), recordOf("A", `{"name":"zip","type":"string"},{"name":"id","type":"int"}`),
			join(sized("SW1"), long(1)), `{"f":{"id":1},"_extra":{"f":{"zip":"SW1","id":1}}}`},
	} {
		topicWith(named("f", c.column)).expect(t, record(c.schema), c.value, c.want)
	}
}

func TestUnionGainsBranch(t *testing.T) {
	placed, paid := recordOf("Placed", `{"name":"id","type":"int"}`), recordOf("Paid", `{"name":"id","type":"int"}`)
	one, two, swapped := record(`["null",`+placed+`]`), record(`["null",`+placed+`,`+paid+`]`), record(`["null",`+paid+`,`+placed+`]`)
	first, second := join(long(1), long(7)), join(long(2), long(7))
	const inline, asPlaced, asPaid = `{"f":{"id":7}}`, `{"f":{"Placed":{"id":7}}}`, `{"f":{"Paid":{"id":7}}}`
	id := named("id", of(column.Int32))

	c := topicWith()
	c.expect(t, one, first, inline)
	c.expect(t, swapped, first, asPaid)
	c.expect(t, swapped, second, inline)
	c.expect(t, record(paid), long(7), asPaid)

	c = topicWith() // the later schema arrives first
	c.expect(t, two, first, asPlaced)
	c.expect(t, one, first, asPlaced)

	c = topicWith(named("f", of(column.Struct, id))) // stored without the record's name
	c.expect(t, two, first, inline)
	c.expect(t, swapped, first, asPaid)
	c.expect(t, swapped, second, inline)

	c = topicWith(named("f", of(column.Struct, id, named("Placed", of(column.Struct, id)), named("Paid", of(column.Struct, id)))))
	c.expect(t, one, first, inline) // already split: nothing moves again
	c.expect(t, two, first, asPlaced)

	c = topicWith()
	c.expect(t, record(`["string","int"]`), first, `{"f":{"int":7}}`)
	c.expect(t, record(`"int"`), long(7), `{"f":{"int":7}}`)
}

func TestEmptyRecords(t *testing.T) {
	granted, revoked := recordOf("Granted", ""), recordOf("Revoked", "")
	c, both := topicWith(), record("["+granted+","+revoked+"]")
	c.expect(t, both, long(0), `{"f":{"Granted":{}}}`)
	c.expect(t, both, long(1), `{"f":{"Revoked":{}}}`)
	c.expect(t, record(recordOf("Granted", `{"name":"by","type":"int"}`)), long(1), `{"f":{"Granted":{"by":1}}}`)
}

func TestAliases(t *testing.T) {
	with := func(fields string) codec.Schema { return codec.Schema{Text: recordOf("R", fields)} }
	const mail, email = `{"name":"mail","type":"int"}`, `{"name":"email","aliases":["mail"],"type":"int"}`
	c := topicWith()
	for _, f := range []string{mail, email, `{"name":"email","type":"int"}`, `{"name":"to","aliases":["email"],"type":"int"}`} {
		c.expect(t, with(f), long(1), `{"mail":1}`)
	}
	c.expect(t, with(`{"name":"email","type":"string"}`), sized("x"), `{"_extra":{"mail":"x"}}`)
	c.expect(t, with(email+","+mail), join(long(1), long(2)), `{"mail":2,"email":1}`)

	c = topicWith()
	c.expect(t, record(recordOf("N", email)), long(1), `{"f":{"email":1}}`)
	c.expect(t, record(recordOf("N", mail)), long(1), `{"f":{"email":1}}`)
}

func TestRecordType(t *testing.T) {
	c := topicWith(named(column.RecordType, of(column.Text)))
	for _, name := range []string{"shop.Placed", "shop.Cancelled"} {
		s := codec.Schema{Text: recordOf(name, `{"name":"id","type":"int"}`)}
		c.expect(t, s, long(1), `{"_type":"`+name+`","id":1}`)
		if got := RecordName(s); got != name {
			t.Errorf("RecordName = %q, want %q", got, name)
		}
	}
	c.expect(t, codec.Schema{Text: recordOf("R", `{"name":"_type","type":"string"}`)}, sized("own"), `{"_type":"own"}`)
}

// Each value is decoded into a new column, into JSON, and into an existing column of its carrier type.
func TestConnectTypes(t *testing.T) {
	text, int32s, int64s, binary := of(column.Text), of(column.Int32), of(column.Int64), of(column.Bytes)
	for _, c := range []struct {
		schema    string
		value     []byte
		typ, want string
		carrier   column.Type
		carried   string
	}{
		{debezium("int", "time.Date"), long(20513), "date", `"2026-03-01"`, int32s, "20513"},
		{debezium("int", "time.Time"), long(1500), "time", `"00:00:01.5"`, int32s, "1500"},
		{debezium("long", "time.MicroTime"), long(1500), "time", `"00:00:00.0015"`, int64s, "1500"},
		{debezium("long", "time.NanoTime"), long(1000), "time", `"00:00:00.000001"`, int64s, "1000"},
		{debezium("long", "time.Timestamp"), long(1529476623000), "local timestamp", `"2018-06-20T06:37:03"`, int64s, "1529476623000"},
		{debezium("long", "time.MicroTimestamp"), long(-1), "local timestamp", `"1969-12-31T23:59:59.999999"`, int64s, "-1"},
		{debezium("long", "time.NanoTimestamp"), long(-1000), "local timestamp", `"1969-12-31T23:59:59.999999"`, int64s, "-1000"},
		{debezium("string", "time.ZonedTimestamp"), sized("2026-03-01T09:30:00+01:00"), "timestamp", `"2026-03-01T08:30:00Z"`, text, `"2026-03-01T09:30:00+01:00"`},
		{debezium("string", "time.IsoDate"), sized("2026-03-01Z"), "date", `"2026-03-01"`, text, `"2026-03-01Z"`},
		{debezium("string", "time.IsoTime"), sized("09:30:00Z"), "time", `"09:30:00"`, text, `"09:30:00Z"`},
		{debezium("string", "data.Json"), sized("[1, 2]"), "json", `[1,2]`, text, `"[1, 2]"`},
		{debezium("string", "data.Json"), sized("unavailable"), "json", `"unavailable"`, text, `"unavailable"`},
		{debezium("string", "data.Uuid"), sized(someID), "uuid", `"` + someID + `"`, text, `"` + someID + `"`},
		{`{"type":"long","connect.name":"org.apache.kafka.connect.data.Timestamp"}`, long(1), "timestamp", `"1970-01-01T00:00:00.001Z"`, int64s, "1"},
		{`{"type":"bytes","connect.name":"` + connectNumber + `","connect.parameters":{"scale":"2"}}`, sized("\x04\xe2"), "numeric", `"12.50"`, binary, `"BOI="`},
		{recordOf(variableScale, `{"name":"scale","type":"int"},{"name":"value","type":"bytes"}`), join(long(2), sized("\x04\xe2")), "numeric", `"12.50"`,
			of(column.Struct, named("scale", int32s), named("value", binary)), `{"scale":2,"value":"BOI="}`},
		{decimalOf("64", "2"), unscaled(1250), "numeric", `"12.50"`, text, `"12.50"`},
		{decimalOf("64", "127"), sized("\x01"), "numeric", `"0.` + strings.Repeat("0", 126) + `1"`, binary, `"AQ=="`},
		{decimalOf("12.0", "2.0"), sized("\x04\xe2"), "decimal(12,2)", `12.50`, binary, `"BOI="`},
	} {
		s, value := record(`["null",`+c.schema+`]`), join(long(1), c.value)
		fresh, old := topicWith(), topicWith(named("f", c.carrier))
		fresh.expect(t, s, value, inColumn(c.want))
		topicWith(named("f", of(column.JSON))).expect(t, s, value, inColumn(c.want))
		old.expect(t, s, value, inColumn(c.carried))
		if got := fresh.shape.Fields[0].Type.String(); got != c.typ || old.shape.Version != 1 || Warnings(s) != nil {
			t.Errorf("%s: type %s, want %s; existing shape has version %d; warnings %q", c.schema, got, c.typ, old.shape.Version, Warnings(s))
		}
	}
	one := new(big.Int).Exp(big.NewInt(10), big.NewInt(127), nil)
	topicWith(named("f", money)).expect(t, record(decimalOf("64", "127")), sized(one.Bytes()), inColumn("1.00"))
}

func TestConnectValuesOutOfRange(t *testing.T) {
	topicWith().expect(t, record(debezium("long", "time.MicroTime")), long(25*3600e6), inExtra(`"25:00:00"`))
	topicWith().expect(t, record(debezium("int", "time.Time")), long(-5400_500), inExtra(`"-01:30:00.5"`))
	topicWith().expect(t, record(debezium("long", "time.MicroTime")), long(839*3600e6), inExtra("3020400000000"))
	topicWith().expect(t, record(debezium("long", "time.Timestamp")), long(9223372036825200000), inExtra(`"infinity"`))
	topicWith().expect(t, record(debezium("long", "time.Timestamp")), long(253402300800000), inExtra(`"10000-01-01T00:00:00"`))
	topicWith().expect(t, record(debezium("int", "time.Date")), long(-735160), inExtra(`"-0043-03-15"`))
	topicWith().expect(t, record(debezium("long", "time.MicroTime")), long(24*3600e6), inExtra(`"24:00:00"`))
	topicWith().expect(t, record(debezium("long", "time.NanoTimestamp")), long(-100), inExtra(`"1969-12-31T23:59:59.9999999"`))
	topicWith().expect(t, record(debezium("string", "time.ZonedTimestamp")), sized("infinity"), inExtra(`"infinity"`))
}

func TestDeclare(t *testing.T) {
	type how = column.Conversion
	timestamp := of(column.Timestamp)
	for _, c := range []struct {
		declared column.Type
		how      how
		schema   string
		value    []byte
		want     string
	}{
		{timestamp, how{Epoch: time.Second}, `["null","long"]`, join(long(1), long(60)), inColumn(`"1970-01-01T00:01:00Z"`)},
		{timestamp, how{}, `["null","long"]`, long(0), `{}`},
		{timestamp, how{}, `"long"`, long(60), "field f: cannot convert to timestamp: found a number"},
		{timestamp, how{Epoch: time.Second}, millis, long(1), inColumn(`"1970-01-01T00:00:00.001Z"`)},
		{timestamp, how{}, `"string"`, sized("2026-03-01T09:30:00.000+0100"), inColumn(`"2026-03-01T08:30:00Z"`)},
		{timestamp, how{}, `"string"`, sized("2026-03-01T09:30:00"), "no time zone"},
		{timestamp, how{EmptyIsNull: true}, `"string"`, sized(""), `{}`},
		{timestamp, how{Zone: time.UTC, Round: column.RoundNearest}, debezium("long", "time.NanoTimestamp"), long(1500), inColumn(`"1970-01-01T00:00:00.000002Z"`)},
		{of(column.Int64), how{}, debezium("long", "time.NanoTimestamp"), long(1500), inColumn("1500")},
		{of(column.UUID), how{}, `"string"`, sized(strings.ToUpper(someID)), inColumn(`"` + someID + `"`)},
		{money, how{}, `"string"`, sized("+1.50"), inColumn("1.50")},
		{money, how{}, `"double"`, double(0.30000000000000004), "cannot convert to decimal(10,2)"},
		{money, how{Round: column.RoundNearest}, `"double"`, double(0.30000000000000004), inColumn("0.30")},
		{money, how{}, `"bytes"`, sized("\xd7\x6d\xf8"), "found binary data"}, // "1234" in base64
		{of(column.Text), how{}, `["int","string"]`, join(long(0), long(17)), inColumn(`"17"`)},
		{of(column.JSON), how{}, `{"type":"array","items":"int"}`, join(long(1), long(2), long(0)), inColumn(`[2]`)},
	} {
		format := Format{}.Declare([]column.Field{named("f", c.declared)}, map[string]how{"f": c.how})
		(&topic{format, &column.Shape{}}).expect(t, record(c.schema), c.value, c.want)
	}

	old := topicWith(named("f", of(column.Int64)))
	old.format = Format{}.Declare([]column.Field{named("f", timestamp)}, nil)
	if old.expect(t, record(`"long"`), long(60), inColumn("60")); old.shape.Version != 1 {
		t.Errorf("a declaration changed the existing columns to %s", describe(old.shape.Fields))
	}
}
