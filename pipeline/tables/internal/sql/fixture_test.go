package sql

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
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
	values         []string                // as PostgreSQL reads them; nested ones are JSON with strings as leaves
	random         func(*rand.Rand) string // gives half of the values; may be nil
}

func structOf(fields ...column.Field) column.Type {
	return column.Type{Kind: column.Struct, Fields: fields}
}

func field(name string, t column.Type) column.Field { return column.Field{Name: name, Type: t} }

var (
	money   = column.Type{Kind: column.Decimal, Precision: 12, Scale: 2}
	address = structOf(field("city", text), field("geo", structOf(field("lat", double))))
	line    = structOf(field("sku", text), field("qty", bigint), field("price", money), field("tags", column.ListOf(text)))
)

// postgresTypes declares address and line.
const postgresTypes = `create type geo as (lat float8); create type address as (city text, geo geo);
create type order_line as (sku text, qty bigint, price numeric(12,2), tags text[])`

var samples = []sample{
	{"i", "bigint", bigint, strings.Fields("0 1 -1 2 7 -13 100 2147483647 -2147483649 9223372036854775807 -9223372036854775808 123456789012"),
		func(r *rand.Rand) string { return fmt.Sprint(int64(r.Uint64()) >> r.IntN(64)) }},
	{"j", "bigint", integer, strings.Fields("0 1 -1 2 3 5 -4 10 12 -7"), nil},
	{"d", "numeric(12,2)", money, strings.Fields("0.00 1.50 -2.50 0.05 9999999999.99 -0.01 100.00 12345.67"), randomNumber(10, 2)},
	{"n", "numeric(38,18)", column.Number(), strings.Fields("0 1 -3 19.99 0.000000000000000001 12345678901234567890.123456789012345678 -250000.5 0.333333333333333333 10000"), randomNumber(20, 18)},
	{"wide", "numeric", column.Type{Kind: column.Text, Numeric: true}, strings.Fields("0 0.5 -0.50 9999 10000 0.00009999 9223372036854775808 -9223372036854775808.5"), randomNumber(45, 30)},
	{"f", "float8", double, strings.Fields("0 -0 1 -1.5 2.5 0.1 1e15 1e23 123456.789 1e-5 1e300 -1e-300 5e-324 NaN Infinity -Infinity"),
		func(r *rand.Rand) string { return fmt.Sprintf("%se%d", randomNumber(9, 9)(r), r.IntN(40)-20) }},
	{"r", "real", float32Type, strings.Fields("0 0.1 -2.5 16777216 3e38 NaN"), nil},
	{"s", "text", text, []string{"", "a", "Hello, World", "  padded  ", "straße", "ÄÖü→𝄞x", "a,b,,c", "12", " -7 ", "1.50", "1e3", "yes", "f", "50%_off", "line\nbreak",
		"2026-03-29", "2026-10-25T02:30:00.1234565+02:00", "2026-02-30", "abcabc", strings.Repeat("xy", 40), "550e8400-e29b-41d4-a716-446655440000", `{"a": 1}`,
		"99999999999999999999", "1e-400", "NaN"}, randomText},
	{"b", "boolean", boolean, []string{"true", "false"}, nil},
	{"t", "timestamptz", timestamptz, []string{"2026-03-29 00:30:00", "2026-10-25 01:30:00.5", "2024-02-29 23:59:59.999999", "1969-12-31 12:00:00.000001", "2021-01-03 00:00:00", "2000-01-31 08:05:09"}, randomTime},
	{"l", "timestamp", timestamp, []string{"2026-03-29 02:30:00", "2026-10-25 02:30:00", "2026-11-01 01:30:00", "2026-03-08 02:00:00", "2023-10-01 02:15:00", "2011-12-30 12:00:00", "1955-05-05 05:05:05.05"}, randomTime},
	{"day", "date", date, []string{"2026-12-31", "2024-02-29", "1970-01-01", "1900-03-01"}, func(r *rand.Rand) string { return randomTime(r)[:len(time.DateOnly)] }},
	{"tz", "text", text, []string{"UTC", "europe/berlin", "America/New_York", "Australia/Lord_Howe", "Pacific/Apia", "Etc/GMT+5", "Mars/Olympus"}, nil},
	{"bin", "bytea", bytea, []string{`\x`, `\x00ff`, `\x616263`, `\xc3a4`, `\xc3`, `\x` + strings.Repeat("ab", 57)}, nil},
	{"u", "uuid", uuid, []string{"550e8400-e29b-41d4-a716-446655440000", "00000000-0000-0000-0000-000000000000", "ffffffff-0000-4000-8000-00000000000a"}, nil},
	{"doc", "json", jsonText, []string{`{"a": 1, "b": {"c": "x\"yé"}, "a": [1, 2.50, null]}`, `[ "one", {"a": null} ]`, `{"b": "text", "a": true}`, `null`, `"s"`, `{}`,
		`[]`, `[[1, [2]], "\u00e4\ud834\udd1e\n", -1.0e2, {"c": "12"}]`, `{"\u0061": {"a": ["x"], "c": ""}}`}, nil},
	{"ns", "bigint[]", column.ListOf(bigint), []string{`[]`, `["1"]`, `["3","1","2"]`, `["5",null,"-5"]`, `[null]`, `["7","0","7","7"]`}, nil},
	{"addr", "address", address, []string{`{}`, `{"city":"Köln","geo":{"lat":"50.94"}}`, `{"city":" a"}`, `{"geo":{}}`}, nil},
	{"items", "order_line[]", column.ListOf(line), []string{`[]`, `[null, {}]`, `[{"sku":"a","qty":"2","price":"9.99","tags":["x",null,"12"]}]`,
		`[{"sku":"7","qty":"0","price":"0.10","tags":[]},{"sku":"abc","qty":"-3","price":"100.00","tags":["a"]},{"sku":"","tags":["b","c"]}]`}, nil},
	{"labels", "jsonb", column.MapOf(text), []string{`{}`, `{"a":"1","":"empty"}`, `{"abc":null,"12":"twelve","a":"b"}`}, nil},
}

func randomNumber(whole, fraction int) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		digits := func(n int) (s string) {
			for range n {
				s += string("00012345567899"[r.IntN(14)])
			}
			return s
		}
		return strings.TrimSuffix([]string{"", "-"}[r.IntN(2)]+fmt.Sprint(1+r.IntN(9))+digits(r.IntN(whole))+"."+digits(r.IntN(fraction+1)), ".")
	}
}

func randomText(r *rand.Rand) (s string) {
	alphabet := []rune("aabcL ,%_éİ\t0112-.e")
	for range r.IntN(7) {
		s += string(alphabet[r.IntN(len(alphabet))])
	}
	return s
}

// randomTime is in the years 1970 to 2099, for which the releases of the time zone database agree on our zones.
func randomTime(r *rand.Rand) string {
	return time.UnixMicro(r.Int64N(130 * 365 * day)).UTC().Format("2006-01-02 15:04:05.999999")
}

// table is rows of the samples.
type table struct {
	Rows
	cells [][]*string // by row and column; nil is null
}

func newTable(seed uint64, rows int) *table {
	dice, t := rand.New(rand.NewPCG(seed, 0)), new(table)
	var fields []column.Field
	for _, s := range samples {
		fields = append(fields, field(s.name, s.typ))
	}
	for range rows {
		cells := make([]*string, len(samples))
		for i, s := range samples {
			value := s.values[dice.IntN(len(s.values))]
			if s.random != nil && dice.IntN(2) == 0 {
				value = s.random(dice)
			}
			if dice.IntN(8) > 0 {
				cells[i] = &value
			}
		}
		t.cells = append(t.cells, cells)
	}
	t.Rows = newRows(fields, rows, func(c *column.Column, row, i int) {
		if cell := t.cells[row][i]; cell == nil {
			c.AppendNull()
		} else {
			appendSample(c, *cell)
		}
	})
	return t
}

// newRows returns n records, whose values come from a function that appends one cell.
func newRows(fields []column.Field, n int, cell func(c *column.Column, row, i int)) Rows {
	rows := Rows{Partition: record.Partition{Topic: "orders", Number: 2}, Values: column.NewBatch(&column.Shape{Fields: fields})}
	for row := range n {
		for i := range fields {
			cell(rows.Values.Column(i), row, i)
		}
		rows.Values.EndRows(1)
		rows.Records = append(rows.Records, record.Record{Offset: int64(row), Value: []byte{}})
	}
	return rows
}

// rowsOf returns a record for each value of a single column x.
func rowsOf(t column.Type, values ...string) Rows {
	return newRows([]column.Field{field("x", t)}, len(values), func(c *column.Column, row, _ int) { appendSample(c, values[row]) })
}

// cases returns how many cases a property test tries.
func cases(short int) int {
	if testing.Short() {
		return short
	}
	return 20 * short
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func appendSample(c *column.Column, s string) {
	switch t := c.Type(); t.Kind {
	case column.Bool:
		c.AppendBool(s == "true")
	case column.Int32:
		c.AppendInt32(int32(must(strconv.Atoi(s))))
	case column.Int64:
		c.AppendInt64(must(strconv.ParseInt(s, 10, 64)))
	case column.Float32:
		c.AppendFloat32(float32(must(strconv.ParseFloat(s, 32))))
	case column.Float64:
		c.AppendFloat64(must(strconv.ParseFloat(s, 64)))
	case column.Decimal:
		d, _ := must(numeric.Parse(s)).Decimal(t.Precision, t.Scale)
		c.AppendDecimal(d)
	case column.Date:
		c.AppendInt32(int32(must(time.Parse(time.DateOnly, s)).Unix() / 86400))
	case column.Timestamp, column.LocalTimestamp:
		c.AppendInt64(must(time.Parse(time.DateTime, s)).UnixMicro())
	case column.Bytes:
		c.AppendBytes(must(hex.DecodeString(s[2:])))
	case column.UUID:
		id, _ := column.ParseUUID([]byte(s))
		c.AppendUUID(id)
	case column.List, column.Struct, column.Map:
		var tree any
		must(0, json.Unmarshal([]byte(s), &tree))
		appendTree(c, tree)
	default:
		c.AppendBytes([]byte(s))
	}
}

func appendTree(c *column.Column, tree any) {
	switch tree := tree.(type) {
	case nil:
		c.AppendNull()
	case string:
		appendSample(c, tree)
	case []any:
		for _, element := range tree {
			appendTree(c.Child(0), element)
		}
		c.End()
	case map[string]any:
		if c.Type().Kind == column.Map {
			for _, key := range sortedKeys(tree) {
				appendTree(c.Child(0), key)
				appendTree(c.Child(1), tree[key])
			}
		} else {
			for i, f := range c.Type().Fields {
				appendTree(c.Child(i), tree[f.Name])
			}
		}
		c.End()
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

// chain is programs of which each reads the one before it.
type chain []*Program

func compileChain(t testing.TB, in Rows, rules map[string]string, queries ...string) (c chain) {
	t.Helper()
	fields, indexed := in.Values.Shape().Fields, false
	for _, query := range queries {
		q, err := Parse(query, rules)
		if err != nil {
			t.Fatalf("%.200s: %v", query, err)
		}
		p, err := q.Compile(fields, indexed, nil)
		if err != nil {
			t.Fatalf("%.200s: %v", query, err)
		}
		c, fields, indexed = append(c, p), p.Fields(), indexed || q.Unnests()
	}
	return c
}

// derive describes what becomes of each record, and counts the filtered rows. Like a worker, it halves a
// batch that is too large.
func (c chain) derive(t testing.TB, in Rows) (outcomes []string, filtered int) {
	t.Helper()
	last := Result{Rows: in}
	var failures []Failure
	for _, p := range c {
		above, shape := last.Rows, &column.Shape{Fields: p.Fields()}
		var err error
		switch last, err = p.Run(t.Context(), above, column.NewBatch(shape)); {
		case errors.Is(err, ErrTooLarge) && len(in.Records) == 1:
			last = p.Refuse(above, column.NewBatch(shape))
		case errors.Is(err, ErrTooLarge):
			first, a := c.derive(t, in.part(0, len(in.Records)/2))
			rest, b := c.derive(t, in.part(len(in.Records)/2, len(in.Records)))
			return append(first, rest...), a + b
		case err != nil:
			t.Fatal(err)
		}
		failures, filtered = append(failures, last.Failures...), filtered+last.Filtered
	}
	last.Failures = failures
	return last.byRecord(), filtered
}

// byRecord describes what became of each record.
func (r Result) byRecord() []string {
	rows, out := make([][]byte, len(r.Records)), make([]string, len(r.Records))
	for row, i := range r.Origin {
		rows[i] = r.Values.Row(row).AppendJSON(rows[i])
	}
	for i := range out {
		out[i] = string(rows[i])
	}
	for _, f := range r.Failures {
		out[f.Record] += f.String()
	}
	return out
}
