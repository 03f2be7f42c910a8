package keyed

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// NewKey is the key that a source table has got. Its older records have its columns only in their values.
type NewKey struct {
	Columns string // separated by commas; empty if no key from the value is known to fit
	Retyped string // a column that must first get the type of the new keys, or ""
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
	advice := "; to give the table the new key, "
	if k.Retyped != "" {
		advice += fmt.Sprintf("give the column the source's new type, as in `%s`, then ", remedy.RetypeCommand(stream, topic, k.Retyped, "text"))
	}
	if name == "" {
		advice += fmt.Sprintf("add `key: [%s]` and `key_from: value` to the sink", k.Columns)
	} else {
		advice += fmt.Sprintf("add `overrides: [{match: '^%s$', key: [%s], key_from: value}]` to the sink", regexp.QuoteMeta(name), k.Columns)
	}
	return advice + fmt.Sprintf(", and run `twgd apply -c FILE --stream %s`", stream)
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
