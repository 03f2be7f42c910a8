// Package keyed has what all sinks with keep: latest share: the options that select a key, the order of a
// key's records, and the folding of a load's changes. It does no I/O.
package keyed

import (
	"bytes"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Options configure a table with one row per key.
type Options struct {
	Key           []string // the key's columns; by default those that the table already has
	FromValue     bool     // they are fields of the value, not of the key
	IgnoreDeletes bool
	AllowMerges   bool // see sinks.Keying
}

// RecordKey is the column with the bytes of a record's key, which may serve as a table's key.
const RecordKey = "__kafka_key"

// NoField is the index of a field that does not exist.
const NoField = -1

// Check reports the problems of the options. keeps is false unless they come with keep: latest, and typed
// is false for rows of bytes.
func (o *Options) Check(keeps, typed bool, report func(key, found, problem string)) {
	switch {
	case !keeps && (len(o.Key) > 0 || o.FromValue || o.IgnoreDeletes):
		report("keep", "", "key, key_from and deletes need keep: latest")
	case !keeps && o.AllowMerges:
		report("allow_merges", "", "needs keep: latest")
	case !typed && (o.FromValue || len(o.Key) > 0 && !slices.Equal(o.Key, []string{RecordKey})):
		report("key", "", "key columns need rows: typed; with rows: bytes, the bytes of the record's key identify a row")
	case o.FromValue && len(o.Key) == 0:
		report("key_from", "", "value needs key, the list of fields that identify a row")
	case slices.Contains(o.Key, "") || len(slices.Compact(slices.Sorted(slices.Values(o.Key)))) < len(o.Key):
		report("key", "", "a column name is empty or repeated")
	}
}

// CheckOverride reports the problems of the key that an override gives to a table.
func CheckOverride(t override.Table, keeps bool, report func(key, found, problem string)) {
	switch {
	case !keeps:
		report("key", "", "needs keep: latest on the sink")
	case t.FromValue && len(t.Key) == 0:
		report("key", "", "key_from: value needs the list of fields that identify a row")
	default:
		(&Options{Key: t.Key}).Check(keeps, true, report)
	}
}

// DeletesBy returns the result of sinks.ValueKeyed.
func (o *Options) DeletesBy() []string {
	if !o.FromValue || o.IgnoreDeletes {
		return nil
	}
	return o.Key
}

// UsualKey returns the fields that the first two decoded keys with the same fields have, or else those of
// the first key. A shape has the fields of all keys, so one odd key would otherwise add to the table's key.
// rows yields the values of each record, and its index in them.
func UsualKey(rows iter.Seq2[*column.Batch, int]) (shape *column.Shape, members []column.Field) {
	seen := map[string]bool{}
	for values, row := range rows {
		at := EnvelopeField(values.Shape(), column.Key)
		if at == NoField || values.Column(at).Value(row).Null() {
			continue
		}
		key, names := values.Column(at).Value(row), ""
		var present []column.Field
		for n, f := range values.Shape().Fields[at].Type.Fields {
			if f.Name != column.Extra && !key.At(n).Null() {
				present, names = append(present, f), names+strconv.Quote(f.Name)
			}
		}
		if seen[names] {
			return values.Shape(), present
		}
		if seen[names] = len(present) > 0; members == nil {
			shape, members = values.Shape(), present
		}
	}
	return shape, members
}

// WholeKey is the only field of a decoded key that is not a record or an object.
const WholeKey = "value"

// EnvelopeField returns the index of a column that the decoder adds, such as column.Key, or NoField.
// A field of the value with the same name has a lower id.
func EnvelopeField(s *column.Shape, name string) int {
	if s == nil {
		return NoField
	}
	return slices.IndexFunc(s.Fields, func(f column.Field) bool { return f.Name == name && f.ID >= column.FirstAddedID })
}

// KeyMembers returns the known fields of the decoded key.
func KeyMembers(s *column.Shape) []column.Field {
	at := EnvelopeField(s, column.Key)
	if at == NoField {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.Fields[at].Type.Fields), func(f column.Field) bool { return f.Name == column.Extra })
}

// FieldFor returns the field that has the name of a column, in any case if none has it exactly.
func FieldFor(fields []column.Field, name string) int {
	if i := slices.IndexFunc(fields, func(f column.Field) bool { return f.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f column.Field) bool { return strings.EqualFold(f.Name, name) })
}

// TakesUndecodedKey reports whether the option key names a column for the text of the whole key.
func (o *Options) TakesUndecodedKey(shape *column.Shape) bool {
	return !o.FromValue && len(o.Key) == 1 && o.Key[0] != RecordKey && EnvelopeField(shape, column.Key) == NoField
}

// KeyFields returns the key's fields in a shape, which is nil for rows of bytes. members are those of its decoded key.
func (o *Options) KeyFields(shape *column.Shape, members []column.Field) (out []column.Field) {
	var fields []column.Field
	switch at := EnvelopeField(shape, column.Key); {
	case o.FromValue:
		fields = shape.Fields
	case at == NoField && len(o.Key) == 0, slices.Equal(o.Key, []string{RecordKey}):
		return []column.Field{{Name: RecordKey, Type: column.Type{Kind: column.Bytes}}}
	case at == NoField && len(o.Key) == 1:
		return []column.Field{{Name: o.Key[0], Type: column.Type{Kind: column.Text}}}
	case at != NoField:
		fields = members
		if len(fields) == 1 && fields[0].Name == WholeKey && len(o.Key) <= 1 {
			return []column.Field{{Name: append(slices.Clone(o.Key), column.Key)[0], Type: fields[0].Type}}
		}
		if len(o.Key) == 0 {
			return fields
		}
	}
	for _, name := range o.Key {
		i := FieldFor(fields, name)
		if i == NoField {
			return nil
		}
		out = append(out, column.Field{Name: name, Type: fields[i].Type})
	}
	return out
}

// NamesField reports whether an undecoded key looks like a JSON object that has a field.
func NamesField(key []byte, name string) bool {
	if !bytes.HasPrefix(key, []byte("{")) {
		return false
	}
	for part := range bytes.SplitSeq(key, []byte(`"`)) {
		if bytes.EqualFold(part, []byte(name)) {
			return true
		}
	}
	return false
}

// NormalizeNumber rewrites b[start:], such as -001200e-2, without leading and trailing zeros: -12e0.
func NormalizeNumber(b []byte, start int) []byte {
	if b[start] == '-' {
		start++
	}
	digits, power, _ := bytes.Cut(b[start:], []byte("e"))
	exponent := 0
	if len(power) > 0 {
		exponent, _ = strconv.Atoi(string(power))
	}
	digits = bytes.TrimLeft(digits, "0")
	short := bytes.TrimRight(digits, "0")
	if len(short) == 0 {
		return append(b[:start], '0')
	}
	exponent += len(digits) - len(short)
	return strconv.AppendInt(append(append(b[:start], short...), 'e'), int64(exponent), 10)
}
