package envelope

import (
	"context"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

func numeric(precision, scale int32) Type {
	return Type{OID: oidNumeric, Modifier: precision<<16 | scale&0x7ff + 4}
}

// decode reads a value with another Avro library.
func decode(t *testing.T, schema string, encoded []byte) (v any) {
	t.Helper()
	s, err := avro.Parse(schema)
	if err != nil {
		t.Fatal(err)
	}
	if rest, err := s.Decode(encoded, &v); err != nil || len(rest) > 0 {
		t.Fatalf("%x is not a %s: %v", encoded, schema, err)
	}
	return v
}

func TestValuesBecomeAvro(t *testing.T) {
	const unfit = "unfit"
	nines := strings.Repeat("9", 38)
	for _, c := range []struct {
		typ        Type
		text, want string
	}{
		{Type{OID: oidInt8}, "-9223372036854775808", "-9223372036854775808"},
		{Type{OID: oidFloat4}, "1e-45", "1e-45"},
		{Type{OID: oidFloat8}, "-Infinity", "-Inf"},
		{Type{OID: oidBytea}, `\x00ff`, "[0 255]"},
		{numeric(38, 0), nines, nines},
		{numeric(38, 38), "-0." + nines, "-" + nines + "/1" + strings.Repeat("0", 38)},
		{numeric(5, 2), "1.28", "32/25"},
		{numeric(5, 2), "-1.28", "-32/25"},
		{numeric(5, 2), "0.00", "0"},
		{numeric(20, 0), "-18446744073709551616", "-18446744073709551616"},
		{numeric(5, 2), "NaN", unfit},
		{numeric(39, 2), "NaN", "NaN"},
		{numeric(5, -2), "12300", "12300"},
		{Type{OID: oidNumeric, Modifier: -1}, "1.50", "1.50"},
		{Type{OID: oidDate}, "0044-03-15 BC", "-0043-03-15T00:00:00Z"},
		{Type{OID: oidDate}, "10000-01-01", "10000-01-01T00:00:00Z"},
		{Type{OID: oidDate}, "infinity", unfit},
		{Type{OID: oidTime}, "01:02:03.04", "1h2m3.04s"},
		{Type{OID: oidTime}, "24:00:00", unfit},
		{Type{OID: oidTimestamptz}, "1969-12-31 23:59:59.000001+00", "1969-12-31T23:59:59.000001Z"},
		{Type{OID: oidTimestamptz}, "0001-01-01 12:00:00+00 BC", "0000-01-01T12:00:00Z"},
		{Type{OID: oidTimestamptz}, "2020-01-01 12:00:00+01", unfit},
		{Type{OID: oidTimestamp}, "294276-12-31 23:59:59", unfit},
		{Type{OID: oidTimestamp}, "-infinity", unfit},
		{Type{Array: true}, `{"",NULL,"NULL","a,\"\\",b}`, `[ <nil> NULL a,"\ b]`},
		{Type{OID: oidBytea, Array: true}, `{"\\x01"}`, "[[1]]"},
		{Type{OID: oidInt4, Array: true}, "{}", "[]"},
		{Type{OID: oidInt4, Array: true}, "{" + strings.Repeat("1,", 69) + "1}", "[" + strings.Repeat("1 ", 69) + "1]"},
		{Type{Array: true}, "{{a},{b}}", unfit},
		{Type{Array: true}, "[0:1]={a,b}", unfit},
	} {
		converter, got := c.typ.converter(), unfit
		if encoded, ok := converter.append(nil, []byte(c.text)); ok {
			switch v := decode(t, converter.schema, encoded).(type) {
			case time.Time:
				got = v.UTC().Format(time.RFC3339Nano)
			case *big.Rat:
				got = v.RatString()
			default:
				got = fmt.Sprint(v)
			}
		}
		if got != c.want {
			t.Errorf("%s of %+v gives %s, want %s", c.text, c.typ, got, c.want)
		}
	}
}

func FuzzConverters(f *testing.F) {
	for _, text := range []string{"1.5", "t", `\x00`, "2020-01-01 10:00:00.5+00 BC", `{"a\"",NULL}`, "{1,2}"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, oid := range append(slices.Collect(maps.Keys(converters)), oidNumeric, 0) {
			for _, array := range []bool{false, true} {
				if out, ok := (Type{OID: oid, Modifier: numeric(38, 2).Modifier, Array: array}).converter().append([]byte{7}, text); ok && (len(out) < 2 || out[0] != 7) {
					t.Fatalf("type %d appends %x", oid, out)
				}
			}
		}
	})
}

// embed puts the schema itself into the header.
func embed(_ context.Context, schema string) (sources.Header, error) {
	return sources.Header{Key: "schema", Value: []byte(schema)}, nil
}

func row(texts ...string) (values []pgoutput.Value) {
	for _, text := range texts {
		if text == "?" {
			values = append(values, pgoutput.Value{Kind: pgoutput.Unchanged})
		} else {
			values = append(values, pgoutput.Value{Kind: pgoutput.Text, Text: []byte(text)})
		}
	}
	return values
}

func TestEvents(t *testing.T) {
	e, err := New(t.Context(), "s.t", []Column{{Name: "n", Type: numeric(3, 0)}, {Name: "id", Type: numeric(3, 0), Key: true}}, embed)
	if err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]Change{
		`key map[id:1/1]: <nil> u map[id:1/1 n:<nil>] [n]`:                            {Op: 'u', After: row("?", "1")},
		`key <nil>: <nil> t <nil> []`:                                                 {Op: 't'},
		`key map[id:1/1]: map[id:1/1 n:<nil>] d <nil> []`:                             {Op: 'd', Before: row("NaN", "1")},
		`key map[id:1/1]: <nil> c map[id:1/1 n:NaN] []`:                               {Op: 'c', After: row("NaN", "1")},
		`key map[id:NaN]: map[id:NaN n:1] d <nil> [] invalid`:                         {Op: 'd', Before: row("1", "NaN")},
		`key map[id:2/1]: <nil> c map[id:2/1 n:<nil>] [n] __debezium.oldkey={"id":1}`: {Op: 'c', After: row("?", "2"), Other: row("?", "1")},
		`key map[id:1/1]: map[id:1/1 n:3/1] d <nil> [] __debezium.newkey={"id":2}`:    {Op: 'd', Before: row("3", "1"), Other: row("?", "2")},
	} {
		out, keySize, headers, err := e.Append(t.Context(), []byte("x"), Commit{LSN: 1 << 40}, &change)
		if err != nil {
			t.Fatal(err)
		}
		r := sources.Record{Key: out[1 : 1+keySize], Value: out[1+keySize:], Headers: headers}
		var key any
		if keySize > 0 {
			key = decode(t, string(r.Header(keySchemaHeader)), r.Key)
		}
		v := decode(t, string(r.Header("schema")), r.Value).(map[string]any)
		got := fmt.Sprintf("key %v: %v %v %v %v", key, v["before"], v["op"], v["after"], v["unchanged"])
		if r.Header(sources.HeaderInvalid) != nil {
			got += " invalid"
		} else if change.Other != nil {
			got += fmt.Sprintf(" %s=%s", headers[2].Key, headers[2].Value)
		}
		if lsn, _ := LSN(r.Value); got != want || lsn != 1<<40 {
			t.Errorf("got  %s at %s\nwant %s", got, lsn, want)
		}
	}
}

func TestEncodingAllocatesNothing(t *testing.T) {
	var columns []Column
	for i, typ := range []Type{{OID: oidInt8}, {OID: oidFloat8}, numeric(12, 2), {OID: oidTimestamptz}, {OID: oidBytea}, {Array: true}} {
		columns = append(columns, Column{Name: fmt.Sprint("c", i), Type: typ, Key: i == 0})
	}
	e, err := New(t.Context(), "s.t", columns, embed)
	if err != nil {
		t.Fatal(err)
	}
	out, change := make([]byte, 0, 1000), Change{Op: 'c', After: row("123456", "0.30000000000000004", "12.50", "2026-01-02 03:04:05.6+00", `\x00`, `{"a b",c}`)}
	if n := testing.AllocsPerRun(10, func() { _, _, _, err = e.Append(t.Context(), out, Commit{}, &change) }); n > 0 || err != nil {
		t.Errorf("an event takes %v allocations: %v", n, err)
	}
}
