package avrovalue

import (
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/internal/datum"
)

// fromDefault returns the value that a default stands for in a union of null and one scalar type. It is null for any
// other type, and for an invalid default.
func (n *node) fromDefault(given datum.Value) datum.Value {
	at := slices.IndexFunc(n.children, func(branch *node) bool { return branch.kind != "null" })
	if n.kind != "union" || len(n.children) != 2 || at < 0 {
		return datum.Value{}
	}
	branch := n.children[at]
	v := branch.scalarOf(given)
	if v.Kind != datum.Null {
		v = branch.interpret(v)
		v.Type = branch.labels
	}
	return v
}

var bitSizes = map[string]int{"int": 32, "long": 64}

// scalarOf returns what Decode would read for a value that is given as JSON, without its logical type.
func (n *node) scalarOf(given datum.Value) datum.Value {
	whole, notWhole := strconv.ParseInt(given.Text, 10, bitSizes[n.kind])
	number, notNumber := strconv.ParseFloat(given.Text, 64)
	isNumber := given.Kind == datum.Number && notNumber == nil
	switch {
	case n.kind == "boolean" && given.Kind == datum.Bool:
		return given
	case bitSizes[n.kind] > 0 && isNumber && notWhole == nil:
		return datum.OfInt(whole)
	case n.kind == "float" && isNumber:
		return datum.OfFloat(datum.Float32, float64(float32(number)))
	case n.kind == "double" && isNumber:
		return datum.OfFloat(datum.Float64, number)
	case given.Kind != datum.Text:
	case n.kind == "string", n.kind == "enum" && slices.Contains(n.names, given.Text):
		return datum.OfText(given.Text)
	case n.kind == "bytes":
		var b []byte
		for _, character := range given.Text {
			b = append(b, byte(character))
		}
		return datum.Value{Kind: datum.Bytes, Text: string(b)}
	}
	return datum.Value{}
}
