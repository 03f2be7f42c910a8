package sql

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

// sample is a column of the test table, with the values that its rows draw from.
type sample struct {
	name, postgres string
	typ            column.Type
	values         []string // as PostgreSQL reads them; lists have elements separated by commas
}

var samples = []sample{
	{"i", "bigint", bigint, strings.Fields("0 1 -1 2 7 -13 100 2147483647 -2147483649 9223372036854775807 -9223372036854775808 123456789012")},
	{"j", "bigint", integer, strings.Fields("0 1 -1 2 3 5 -4 10 12 -7")},
	{"d", "numeric(12,2)", column.Type{Kind: column.Decimal, Precision: 12, Scale: 2}, strings.Fields("0.00 1.50 -2.50 0.05 9999999999.99 -0.01 100.00 12345.67")},
	{"n", "numeric(38,18)", column.Number(), strings.Fields("0 1 -3 19.99 0.000000000000000001 12345678901234567890.123456789012345678 -250000.5 0.333333333333333333 10000")},
	{"f", "float8", double, strings.Fields("0 -0 1 -1.5 2.5 0.1 1e15 123456.789 1e-5 1e300 -1e-300 NaN Infinity -Infinity")},
	{"s", "text", text, []string{"", "a", "Hello, World", "  padded  ", "straße", "ÄÖü→𝄞x", "a,b,,c", "12", " -7 ", "1.50", "1e3", "yes", "f", "50%_off", "line\nbreak",
		"2026-03-29", "2026-10-25T02:30:00.1234565+02:00", "2026-02-30", "abcabc", strings.Repeat("xy", 40), "550e8400-e29b-41d4-a716-446655440000", `{"a": 1}`}},
	{"b", "boolean", boolean, []string{"true", "false"}},
	{"t", "timestamptz", timestamptz, []string{"2026-03-29 00:30:00", "2026-10-25 01:30:00.5", "2024-02-29 23:59:59.999999", "1969-12-31 12:00:00.000001", "2021-01-03 00:00:00", "2000-01-31 08:05:09"}},
	{"l", "timestamp", timestamp, []string{"2026-03-29 02:30:00", "2026-10-25 02:30:00", "2026-11-01 01:30:00", "2026-03-08 02:00:00", "1955-05-05 05:05:05.05"}},
	{"day", "date", date, []string{"2026-12-31", "2024-02-29", "1970-01-01", "1900-03-01"}},
	{"doc", "json", jsonText, []string{`{"a": 1, "b": {"c": "x\"yé"}, "a": [1, 2.50, null]}`, `[ "one", {"a": null} ]`, `{"b": "text", "a": true}`, `null`, `"s"`, `{}`}},
	{"ns", "bigint[]", column.ListOf(bigint), []string{"", "1", "3,1,2", "5,NULL,-5", "NULL", "7,7,7,7"}},
}

// table is rows of the samples.
type table struct {
	Rows
	cells [][]*string // by row and column; nil is null
}

func newTable(seed uint64, rows int) *table {
	dice, shape := rand.New(rand.NewPCG(seed, 0)), &column.Shape{}
	for i, s := range samples {
		shape.Fields = append(shape.Fields, column.Field{ID: i + 1, Name: s.name, Type: s.typ})
	}
	t := &table{Rows: Rows{Partition: record.Partition{Topic: "orders", Number: 2}, Values: column.NewBatch(shape)}}
	for row := range rows {
		cells := make([]*string, len(samples))
		for i, s := range samples {
			if dice.IntN(8) == 0 {
				t.Values.Column(i).AppendNull()
				continue
			}
			cells[i] = &s.values[dice.IntN(len(s.values))]
			appendSample(t.Values.Column(i), *cells[i])
		}
		t.Values.EndRows(1)
		t.cells, t.Records = append(t.cells, cells), append(t.Records, record.Record{Offset: int64(row), Value: []byte{}})
	}
	return t
}

func appendSample(c *column.Column, s string) {
	at, _ := time.Parse(time.DateTime, (s + " 00:00:00")[:max(len(s), min(len(s)+9, len(time.DateTime)))])
	var n int64
	var x float64
	_, _ = fmt.Sscan(s, &n) // each kind uses the one that parses
	_, _ = fmt.Sscan(strings.TrimSuffix(s, "inity"), &x)
	switch t := c.Type(); t.Kind {
	case column.Bool:
		c.AppendBool(s == "true")
	case column.Int32:
		c.AppendInt32(int32(n))
	case column.Int64:
		c.AppendInt64(n)
	case column.Float64:
		c.AppendFloat64(x)
	case column.Decimal:
		v, _ := numeric.Parse(s)
		d, _ := v.Decimal(t.Precision, t.Scale)
		c.AppendDecimal(d)
	case column.Date:
		c.AppendInt32(int32(at.Unix() / 86400))
	case column.Timestamp, column.LocalTimestamp:
		c.AppendInt64(at.UnixMicro())
	case column.List:
		for element := range strings.SplitSeq(s, ",") {
			if element == "NULL" {
				c.Child(0).AppendNull()
			} else if element != "" {
				appendSample(c.Child(0), element)
			}
		}
		c.End()
	default:
		c.AppendBytes([]byte(s))
	}
}

// part returns the rows from i up to j.
func (r Rows) part(i, j int) Rows {
	out := Rows{Partition: r.Partition, Records: r.Records[i:j], Values: column.NewBatch(r.Values.Shape())}
	if err := out.Values.AppendRows(r.Values, i, j); err != nil {
		panic(err)
	}
	return out
}

func compileFor(in Rows, query string, rules map[string]string, functions ...Function) (*Program, error) {
	q, err := Parse(query, rules)
	if err != nil {
		return nil, err
	}
	return q.Compile(in.Values.Shape().Fields, in.Index != nil, functions)
}

func run(t testing.TB, p *Program, in Rows) Result {
	t.Helper()
	r, err := p.Run(t.Context(), in, column.NewBatch(&column.Shape{Fields: p.Fields()}))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// byRecord describes what became of each record.
func (r Result) byRecord() []string {
	out := make([]string, len(r.Records))
	for row, i := range r.Origin {
		out[i] += string(r.Values.Row(row).AppendJSON(nil))
	}
	for _, f := range r.Failures {
		out[f.Record] += f.String()
	}
	return out
}
