package compare

import (
	"encoding/hex"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// spelled has the column kinds that accept several spellings of one value.
var spelled = map[datum.Kind]column.Kind{
	datum.Bool: column.Bool, datum.UUID: column.UUID, datum.Date: column.Date, datum.Time: column.Time,
	datum.Timestamp: column.Timestamp, datum.LocalTimestamp: column.LocalTimestamp,
}

// sameScalar reports whether got stores want without loss, possibly as another type.
func sameScalar(want, got datum.Value) bool {
	if sameBits(want, got) {
		return true
	}
	if want.Kind == datum.Bool && len(want.Type) > 0 && (got.Kind == datum.Number || isFloat(got)) { // only a schema's boolean counts as 0 or 1
		want = datum.OfInt(want.Int)
	}
	switch got.Kind {
	case datum.Number:
		return sameNumber(want, got.Text) || sameMicros(want, got.Text)
	case datum.Float32, datum.Float64:
		return sameFloat(want, got)
	case datum.Text:
		return sameText(want, got.Text)
	case datum.Bytes:
		return (want.Kind == datum.Text || want.Kind == datum.UUID) && (want.Text == got.Text || isHexOf(want.Text, got.Text))
	case datum.UUID:
		if want.Kind == datum.Bytes {
			return want.Text == got.Text
		}
	case datum.LocalTimestamp:
		if slices.Contains(want.Type, avrovalue.Zoned) { // a column without a zone holds those in UTC
			want = datum.OfText(strings.TrimSuffix(want.Text, "Z"))
		}
		if day, ok := respell(want, datum.Date); ok && got.Plain() == day.Plain()+"T00:00:00" {
			_, zoned := respell(want, datum.Timestamp)
			return !zoned
		}
	}
	v, ok := respell(want, got.Kind)
	if !ok && want.Kind == datum.Text && (got.Kind == datum.Date || got.Kind == datum.Timestamp || got.Kind == datum.LocalTimestamp) {
		v, ok = distantTime(want.Text, got.Kind)
	}
	return ok && sameBits(v, got)
}

func sameBits(a, b datum.Value) bool {
	return a.Kind == b.Kind && a.Int == b.Int && a.Nanos == b.Nanos && a.Text == b.Text
}

// isHexOf reports whether text is the PostgreSQL literal for some bytes.
func isHexOf(text, bytes string) bool {
	return strings.HasPrefix(text, `\x`) && strings.EqualFold(text[2:], hex.EncodeToString([]byte(bytes)))
}

func isFloat(v datum.Value) bool { return v.Kind == datum.Float32 || v.Kind == datum.Float64 }

// sameNumber compares a value with decimal digits. A float equals its shortest form, and its exact
// value if that is an integer.
func sameNumber(v datum.Value, digits string) bool {
	if !isFloat(v) {
		return (v.Kind == datum.Number || v.Kind == datum.Text) && datum.SameNumber(v.Text, digits)
	}
	f := v.Float()
	return datum.SameNumber(v.Plain(), digits) || datum.SameNumber(strconv.FormatFloat(f, 'g', -1, 64), digits) ||
		f == math.Trunc(f) && datum.SameNumber(strconv.FormatFloat(f, 'f', 0, 64), digits)
}

// span matches a time that may be outside a day, such as -01:30:00.
var span = regexp.MustCompile(`^(-?\d{2,3}):([0-5]\d):([0-5]\d(?:\.\d{1,6})?)$`)

// sameMicros compares a time with its form in portable Parquet files.
func sameMicros(want datum.Value, digits string) bool {
	if want.Kind == datum.Text && span.MatchString(want.Text) {
		d, err := time.ParseDuration(span.ReplaceAllString(want.Text, "${1}h${2}m${3}s"))
		return err == nil && digits == strconv.FormatInt(d.Microseconds(), 10)
	}
	t, ok := respell(want, datum.Time)
	return ok && digits == strconv.FormatInt(t.Int, 10)
}

func sameFloat(want, got datum.Value) bool {
	switch {
	case isFloat(want):
		return want.Float() == got.Float() || want.Plain() == got.Plain()
	case want.Kind != datum.Number && want.Kind != datum.Text:
		return false
	case sameNumber(got, want.Text):
		return true
	}
	// A fraction may become the nearest double. An integer must be exact, because it may be an id.
	f, err := strconv.ParseFloat(want.Text, 64)
	return err == nil && !isInteger(want.Text) && (f == got.Float() || math.IsNaN(f) && math.IsNaN(got.Float()))
}

func isInteger(s string) bool { return strings.Trim(s, "+-0123456789") == "" }

func sameText(want datum.Value, got string) bool {
	switch {
	case want.Plain() == got:
		return true
	case want.Kind == datum.Bytes:
		return want.Text == got || isHexOf(got, want.Text) || len(want.Text) == 16 && datum.Value{Kind: datum.UUID, Text: want.Text}.Plain() == got
	case want.Kind != datum.Text:
		return sameNumber(want, got)
	case len(want.Type) > 0 && datum.Value{Kind: datum.Bytes, Text: want.Text}.Plain() == got:
		return true // an Avro string in a field that had the type bytes first
	}
	// JSON and portable Parquet store these types as text, in one standard spelling.
	for _, k := range [...]datum.Kind{datum.UUID, datum.Timestamp, datum.LocalTimestamp, datum.Date, datum.Time} {
		if v, ok := respell(want, k); ok && v.Plain() == got {
			return true
		}
	}
	return false
}

// respell reads v as a value of another kind, without assuming a unit or zone and without rounding.
func respell(v datum.Value, to datum.Kind) (datum.Value, bool) {
	kind, ok := spelled[to]
	if v.Kind == to || !ok {
		return v, ok
	}
	return convert(v, column.Type{Kind: kind}, column.Conversion{})
}

// convert returns v as a declared column of a scalar type stores it.
func convert(v datum.Value, to column.Type, how column.Conversion) (datum.Value, bool) {
	var converter json.Converter
	c := column.New(to)
	if converter.Append(c, v.AppendJSON(nil), how) != "" {
		return datum.Value{}, false
	}
	return fromColumn(c.Value(0)), true
}

func fromColumn(v column.Value) datum.Value {
	if v.Null() {
		return datum.Value{}
	}
	switch v.Type().Kind {
	case column.Float64:
		return datum.OfFloat(datum.Float64, v.Float())
	case column.Bytes:
		return datum.Value{Kind: datum.Bytes, Text: string(v.Bytes())}
	case column.UUID:
		return datum.Value{Kind: datum.UUID, Text: string(v.Bytes())}
	case column.Date:
		return datum.Value{Kind: datum.Date, Int: v.Int()}
	case column.Time:
		return datum.Value{Kind: datum.Time, Int: v.Int()}
	case column.Timestamp:
		return datum.OfEpoch(datum.Timestamp, v.Int(), time.Microsecond)
	case column.LocalTimestamp:
		return datum.OfEpoch(datum.LocalTimestamp, v.Int(), time.Microsecond)
	}
	return parsed(datum.Value{Kind: datum.JSON, Text: string(v.AppendJSON(nil))})
}
