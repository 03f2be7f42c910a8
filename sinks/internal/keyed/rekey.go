package keyed

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// NewKey is the key that a source table has got. Its older records have its columns only in their values.
type NewKey struct {
	Columns string // separated by commas; empty if no key from the value is known to fit
	Retyped string // a column that must first get another type, or ""
	Type    string // that type, which holds the old and the new keys
}

// Retype notes that the field of a decoded key with the name of a column has changed its type, so that its value is in _extra.
func (k *NewKey) Retype(name string, key column.Value) {
	fields := key.Type().Fields
	k.Retyped = name
	k.Type = "text"
	field, extra := FieldFor(fields, name), FieldFor(fields, column.Extra)
	if field == NoField || extra == NoField {
		return
	}
	misfits, _ := datum.ParseJSON(string(key.At(extra).Bytes())) // the decoder has written it
	value := misfits.Member(fields[field].Name)
	have := fields[field].Type
	misfit := recast.Misfits{Type: recast.TypeOf(value)}
	if _, isTime := datum.ParseTime(datum.LocalTimestamp, value.Text); isTime && have.Kind == column.Date {
		misfit.Type.Kind = column.LocalTimestamp
	} else if value.Kind == datum.Text && have.Kind == column.Text { // only base64 is a string that text does not take
		misfit.Type.Kind = column.Bytes
	}
	k.Type = cmp.Or(misfit.Holding(have), k.Type)
}

// FieldsOf returns the NewKey with the fields that a decoded key has.
func FieldsOf(key column.Value) NewKey {
	var present []string
	for i, f := range key.Type().Fields {
		if f.Name != column.Extra && f.Name != column.RecordType && !key.At(i).Null() {
			present = append(present, f.Name)
		}
	}
	return NewKey{Columns: strings.Join(present, ", ")}
}

// Advice returns the steps that give a topic's table the key, as the end of a message. name is that by which an override
// matches the topic, or "" if the sink has only one table.
func (k NewKey) Advice(stream, topic, name string) string {
	if k.Columns == "" {
		return ""
	}
	edit := fmt.Sprintf("add `key: [%s]` and `key_from: value` to the sink", k.Columns)
	if name != "" {
		edit = fmt.Sprintf("add `overrides: [{match: '^%s$', key: [%s], key_from: value}]` to the sink", regexp.QuoteMeta(name), k.Columns)
	}
	retype := "run `" + remedy.RetypeCommand(stream, topic, k.Retyped, k.Type) + "`"
	steps := edit
	if k.Type == "bytes" { // the older records' own keys stay text, which a binary column does not take
		steps = edit + ", then " + retype
	} else if k.Retyped != "" {
		steps = retype + ", then " + edit
	}
	return fmt.Sprintf("; to give the table the new key, %s, and run `twgd apply -c FILE --stream %s`", steps, termtext.ShellWord(stream))
}

// WithoutKey returns the records of a batch that lack a column which Key names, as the rejects of a trial. It finds none
// if the record's key fills its only column as a whole.
func (o *Options) WithoutKey(b *sinks.Batch) (rejects []sinks.Reject) {
	if b.Values == nil {
		return nil
	}
	shape := b.Values.Shape()
	at, members := EnvelopeField(shape, column.Key), KeyMembers(shape)
	whole := slices.Equal(o.Key, []string{RecordKey}) || len(o.Key) == 1 && FieldFor(members, WholeKey) != NoField
	if !o.FromValue && (at == NoField || whole) {
		return nil
	}
	for i, r := range b.Records {
		detail := ""
		inValue := o.firstLacking(b.Values.Row(i), shape.Fields)
		if o.FromValue && inValue != "" {
			detail = "the record has no value for key column " + inValue + "; if that column is new or renamed, accept the loss, " +
				"have the source send all rows again, and then dismiss the rejects with `twgd quarantine dismiss`"
		} else if !o.FromValue {
			inKey := o.firstLacking(b.Values.Column(at).Value(i), shape.Fields[at].Type.Fields)
			if inKey != "" {
				detail = "the record key has no value for key column " + inKey
			}
			if inKey != "" && inValue == "" {
				detail += "; the record's value has it, so set key_from: value beside key"
			}
		}
		if detail != "" {
			rejects = append(rejects, sinks.Reject{Partition: b.Partition, Offset: r.Offset, ID: b.IDs[i], Reason: sinks.ReasonSink, Detail: detail})
		}
	}
	return rejects
}

// firstLacking returns the first column of Key for which a struct with some fields has no value, or "".
func (o *Options) firstLacking(v column.Value, fields []column.Field) string {
	for _, name := range o.Key {
		if i := FieldFor(fields, name); i == NoField || v.Null() || v.At(i).Null() {
			return name
		}
	}
	return ""
}

// HasOperation reports whether the rows of a shape are change events.
func HasOperation(s *column.Shape) bool { return EnvelopeField(s, column.Operation) != NoField }
