package upsert

import (
	"fmt"
	"regexp"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// rekeyAdvice returns the end of the advice for a fault that a key from the value corrects, or "".
func (k *Keeper) rekeyAdvice(f keyFault, topic string) string {
	if f.valueKey == "" {
		return ""
	}
	stream := k.encoder.Deps.Stream
	advice := fmt.Sprintf("; to change the table's key, add `key: [%s]` and `key_from: value` to the sink", f.valueKey)
	if k.OverrideName != nil {
		advice = fmt.Sprintf("; to change only this table's key, add `overrides: [{match: '^%s$', key: [%s], key_from: value}]` to the sink",
			regexp.QuoteMeta(k.OverrideName(topic)), f.valueKey)
	}
	advice += fmt.Sprintf(", and run `twgd apply -c FILE --stream %s`", stream)
	if f.retyped != "" {
		advice += fmt.Sprintf("; before that edit, give the column the source's new type, as in `twgd columns retype -c FILE --stream %s --topic %s --column %s --type text`", stream, topic, f.retyped)
	}
	return advice
}

// TryKey returns an error if a record of a batch lacks the key that the options of a table name, whatever key it has now.
func (k *Keeper) TryKey(t tablesink.Table, b *sinks.Batch) error {
	o := k.optionsOf(t)
	if len(o.Key) == 0 {
		return nil
	}
	shape := b.Values.Shape()
	reader := k.formOf(shape, newKey(o.Key, o.FromValue), o)
	inValue := newKeyReader(shape, newKey(o.Key, true), true)
	var h hasher
	for i := range b.Records {
		_, fault := reader.read(&h, b, i)
		if fault == (keyFault{}) {
			continue
		}
		next := "all records in raw must have the key's columns, so a renamed column cannot be one of them"
		if _, other := inValue.read(&h, b, i); other == (keyFault{}) && o.Key[0] != keyed.RecordKey {
			next = "its value has the key's columns, so set key_from: value beside key"
		}
		return tablesink.Blocked("offset %d of %v does not fit the new key, because %s; %s", b.Records[i].Offset, b.Partition, fault.detail, next)
	}
	return nil
}
