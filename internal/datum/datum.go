// Package datum represents single values independently of how they are encoded or stored, so that
// the fields of a record can be compared with the columns of a row.
package datum

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"time"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds, with the fields of Value that they use.
const (
	Null           Kind = iota
	Bool                // Int: 0 or 1
	Number              // Text: an exact decimal in JSON syntax
	Float32             // Int: the bits of the value as a float64
	Float64             // Int: the bits
	Text                // Text
	Bytes               // Text
	UUID                // Text: 16 bytes
	Date                // Int: days since 1970-01-01
	Time                // Int: microseconds since midnight
	Timestamp           // Int: seconds since 1970-01-01 UTC; Nanos
	LocalTimestamp      // like Timestamp, for a time without a zone
	JSON                // Text: a document that has not been parsed
	List                // Items
	Object              // Items, each with a Name
)

// Value is one value. The zero value is null.
type Value struct {
	Kind  Kind
	Nanos int32
	Int   int64
	Text  string // ParseJSON also sets it for a List or Object, to the source text
	Items []Value
	Name  string // of a member of an Object

	// The remaining fields are set only in values that were decoded with a schema.

	Type []string // the names under which a union holds this type, the usual one first
	Or   *Value   // an equivalent form, such as the integer that encodes a date
}

// OfBool returns a Bool.
func OfBool(b bool) Value {
	if b {
		return Value{Kind: Bool, Int: 1}
	}
	return Value{Kind: Bool}
}

// OfInt returns a Number.
func OfInt(n int64) Value { return Value{Kind: Number, Text: strconv.FormatInt(n, 10)} }

// OfFloat returns a Float32 or Float64.
func OfFloat(k Kind, f float64) Value { return Value{Kind: k, Int: int64(math.Float64bits(f))} }

// OfText returns a Text.
func OfText(s string) Value { return Value{Kind: Text, Text: s} }

// OfBytes returns a copy of b as Bytes, or null if b is nil.
func OfBytes(b []byte) Value {
	if b == nil {
		return Value{}
	}
	return Value{Kind: Bytes, Text: string(b)}
}

// OfEpoch returns the Timestamp or LocalTimestamp that is n units after 1970-01-01. The unit must
// divide a second.
func OfEpoch(k Kind, n int64, unit time.Duration) Value {
	perSecond := int64(time.Second / unit)
	t := time.Unix(n/perSecond, n%perSecond*int64(unit))
	return Value{Kind: k, Int: t.Unix(), Nanos: int32(t.Nanosecond())}
}

// Named returns v as a member of an object.
func (v Value) Named(name string) Value {
	v.Name = name
	return v
}

// Float returns the value of a Float32 or Float64.
func (v Value) Float() float64 { return math.Float64frombits(uint64(v.Int)) }

// Nested reports whether v is a List or an Object.
func (v Value) Nested() bool { return v.Kind == List || v.Kind == Object }

// Plain returns v as text: a scalar as in JSON but without quotes, and anything else as JSON.
func (v Value) Plain() string {
	switch v.Kind {
	case Null:
		return "null"
	case Bool:
		return strconv.FormatBool(v.Int != 0)
	case Float32:
		return formatFloat(v.Float(), 32)
	case Float64:
		return formatFloat(v.Float(), 64)
	case Bytes:
		return base64.StdEncoding.EncodeToString([]byte(v.Text))
	case UUID:
		return fmt.Sprintf("%x-%x-%x-%x-%x", v.Text[:4], v.Text[4:6], v.Text[6:8], v.Text[8:10], v.Text[10:])
	case Date:
		return time.Unix(v.Int*secondsPerDay, 0).UTC().Format(time.DateOnly)
	case Time:
		return time.UnixMicro(v.Int).UTC().Format("15:04:05.999999")
	case Timestamp:
		return time.Unix(v.Int, int64(v.Nanos)).UTC().Format(time.RFC3339Nano)
	case LocalTimestamp:
		return time.Unix(v.Int, int64(v.Nanos)).UTC().Format("2006-01-02T15:04:05.999999999")
	case List, Object:
		return v.String()
	}
	return v.Text
}

func formatFloat(f float64, bits int) string {
	switch {
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return strconv.FormatFloat(f, 'g', -1, bits)
}

// String returns v as JSON.
func (v Value) String() string { return string(v.AppendJSON(nil)) }

// AppendJSON appends v as JSON. Bytes are in base64, and floats that are not finite are strings.
func (v Value) AppendJSON(b []byte) []byte {
	switch v.Kind {
	case Null, Bool, Number, JSON:
		return append(b, v.Plain()...)
	case Float32, Float64:
		if f := v.Float(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return append(b, v.Plain()...)
		}
	case List:
		return append(v.appendItems(append(b, '[')), ']')
	case Object:
		return append(v.appendItems(append(b, '{')), '}')
	}
	return appendQuoted(b, v.Plain())
}

func (v Value) appendItems(b []byte) []byte {
	for i, item := range v.Items {
		if i > 0 {
			b = append(b, ',')
		}
		if v.Kind == Object {
			b = append(appendQuoted(b, item.Name), ':')
		}
		b = item.AppendJSON(b)
	}
	return b
}

func appendQuoted(b []byte, s string) []byte {
	b, _ = jsontext.AppendQuote(b, s) // the only error is invalid UTF-8, which is replaced
	return b
}

// Member returns the member of an Object with this name, or null.
func (v Value) Member(name string) Value {
	for i := range v.Items {
		if v.Kind == Object && v.Items[i].Name == name {
			return v.Items[i]
		}
	}
	return Value{}
}

// OfMembers returns an Object. Of members with the same name it keeps the last value. It reuses
// the slice.
func OfMembers(members []Value) Value { return Value{Kind: Object, Items: distinct(members)} }

func distinct(members []Value) []Value {
	if !mayRepeat(members) {
		return members
	}
	out, seen := members[:0], make(map[string]int, len(members))
	for _, m := range members {
		if i, ok := seen[m.Name]; ok {
			out[i] = m
			continue
		}
		seen[m.Name] = len(out)
		out = append(out, m)
	}
	return out
}

// mayRepeat returns false if there are few members and their names differ, which it can tell without a map.
func mayRepeat(members []Value) bool {
	if len(members) > 64 {
		return true
	}
	var seen uint64 // a hash of each name selects a bit
	for i := range members {
		name, bit := members[i].Name, uint64(1)
		if name != "" {
			bit <<= (7*len(name) + 3*int(name[0]) + int(name[len(name)-1])) % 64
		}
		for k := 0; seen&bit != 0 && k < i; k++ {
			if members[k].Name == name {
				return true
			}
		}
		seen |= bit
	}
	return false
}
