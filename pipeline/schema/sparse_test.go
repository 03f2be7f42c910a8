package schema

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// sparseJSON returns a value whose objects have a few members in any order, some of them twice.
func sparseJSON(r *rand.Rand, t column.Type) string {
	var parts []string
	switch {
	case r.IntN(10) == 0:
		return "null"
	case r.IntN(50) == 0:
		return "[true]" // fits no column
	case t.Kind == column.Struct:
		for range r.IntN(4) {
			f := t.Fields[r.IntN(len(t.Fields))]
			parts = append(parts, fmt.Sprintf("%q:%s", f.Name, sparseJSON(r, f.Type)))
		}
		return "{" + strings.Join(parts, ",") + "}"
	case t.Kind == column.List:
		for range r.IntN(3) {
			parts = append(parts, sparseJSON(r, t.Fields[0].Type))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case t.Kind == column.Text:
		return fmt.Sprintf(`"v%d"`, r.IntN(100))
	}
	return fmt.Sprint(r.IntN(100))
}

// A record that is decoded alone has no earlier rows whose nulls could be missing.
func TestSparseRecordsGiveTheSameRowsTogetherAsAlone(t *testing.T) {
	const jsonID, avroID = "\x00\x00\x00\x00\x15", "\x00\x00\x00\x00\x07"
	number, text := column.Type{Kind: column.Int64}, column.Type{Kind: column.Text}
	inner := column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "n", Type: number}, {Name: "t", Type: text}, {Name: "l", Type: column.ListOf(number)}}}
	row := column.Type{Kind: column.Struct, Fields: []column.Field{{Name: "id", Type: number}, {Name: "city", Type: text},
		{Name: "s", Type: inner}, {Name: "items", Type: column.ListOf(inner)}, {Name: "note", Type: text}}}
	s := newShelf()
	s.schemas[Ref{ID: 21}] = Schema{Encoding: JSON}
	v := registryValues(storetest.NewFaultBucket(), s)
	v.Columns = row.Fields
	v.Others = json.Extra
	d := v.Decoder(false)
	decode(t, d, jsonID+"{}", avroID+"\x02\x06Ulm") // fetches both schemas

	r := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		var values, want []string
		for range 100 {
			value := jsonID + sparseJSON(r, row)
			switch r.IntN(20) {
			case 0:
				value = "" // a tombstone
			case 1:
				value = value[:len(value)-1] // malformed, after some of its members were decoded
			case 2:
				value = avroID + "\x02\x06Ulm"
			}
			values = append(values, value)
			want = append(want, decode(t, d, value)...)
		}
		same(t, decode(t, d, values...), want...)
	}
}
