package json

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// canonical makes what is equal look equal: numbers as a column has them, and no nulls, which are
// the same as nothing at the top.
func canonical(v any, top bool) any {
	switch v := v.(type) {
	case json.Number:
		if !strings.ContainsAny(string(v), ".eE") {
			n, _ := new(big.Int).SetString(string(v), 10)
			return n.String()
		}
		f, err := strconv.ParseFloat(string(v), 64)
		if err != nil {
			return string(v)
		}
		if n, exact := new(big.Float).SetFloat64(f).Int(nil); exact == big.Exact {
			return n.String()
		}
		return strconv.FormatFloat(f, 'g', -1, 64)
	case []any:
		for i := range v {
			v[i] = canonical(v[i], false)
		}
	case map[string]any:
		for name, below := range v {
			if v[name] = canonical(below, false); top && below == nil {
				delete(v, name)
			}
		}
	}
	return v
}

func parse(t *testing.T, text []byte) map[string]any {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	var v map[string]any
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("%v: %q", err, text)
	}
	return canonical(v, true).(map[string]any)
}

// check decodes a value into the columns that it asks for itself, beside some that it may not fit.
// The row has to hold what encoding/json finds, and jsontext decides whether there is a row at all.
func check(t *testing.T, value []byte, others ...[]byte) {
	t.Helper()
	f := Format{}
	shape, _ := (&column.Shape{}).Grow(f.Infer(append(others, value)), column.Rules{MaxColumns: 1 << 20, Extra: true})
	p, err := f.Compile(codec.Schema{}, shape)
	if err != nil {
		t.Fatal(err)
	}
	b := column.NewBatch(shape)
	for _, o := range others { // the program learns the order of members from them
		if p.Append(b, o) == nil {
			b.Truncate(0)
		}
	}
	standard := jsontext.Value(value)
	if !standard.IsValid(jsontext.AllowDuplicateNames(true)) {
		standard = Normalize(value)
	}
	valid := standard.IsValid(jsontext.AllowDuplicateNames(true)) && standard.Kind() == '{'
	if err := p.Append(b, value); err != nil {
		if fault := (*codec.Error)(nil); !errors.As(err, &fault) || fault.Reason != codec.Malformed || valid && !deep(value) {
			t.Fatalf("%v: %q", err, value)
		}
		for i := range shape.Fields {
			if b.Column(i).Rows() > 0 {
				t.Fatalf("a refused value left something in column %q", shape.Fields[i].Name)
			}
		}
		return
	}
	if !valid {
		t.Fatalf("this was taken: %q", value)
	}
	got := parse(t, b.Row(0).AppendJSON(nil))
	if extra, ok := got[column.Extra].(map[string]any); ok {
		delete(got, column.Extra)
		for name, v := range extra {
			if got[name] != nil {
				t.Fatalf("%q is in two columns: %q", name, value)
			}
			if v != nil {
				got[name] = v
			}
		}
	}
	if want := parse(t, standard); !reflect.DeepEqual(got, want) {
		t.Fatalf("the row is\n%v\nwant\n%v\nof %q", got, want, value)
	}
}

func deep(value []byte) bool {
	return bytes.Count(value, []byte("["))+bytes.Count(value, []byte("{")) > maxDepth
}

// random appends a random value, with spaces and escapes where they may be.
func random(r *rand.Rand, b []byte, depth int) []byte {
	space := func() { b = append(b, []string{"", "", "", " ", "\n\t", "\r"}[r.IntN(6)]...) }
	name := func() {
		b = append(b, []string{`"a"`, `"b"`, `"c"`, `"\u0061"`, `"_extra"`, `"ä"`, `"d\"e"`, `"long enough for eight bytes"`, `""`}[r.IntN(9)]...)
	}
	n := 11
	if depth > 3 {
		n = 9
	}
	switch k := r.IntN(n); {
	case depth == 0 || k == 9:
		b = append(b, '{')
		for i := range r.IntN(7) {
			if i > 0 {
				b = append(b, ',')
			}
			space()
			name()
			space()
			b = append(b, ':')
			space()
			b = random(r, b, depth+1)
			space()
		}
		return append(b, '}')
	case k == 10:
		b = append(b, '[')
		for i := range r.IntN(4) {
			if i > 0 {
				b = append(b, ',')
			}
			space()
			b = random(r, b, depth+1)
			space()
		}
		return append(b, ']')
	case k < 3:
		return append(b, []string{"true", "false", "null"}[k]...)
	case k < 5:
		return append(b, []string{`""`, `"007"`, `"2026-01-02T03:04:05Z"`, `"\ud83d\ude00\n\/"`, `"ä and more than eight bytes \\"`}[r.IntN(5)]...)
	case k == 5:
		return fmt.Appendf(b, "%d", int64(r.Uint64())>>r.IntN(64))
	case k == 6:
		return append(b, []string{"-0", "0.5", "1e3", "-1.25E-7", "123456789012345678901234567890", "9007199254740993", "18446744073709551615", "1e400", "9223372036854775808"}[r.IntN(9)]...)
	}
	return fmt.Appendf(b, "%d.%02d", r.IntN(1000), r.IntN(100))
}

func TestAgainstAnotherDecoder(t *testing.T) {
	for seed := range uint64(5000) {
		r := rand.New(rand.NewPCG(seed, 4))
		value := random(r, nil, 0)
		check(t, value, random(r, nil, 0), random(r, nil, 0))
		if len(value) > 0 { // damaged
			value[r.IntN(len(value))] = []byte(`"\{}[]:,0-.e `)[r.IntN(13)]
			check(t, value)
		}
	}
}

func FuzzAppend(f *testing.F) {
	for seed := range uint64(50) {
		f.Add(random(rand.New(rand.NewPCG(seed, 9)), nil, 0))
	}
	f.Add([]byte(`{"a":"\ud800","b":"\udc00\ud800"}`))
	f.Add([]byte("{\"a\":\"\xff\"}"))
	f.Fuzz(func(t *testing.T, value []byte) { check(t, value) })
}
