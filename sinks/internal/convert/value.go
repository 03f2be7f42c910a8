package convert

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// appender converts values. Each of its methods that takes a target appends exactly one value, which is null
// if the target cannot hold the original.
type appender struct {
	lost   bool // a part of the current value was not stored
	omits  bool // fields and members without a column are left out on purpose
	places int  // that the elements of the current value may still take

	scalars  json.Converter
	text     []byte
	instants *column.Column // scratch space
}

// begin starts the value of a top-level field.
func (a *appender) begin() { a.lost, a.places = false, codec.MaxPlaces }

// finish ends the value in row of to, or replaces it with null unless ok is true.
func (a *appender) finish(to *column.Column, row int, ok bool) {
	if !ok {
		to.Truncate(row)
		to.AppendNull()
		a.lost = true
	} else if isNested(to.Type()) {
		to.End()
	}
}

// satisfied reports whether the last value of c is allowed by its target.
func satisfied(t *target, c *column.Column) bool { return !t.required || !c.Value(c.Rows()-1).Null() }

// fromColumn appends value i of a decoded column.
func (a *appender) fromColumn(t *target, to, from *column.Column, i int) {
	v, kind, row := from.Value(i), from.Type().Kind, to.Rows()
	switch {
	case v.Null():
		to.AppendNull()
	case !isNested(t.typ) && sameScalar(t.typ, v.Type()):
		to.Take(from, []int32{int32(i)})
	case kind == column.JSON:
		a.fromJSON(t, to, v.Bytes())
	case t.typ.Kind == column.Map && isEntryList(v.Type()):
		a.finish(to, row, a.entryList(t, to, from, i))
	case kind != t.typ.Kind || !isNested(t.typ):
		a.finish(to, row, a.scalar(to, v))
	case kind == column.Struct:
		a.finish(to, row, a.children(t, to, from, i))
	default:
		ok := true
		for j := from.Offsets()[i]; ok && j < from.Offsets()[i+1]; j++ {
			ok = a.children(t, to, from, int(j)) && (kind != column.Map || a.keepsKey(to.Child(0), from.Child(0).Value(int(j)).Bytes()))
		}
		a.finish(to, row, ok)
	}
}

// children appends value i of each child of from. It returns false if a required one is null.
func (a *appender) children(t *target, to, from *column.Column, i int) bool {
	for k := range t.children {
		if source := t.sourceOf(k); source >= 0 {
			a.fromColumn(&t.children[k], to.Child(k), from.Child(source), i)
		} else {
			to.Child(k).AppendNull()
		}
		if !satisfied(&t.children[k], to.Child(k)) {
			return false
		}
	}
	return true
}

// entryList appends the entries in value i of a list to a map. It returns false if a key is null or occurs twice.
func (a *appender) entryList(t *target, to, list *column.Column, i int) bool {
	keys, seen := to.Child(0), map[string]bool{}
	for j := int(list.Offsets()[i]); j < int(list.Offsets()[i+1]); j++ {
		if list.Child(0).Value(j).Null() || !a.children(t, to, list.Child(0), j) {
			return false
		}
		if a.text = keys.Value(keys.Rows() - 1).AppendJSON(a.text[:0]); seen[string(a.text)] {
			return false
		}
		seen[string(a.text)] = true
	}
	return true
}

// keepsKey reports whether the last key of a map is spelled like its original. Otherwise, two keys such
// as 1 and 1.0 could become the same.
func (a *appender) keepsKey(keys *column.Column, original []byte) bool {
	key := keys.Value(keys.Rows() - 1)
	if key.Null() || key.Type().Kind == column.Text {
		return !key.Null()
	}
	a.text = key.AppendJSON(a.text[:0])
	return bytes.Equal(bytes.Trim(a.text, `"`), original)
}

// doubleDigits is the number of decimal digits that a double always preserves.
const doubleDigits = 15

// scalar appends a value to a column of another, scalar type. It returns false if that would change the value.
func (a *appender) scalar(to *column.Column, v column.Value) bool {
	from, stored := v.Type(), to.Type()
	switch {
	case isNested(stored):
		return false
	case from.Kind == column.Timestamp && stored.Kind == column.LocalTimestamp, from.Kind == column.Time && stored.Kind == column.Int64:
		to.AppendInt64(v.Int())
		return true
	case from.Kind == column.Bytes, from.Kind == column.UUID && stored.Kind == column.Bytes:
		return appendBinary(to, v.Bytes())
	}
	a.text = v.AppendJSON(a.text[:0])
	switch {
	case from.Kind == column.Float64 && stored.Kind != column.Text && stored.Kind != column.Float32:
		// With more digits, the decoder may have rounded the number that the producer wrote.
		if f, _ := strconv.ParseFloat(strconv.FormatFloat(v.Float(), 'g', doubleDigits, 64), 64); f != v.Float() {
			return false
		}
	case stored.Kind == column.Float64 && (from.Numeric || from.Kind == column.Decimal && !sameScalar(from, column.Number())):
		// Unlike the numbers of JSON, a decimal is exact.
		digits := string(bytes.Trim(a.text, `"`))
		if f, _ := strconv.ParseFloat(digits, 64); !datum.SameNumber(digits, strconv.FormatFloat(f, 'g', -1, 64)) {
			return false
		}
	}
	return a.jsonScalar(to, a.text)
}

func appendBinary(to *column.Column, b []byte) bool {
	switch t := to.Type(); {
	case t.Kind == column.UUID && len(b) == 16:
		to.AppendUUID([16]byte(b))
	case t.Kind == column.Text && utf8.Valid(b), t.Kind == column.Bytes && (t.Length == 0 || t.Length == len(b)):
		to.AppendBytes(b)
	default:
		return false
	}
	return true
}

// jsonScalar appends a JSON value other than null to a scalar column. After false, the column must be truncated.
func (a *appender) jsonScalar(to *column.Column, value []byte) bool {
	t := to.Type()
	switch {
	case t.Kind == column.Text && !t.Numeric && (value[0] == '{' || value[0] == '['):
		to.AppendBytes(value)
		return true
	case a.scalars.AppendUndeclared(to, value):
		return t.Length == 0 || t.Length == len(to.Value(to.Rows()-1).Bytes())
	case t.Kind != column.LocalTimestamp:
		return false
	}
	// A column without a zone stores an instant in UTC.
	if a.instants == nil {
		a.instants = column.New(column.Type{Kind: column.Timestamp})
	}
	if a.instants.Truncate(0); !a.scalars.AppendUndeclared(a.instants, value) {
		return false
	}
	to.AppendInt64(a.instants.Value(0).Int())
	return true
}

// fromJSON appends a well-formed JSON value. An empty one is null.
func (a *appender) fromJSON(t *target, to *column.Column, value []byte) {
	switch row := to.Rows(); {
	case isNull(value):
		to.AppendNull()
	case t.micros:
		a.finish(to, row, appendSpan(to, value))
	case t.typ.Kind == column.Struct:
		a.finish(to, row, value[0] == '{' && a.members(t, to, value))
	case t.typ.Kind == column.List:
		a.finish(to, row, value[0] == '[' && a.elements(t, to, value))
	case t.typ.Kind == column.Map:
		a.finish(to, row, value[0] == '{' && a.entries(t, to, value))
	default:
		a.finish(to, row, a.jsonScalar(to, value))
	}
}

// span matches the JSON of a time that may be outside a day, as MySQL's 30:00:00 and -01:30:00 are.
var span = regexp.MustCompile(`^"(-?\d{2,3}):([0-5]\d):([0-5]\d(?:\.\d{1,6})?)"$`)

// appendSpan appends the microseconds of such a time. It returns false for any other value.
func appendSpan(to *column.Column, value []byte) bool {
	parts := span.FindSubmatch(value)
	if parts == nil {
		return false
	}
	d, err := time.ParseDuration(fmt.Sprintf("%sh%sm%ss", parts[1], parts[2], parts[3]))
	to.AppendInt64(d.Microseconds())
	return err == nil
}

func isNull(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

// members appends the members of an object to the fields of a struct. A name may differ from its field's in case.
func (a *appender) members(t *target, to *column.Column, object []byte) bool {
	values, exact := make([][]byte, len(t.children)), make([]bool, len(t.children))
	for name, value := range json.Members(object) {
		k := slices.IndexFunc(t.typ.Fields, func(f column.Field) bool { return f.Name == string(name) })
		if k >= 0 {
			a.lost = a.lost || !exact[k] && values[k] != nil
			values[k], exact[k] = value, true
			continue
		}
		if isNull(value) {
			continue
		}
		if k = slices.IndexFunc(t.typ.Fields, func(f column.Field) bool { return strings.EqualFold(f.Name, string(name)) }); k >= 0 && values[k] == nil {
			values[k] = value
		} else if k >= 0 || !a.omits {
			a.lost = true
		}
	}
	for k := range t.children {
		if a.fromJSON(&t.children[k], to.Child(k), values[k]); !satisfied(&t.children[k], to.Child(k)) {
			return false
		}
	}
	return true
}

func (a *appender) elements(t *target, to *column.Column, array []byte) bool {
	width := t.typ.Width()
	for value := range json.Elements(array) {
		if !a.element(&t.children[0], to.Child(0), value, width) {
			return false
		}
	}
	return true
}

func (a *appender) element(t *target, to *column.Column, value []byte, width int) bool {
	if a.places -= width; a.places < 0 {
		return false
	}
	a.fromJSON(t, to, value)
	return satisfied(t, to)
}

// entries appends the members of an object to a map. Of a name that occurs twice, the last one counts.
func (a *appender) entries(t *target, to *column.Column, object []byte) bool {
	var keys []string
	values, width := map[string][]byte{}, t.typ.Width()
	for name, value := range json.Members(object) {
		if values[string(name)] == nil {
			keys = append(keys, string(name))
		}
		values[string(name)] = value
	}
	for _, key := range keys {
		a.fromJSON(&t.children[0], to.Child(0), column.AppendQuoted(nil, []byte(key)))
		if !a.keepsKey(to.Child(0), []byte(key)) || !a.element(&t.children[1], to.Child(1), values[key], width) {
			return false
		}
	}
	return true
}
