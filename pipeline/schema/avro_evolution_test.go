package schema_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// TestRandomAvroEvolution_Slow changes the types, names, order and union branches of fields at random, and
// feeds records of all versions, in random batches, to two nodes that restart at random. Each value
// that twmb/avro decodes must be in the field's one column if it fits, and otherwise in _extra.
func TestRandomAvroEvolution_Slow(t *testing.T) {
	seeds := uint64(200)
	if testing.Short() {
		seeds = 40
	}
	outcomes := map[bool]int{}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			h := randomHistory(r)
			values := &schema.Values{Bucket: storetest.NewFaultBucket(), Stream: "s", Registry: "main", Source: h}
			nodes := []*schema.BatchDecoder{values.Decoder(false), values.Decoder(false)}
			homes := map[string]int{}
			for range 8 {
				if r.IntN(4) == 0 {
					nodes[0] = values.Decoder(false)
				}
				b := h.batch(t, r)
				rows := decodeAll(t, nodes[r.IntN(2)], b)
				for i, rec := range b.Records {
					v := h[rec.Value[4]]
					var want map[string]any
					if _, err := v.parsed.Decode(rec.Value[5:], &want, avro.TaggedUnions()); err != nil {
						t.Fatal(err)
					}
					for _, f := range v.fields {
						outcomes[f.check(t, rows.Row(i), want[f.name], homes)]++
					}
				}
			}
		})
	}
	if outcomes[true] == 0 || outcomes[false] == 0 {
		t.Errorf("%d values fit and %d did not; want both", outcomes[true], outcomes[false])
	}
}

func decodeAll(t *testing.T, d *schema.BatchDecoder, b *sinks.Batch) *column.Batch {
	for range 10 {
		if rows, refused, ok := d.Decode(b); len(refused) > 0 {
			t.Fatalf("rejected: %v", refused)
		} else if ok {
			return rows
		}
		if err := d.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("Prepare makes no progress")
	return nil
}

// leafTypes lists scalar types with sample values.
var leafTypes = []struct {
	schema string
	values []any
}{
	{`"int"`, []any{int32(0), int32(-7), int32(1<<24 + 1), int32(1<<31 - 1)}},
	{`"long"`, []any{int64(2), int64(1 << 31), int64(1<<53 + 1), int64(-1 << 63)}},
	{`"float"`, []any{float32(3), float32(-0.5), float32(0.125)}},
	{`"double"`, []any{2.0, 19.99, 0.30000000000000004, 1e15}},
	{`"string"`, []any{"42", "-2.5", "007", "", "Köln"}},
	{`"boolean"`, []any{true, false}},
	{`{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}`, []any{big.NewRat(19, 2), big.NewRat(-4, 1), big.NewRat(9999999999, 100)}},
	{`{"type":"bytes","logicalType":"decimal","precision":14,"scale":4}`, []any{big.NewRat(19, 2), big.NewRat(12345, 10000), big.NewRat(3e9, 1)}},
	{`{"type":"bytes","logicalType":"decimal","precision":64,"scale":2}`, []any{big.NewRat(1, 4), big.NewRat(1<<62+1, 1)}},
}

// evolvingField is a field in one version of a schema. It holds one scalar, nested as its role says.
type evolvingField struct {
	role, name string
	leaf       int
	branches   []string // of the role "union"
}

func (f evolvingField) schema() string {
	typ := leafTypes[f.leaf].schema
	recordOf := func(name string) string {
		return fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"v","type":%s}]}`, name, typ)
	}
	switch f.role {
	case "array":
		typ = `{"type":"array","items":` + typ + `}`
	case "map":
		typ = `{"type":"map","values":` + typ + `}`
	case "record":
		typ = recordOf("Nested")
	case "union":
		branches := []string{`"null"`}
		for _, b := range f.branches {
			branches = append(branches, recordOf(b))
		}
		typ = "[" + strings.Join(branches, ",") + "]"
	}
	if f.name != f.role {
		typ += `,"aliases":["` + f.role + `"]`
	}
	return fmt.Sprintf(`{"name":%q,"type":%s}`, f.name, typ)
}

func (f evolvingField) value(r *rand.Rand) any {
	samples := leafTypes[f.leaf].values
	v := samples[r.IntN(len(samples))]
	switch f.role {
	case "array":
		return []any{v}
	case "map", "record":
		return map[string]any{"v": v}
	case "union":
		return map[string]any{f.branches[r.IntN(len(f.branches))]: map[string]any{"v": v}}
	}
	return v
}

type version struct {
	fields []evolvingField
	text   string
	parsed *avro.Schema
}

// history is a registry in which a schema's id is its index. There is no id 0.
type history []version

func (h history) Schema(_ context.Context, ref schema.Ref) (schema.Schema, error) {
	return schema.Schema{Encoding: schema.Avro, Schema: codec.Schema{Text: h[ref.ID].text}}, nil
}

func randomHistory(r *rand.Rand) history {
	roles := []string{"plain", "other", "array", "map", "record", "union"}
	unions := [][]string{{"Placed"}, {"Placed"}, {"Placed", "Paid"}, {"Sent", "Paid", "Placed"}}
	h := make(history, 3+r.IntN(3))
	for id := 1; id < len(h); id++ {
		v := &h[id]
		var fields []string
		for _, k := range r.Perm(len(roles))[r.IntN(3):] {
			name := roles[k] + strings.Repeat("_new", r.IntN(3))
			f := evolvingField{roles[k], name, r.IntN(len(leafTypes)), unions[r.IntN(len(unions))]}
			v.fields, fields = append(v.fields, f), append(fields, f.schema())
		}
		v.text = `{"type":"record","name":"Event","fields":[` + strings.Join(fields, ",") + `]}`
		v.parsed = avro.MustParse(v.text)
	}
	return h
}

func (h history) batch(t *testing.T, r *rand.Rand) *sinks.Batch {
	b := &sinks.Batch{Partition: record.Partition{Cluster: "c", Topic: "events"}}
	for range 1 + r.IntN(6) {
		id, fields := 1+r.IntN(len(h)-1), map[string]any{}
		for _, f := range h[id].fields {
			fields[f.name] = f.value(r)
		}
		value, err := h[id].parsed.AppendEncode([]byte{0, 0, 0, 0, byte(id)}, fields)
		if err != nil {
			t.Fatal(err)
		}
		b.Records = append(b.Records, record.Record{Value: value})
	}
	return b
}

// check compares a row with the field's decoded value, and reports whether that fits its column. homes
// holds the id of the column of each field and branch, which must never change or be shared.
func (f evolvingField) check(t *testing.T, row column.Value, decoded any, homes map[string]int) bool {
	path, want := scalarIn(decoded)
	top, cell := child(row, f.role)
	leaf := top
	for _, step := range path {
		if below := cell.Type().Fields; cell.Type().Kind != column.Struct {
			leaf, cell = below[len(below)-1], cell.At(0)
		} else if member, v := child(cell, step); member.ID != 0 { // the first branch may be inline
			leaf, cell = member, v
		}
	}
	key := fmt.Sprint(f.role, path)
	for other, id := range homes {
		if (other == key) != (id == leaf.ID) {
			t.Fatalf("%s is in column %d, and %s was in column %d", key, leaf.ID, other, id)
		}
	}
	homes[key] = leaf.ID

	var kept any
	if extra, v := child(row, column.Extra); extra.ID != 0 && !v.Null() {
		_, kept = scalarIn(parseCell(t, v).(map[string]any)[top.Name])
	}
	want = asBit(leaf.Type, want)
	got, empty, fits := parseCell(t, cell), kept, holds(leaf.Type, want)
	if !fits {
		got, empty = empty, got
	}
	if empty != nil || canonical(got) != canonical(want) {
		t.Fatalf("%s: %T %v into %v (fits: %v) gave %s", f.name, want, want, leaf.Type, fits, row.AppendJSON(nil))
	}
	return fits
}

// child returns the last field of a struct whose name has the prefix, so that a split column shows.
func child(v column.Value, prefix string) (field column.Field, value column.Value) {
	for i, f := range v.Type().Fields {
		if strings.HasPrefix(f.Name, prefix) {
			field, value = f, v.At(i)
		}
	}
	return field, value
}

// scalarIn returns the only scalar in a value, and the path to it.
func scalarIn(v any) (path []string, scalar any) {
	if list, ok := v.([]any); ok {
		return []string{"0"}, list[0]
	}
	object, _ := v.(map[string]any)
	for key, below := range object {
		path, v = scalarIn(below)
		path = append([]string{key}, path...)
	}
	return path, v
}

func parseCell(t *testing.T, v column.Value) (out any) {
	if kind := v.Type().Kind; !v.Null() && (kind == column.Float32 || kind == column.Float64) {
		if exact := big.NewFloat(v.Float()); exact.IsInt() {
			return exact.Text('f', 0)
		}
	}
	dec := json.NewDecoder(bytes.NewReader(v.AppendJSON(nil)))
	dec.UseNumber()
	if err := dec.Decode(&out); err != nil {
		t.Fatal(err)
	}
	return out
}

func asNumber(v any) (*big.Rat, bool) {
	n, ok := new(big.Rat).SetString(fmt.Sprint(v))
	return n, ok && v != "007"
}

func canonical(v any) string {
	if n, ok := asNumber(v); ok {
		return n.String()
	}
	return fmt.Sprint(v)
}

// asBit converts between a boolean and 0 or 1, if a column of type t stores v in the other form.
func asBit(t column.Type, v any) any {
	isNumber := t.Kind >= column.Int32 && t.Kind <= column.Decimal
	switch {
	case t.Kind == column.Bool && v == int32(0):
		return false
	case isNumber && v == false:
		return 0
	case isNumber && v == true:
		return 1
	}
	return v
}

// holds decides with exact arithmetic whether a column can store a value.
func holds(t column.Type, v any) bool {
	n, numeric := asNumber(v)
	switch {
	case t.Kind == column.Text:
		return numeric || !t.Numeric
	case t.Kind == column.Bool:
		return v == true || v == false
	case !numeric:
		return false
	case t.Kind == column.Float32:
		_, exact := n.Float32()
		return exact
	case t.Kind == column.Float64:
		f, exact := n.Float64()
		return exact || !n.IsInt() && canonical(f) == n.String()
	case t.Kind == column.Decimal:
		factor, _ := asNumber(fmt.Sprint("1e", t.Scale))
		return n.Mul(n, factor).IsInt() && len(n.Abs(n).Num().String()) <= t.Precision
	}
	whole := n.Num().Int64()
	return n.IsInt() && n.Num().IsInt64() && (t.Kind == column.Int64 || whole == int64(int32(whole)))
}
