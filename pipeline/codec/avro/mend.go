package avro

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
)

// Attributes in which mend records what it hides from the parser.
const (
	irregularDecimal = "twgd.irregularDecimal"
	misplacedType    = "twgd.misplacedType"
	hiddenDefault    = "twgd.default" // as JSON text
)

// mend returns the text of a schema without what the parser refuses although Avro's specification
// has readers pass over it: a decimal whose precision or scale is not valid, and, in a writer's
// schema, defaults, which only readers use and which older libraries did not check.
func mend(text string, writer bool) (string, error) {
	schema, err := readJSON(text)
	if err != nil {
		return "", err
	}
	mendSchema(schema, writer)
	out, err := json.Marshal(schema)
	return string(out), err
}

func mendSchema(schema any, writer bool) {
	switch s := schema.(type) {
	case []any:
		for _, branch := range s {
			mendSchema(branch, writer)
		}
	case map[string]any:
		maps.DeleteFunc(s, func(key string, value any) bool { return value == nil && key != "default" })
		if size, ok := wholeNumber(s["size"]); ok {
			s["size"] = json.Number(strconv.Itoa(size))
		}
		// Neither affects decoding, and Java accepts more spellings than the parser does.
		delete(s, "doc")
		delete(s, "order")
		if s["logicalType"] == "decimal" && !validDecimal(s) {
			delete(s, "logicalType")
			s[irregularDecimal] = true
		}
		if writer {
			delete(s, "default")
		}
		for _, below := range []string{"type", "items", "values"} {
			mendSchema(s[below], writer)
		}
		fields, _ := s["fields"].([]any)
		dropRepeatedAliases(fields)
		for _, f := range fields {
			// A logical type belongs to a type. Beside a field's name it means nothing.
			if f, ok := f.(map[string]any); ok {
				if name, ok := f["logicalType"]; ok {
					f[misplacedType] = name
				}
				delete(f, "logicalType")
				if writer && f["default"] != nil {
					text, _ := json.Marshal(f["default"]) // it was read from JSON
					f[hiddenDefault] = string(text)
				}
				mendSchema(f, writer)
			}
		}
	}
}

// dropRepeatedAliases removes each alias that is a field's name or an earlier alias.
func dropRepeatedAliases(fields []any) {
	taken := map[string]bool{}
	take := func(attribute any) (repeated bool) {
		name, _ := attribute.(string)
		repeated, taken[name] = taken[name], true
		return repeated
	}
	for _, f := range fields {
		f, _ := f.(map[string]any)
		take(f["name"])
	}
	for _, f := range fields {
		f, _ := f.(map[string]any)
		if aliases, ok := f["aliases"].([]any); ok {
			f["aliases"] = slices.DeleteFunc(aliases, take)
		}
	}
}

func validDecimal(s map[string]any) bool {
	whole := func(key string) (int64, bool) {
		n, ok := s[key].(json.Number)
		v, err := n.Int64()
		return v, ok && err == nil
	}
	precision, ok := whole("precision")
	scale, hasScale := whole("scale")
	if !ok || precision < 1 || s["scale"] != nil && !hasScale || scale < 0 || scale > precision {
		return false
	}
	if s["type"] != "fixed" {
		return true
	}
	size, ok := whole("size")
	return ok && float64(precision) <= fixedDigits(size)
}

// fixedDigits returns how many decimal digits a fixed of this size holds.
func fixedDigits(size int64) float64 { return math.Floor(float64(8*size-1) * math.Log10(2)) }
