package sinks

import (
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
)

// Value is one value of a StoredRow, independent of how the destination encodes it. The zero value is
// null. Its Kind determines which of the fields Int, Nanos, Text and Items it uses.
type Value = datum.Value

// ValueKind is the type of a Value.
type ValueKind = datum.Kind

// The kinds of values, with the fields of Value that they use.
const (
	ValueNull           = datum.Null
	ValueBool           = datum.Bool           // Int: 0 or 1
	ValueNumber         = datum.Number         // Text: an exact decimal in JSON syntax
	ValueFloat32        = datum.Float32        // see ValueOfFloat
	ValueFloat64        = datum.Float64        // see ValueOfFloat
	ValueText           = datum.Text           // Text
	ValueBytes          = datum.Bytes          // Text
	ValueUUID           = datum.UUID           // Text: 16 bytes
	ValueDate           = datum.Date           // Int: days since 1970-01-01
	ValueTime           = datum.Time           // Int: microseconds since midnight
	ValueTimestamp      = datum.Timestamp      // Int: seconds since 1970-01-01 UTC; Nanos
	ValueLocalTimestamp = datum.LocalTimestamp // like ValueTimestamp, for a time without a zone
	ValueJSON           = datum.JSON           // Text: an unparsed document
	ValueList           = datum.List           // Items
	ValueObject         = datum.Object         // Items, each with a Name
)

// ValueOfBool returns a ValueBool.
func ValueOfBool(b bool) Value { return datum.OfBool(b) }

// ValueOfInt returns a ValueNumber.
func ValueOfInt(n int64) Value { return datum.OfInt(n) }

// ValueOfDecimal returns the ValueNumber with a big-endian two's complement coefficient and a scale.
func ValueOfDecimal(coefficient []byte, scale int) Value { return datum.OfDecimal(coefficient, scale) }

// ValueOfScaled returns the ValueNumber integer / 10^scale. integer is in decimal digits.
func ValueOfScaled(integer string, scale int) Value { return datum.OfScaled(integer, scale) }

// ValueOfFloat returns a value of kind k, which is ValueFloat32 or ValueFloat64.
func ValueOfFloat(k ValueKind, f float64) Value { return datum.OfFloat(k, f) }

// ValueOfText returns a ValueText.
func ValueOfText(s string) Value { return datum.OfText(s) }

// ValueOfBytes returns a ValueBytes with a copy of b, or null if b is nil.
func ValueOfBytes(b []byte) Value { return datum.OfBytes(b) }

// ValueOfUUID returns a ValueUUID, such as that of the column _twg_record_id.
func ValueOfUUID(id [16]byte) Value { return Value{Kind: ValueUUID, Text: string(id[:])} }

// ValueOfEpoch returns the time n units after 1970-01-01. k is ValueTimestamp or ValueLocalTimestamp, and
// unit must divide a second.
func ValueOfEpoch(k ValueKind, n int64, unit time.Duration) Value { return datum.OfEpoch(k, n, unit) }

// ValueOfMembers returns a ValueObject, and takes ownership of members. Name each one with Value.Named.
// If a name is repeated, the last value is kept.
func ValueOfMembers(members []Value) Value { return datum.OfMembers(members) }

// ParseJSONValue parses one JSON value, and keeps every digit of its numbers.
func ParseJSONValue(text string) (Value, error) { return datum.ParseJSON(text) }

// ParseTimeValue parses a ValueDate, ValueTime, ValueTimestamp or ValueLocalTimestamp in ISO 8601.
func ParseTimeValue(k ValueKind, s string) (Value, bool) { return datum.ParseTime(k, s) }
