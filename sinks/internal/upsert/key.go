package upsert

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Key is the columns that identify a row. A table stores it, since the hashes in its rows depend on it. The zero
// value means that it is not known yet.
type Key struct {
	Version   int      `json:"version"`
	Columns   []string `json:"columns"` // sorted without regard to case
	FromValue bool     `json:"from_value"`
}

const keyVersion = 1

func newKey(columns []string, fromValue bool) Key {
	if len(columns) == 0 {
		return Key{}
	}
	return Key{keyVersion, slices.SortedStableFunc(slices.Values(columns), func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) }), fromValue}
}

// ParseKey reads what Key.String has written. Empty text is the zero Key.
func ParseKey(text string) (k Key, _ error) {
	if text != "" && (json.Unmarshal([]byte(text), &k) != nil || k.Version != keyVersion || len(k.Columns) == 0) {
		return Key{}, tablesink.Blocked("its recorded key %.200q is corrupt or from a newer release", text)
	}
	return k, nil
}

// String returns the stored form, which is empty for the zero Key.
func (k Key) String() string {
	if !k.known() {
		return ""
	}
	text, _ := json.Marshal(k) // cannot fail
	return string(text)
}

func (k Key) known() bool { return len(k.Columns) > 0 }

func (k Key) equal(other Key) bool {
	return k.FromValue == other.FromValue && slices.EqualFunc(k.Columns, other.Columns, strings.EqualFold)
}

func (k Key) list() string { return strings.Join(k.Columns, ", ") }

func (k Key) isBytes() bool {
	return !k.FromValue && slices.Equal(k.Columns, []string{keyed.RecordKey})
}

// hasher computes the hash of a key from the text of its columns, which widening a column does not change.
type hasher struct{ parts, text []byte }

func (h *hasher) addBytes(text []byte) {
	h.parts = append(binary.BigEndian.AppendUint32(h.parts, uint32(len(text))), text...)
}

func (h *hasher) add(v column.Value) {
	switch v.Type().Kind {
	case column.Text, column.Bytes:
		h.addBytes(v.Bytes())
		return
	case column.Int32, column.Int64:
		h.text = strconv.AppendInt(h.text[:0], v.Int(), 10)
	case column.Float32, column.Float64:
		h.text = strconv.AppendFloat(h.text[:0], v.Float()+0, 'f', -1, 64) // the sum makes -0 positive
	case column.Decimal:
		h.text = trimFraction(v.AppendJSON(h.text[:0]))
	default:
		h.text = bytes.Trim(v.AppendJSON(h.text[:0]), `"`)
	}
	h.addBytes(h.text)
}

func trimFraction(number []byte) []byte {
	if bytes.IndexByte(number, '.') < 0 {
		return number
	}
	return bytes.TrimSuffix(bytes.TrimRight(number, "0"), []byte("."))
}

// sum returns the hash of the parts that were added since the last call.
func (h *hasher) sum() key {
	sum := sha256.Sum256(h.parts)
	h.parts = h.parts[:0]
	return keyOf(sum[:])
}

// keyFault says why a record has no key. The zero value means that it has one.
type keyFault struct {
	detail  string
	advice  string // what to change if all keys are like this one
	newKey  keyed.NewKey
	certain bool // the source table has changed, so later keys will be like this one
	lasting bool // later keys that fit do not make it an exception
}

var (
	noKey = keyFault{detail: "the record has no key, which keep: latest needs",
		advice: "the records have no key; give the source table a primary key, or set key to the fields that identify a row, with key_from: value"}
	noKeyBefore = keyFault{detail: "the delete event lacks a field of the key in before",
		advice: "the delete events lack a field of the key in before; set REPLICA IDENTITY FULL on the source table, or set deletes: ignore"}
)

// keyReader finds the keys of the rows of one shape.
type keyReader struct {
	Key
	fields      []int // for each column: of the value or of the decoded key; keyed.NoField if it has none
	surplus     []int // fields of the decoded key that must be null, or different keys would share a row
	key, before int   // fields of the shape
	shortens    bool  // times may have lost digits
}

// isEnvelope reports whether a field describes the record instead of being part of its value.
func isEnvelope(f column.Field) bool {
	return f.ID >= column.FirstAddedID && slices.Contains([]string{column.Key, column.Operation, column.Unchanged, column.Before, column.Refusal, tablecopy.EffectColumn, tablecopy.BoundColumn}, f.Name)
}

// valueFields returns the fields of a shape, in which those of the envelope have no name.
func valueFields(s *column.Shape) []column.Field {
	fields := slices.Clone(s.Fields)
	for i := range fields {
		if isEnvelope(fields[i]) {
			fields[i].Name = ""
		}
	}
	return fields
}

// newKeyReader returns the reader for a shape. declared means that the option key names the columns.
func newKeyReader(s *column.Shape, k Key, declared bool) keyReader {
	r := keyReader{Key: k, key: keyed.EnvelopeField(s, column.Key), before: keyed.EnvelopeField(s, column.Before)}
	var fields []column.Field
	if k.FromValue {
		fields = valueFields(s)
	} else if r.key != keyed.NoField && !k.isBytes() {
		fields = s.Fields[r.key].Type.Fields
	}
	for _, name := range k.Columns {
		i := keyed.FieldFor(fields, name)
		if i == keyed.NoField && len(k.Columns) == 1 && !k.FromValue {
			i = keyed.FieldFor(fields, keyed.WholeKey)
		}
		r.fields = append(r.fields, i)
	}
	for i := range fields {
		if !declared && !k.FromValue && !slices.Contains(r.fields, i) {
			r.surplus = append(r.surplus, i)
		}
	}
	return r
}

// undecoded reports whether the only key column takes the text of the record's key.
func (r *keyReader) undecoded() bool {
	return !r.FromValue && !r.isBytes() && r.key == keyed.NoField && len(r.Columns) == 1
}

// read returns the key of row i of b.
func (r *keyReader) read(h *hasher, b *sinks.Batch, i int) (key, keyFault) {
	raw := b.Records[i].Key
	switch {
	case r.FromValue && b.Values.Row(i).Null():
		return r.readBefore(h, b, i)
	case r.FromValue:
		return r.readFields(h, b.Values.Row(i), "value")
	case raw == nil || !r.known():
		return key{}, noKey
	case r.undecoded() && (keyed.NamesField(raw, r.Columns[0]) || !utf8.Valid(raw)):
		return key{}, keyFault{detail: "the record key is not decoded, and is a JSON object or not text",
			advice: "column " + r.Columns[0] + " would get the whole record key, which is a JSON object or not text; set decode.key"}
	case r.undecoded(), r.isBytes():
		h.addBytes(raw)
		return h.sum(), keyFault{}
	case r.key == keyed.NoField:
		return key{}, keyFault{detail: "the record key is not decoded", advice: "the record keys are not decoded, so they cannot fill the key (" + r.list() + "); set decode.key"}
	}
	decoded := b.Values.Column(r.key).Value(i)
	for _, field := range r.surplus {
		if !decoded.Null() && !decoded.At(field).Null() {
			return key{}, r.surplusFault(b.Values.Shape(), decoded, field)
		}
	}
	return r.readFields(h, decoded, "key")
}

func (r *keyReader) surplusFault(s *column.Shape, key column.Value, surplus int) keyFault {
	field := key.Type().Fields[surplus].Name
	lacked := slices.IndexFunc(r.fields, func(i int) bool { return i == keyed.NoField || key.At(i).Null() })
	if field == column.Extra {
		f := keyFault{detail: "a field of the record key has changed its type", advice: "a field of the record keys has changed its type"}
		f.newKey.Columns = r.list()
		if lacked >= 0 && keyed.HasOperation(s) { // some keys of the new type may fit, as "12" fits an integer
			f.newKey.Retype(r.Columns[lacked], key)
			f.certain, f.lasting = true, true
		}
		return f
	}
	f := keyFault{detail: "the record key has a field that the table's key lacks", certain: keyed.FieldFor(valueFields(s), field) != keyed.NoField}
	if lacked >= 0 {
		f.advice = fmt.Sprintf("the record keys have the field %q instead of %s, and a table has one key for all its records; "+
			"restore the source table's key and copy its rows again (with a Postgres source, `twgd source copy`), "+
			"or name columns that all records have in key, with key_from: value, and run `twgd apply`; "+
			"if the column was renamed, name the new one in that way, add --allow-loss, and have the source send all rows again", field, r.Columns[lacked])
		return f
	}
	f.advice = fmt.Sprintf("the record keys have the field %q, which the table's key (%s) lacks; set key: [%[2]s] if that still identifies a row", field, r.list())
	f.newKey = keyed.FieldsOf(key)
	return f
}

// hasBefore reports whether row i of b names the row that it deletes or updates.
func (r *keyReader) hasBefore(b *sinks.Batch, i int) bool {
	return r.before != keyed.NoField && !b.Values.Column(r.before).Value(i).Null()
}

// readBefore returns the key of the row that the change event in row i deletes or updates.
func (r *keyReader) readBefore(h *hasher, b *sinks.Batch, i int) (key, keyFault) {
	if r.before != keyed.NoField {
		if k, fault := r.readFields(h, b.Values.Column(r.before).Value(i), "value"); fault == (keyFault{}) || fault.lasting {
			return k, fault
		}
	}
	return key{}, noKeyBefore
}

func (r *keyReader) readFields(h *hasher, from column.Value, part string) (key, keyFault) {
	for n, field := range r.fields {
		if field == keyed.NoField || from.Null() || field >= from.Len() || from.At(field).Null() {
			h.parts = h.parts[:0]
			return key{}, keyFault{detail: "the record " + part + " has no value for key column " + r.Columns[n],
				advice: fmt.Sprintf("the record %ss have no value for key column %s; correct the option key, or declare the field under decode.%[1]s", part, r.Columns[n])}
		}
		if !r.shortens && from.At(field).Shortened() {
			h.parts = h.parts[:0]
			return key{}, keyFault{detail: keyed.ShortenedDetail, advice: keyed.ShortenedAdvice(r.Columns[n]), certain: true, lasting: true}
		}
		h.add(from.At(field))
	}
	return h.sum(), keyFault{}
}

// blockingRun is the number of consecutive keys with one fault that block a topic whose keys used to fit.
const blockingRun = 3

// keyRun describes the last keys of a partition in a load.
type keyRun struct {
	keyFault
	length int
}

func (r keyRun) with(f keyFault) keyRun {
	switch {
	case r.lasting:
	case f == keyFault{}:
		return keyRun{}
	case f.lasting, f.advice != r.advice && !r.certain:
		return keyRun{f, 1}
	}
	return keyRun{r.keyFault, r.length + 1}
}

// blocks reports whether the run is the rule instead of an exception. fitted says whether any key ever has.
func (r keyRun) blocks(fitted bool) bool {
	return r.length > 0 && (!fitted || r.certain || r.length >= blockingRun)
}
