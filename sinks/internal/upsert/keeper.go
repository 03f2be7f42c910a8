// Package upsert implements keep: latest for tables of immutable Parquet files whose rows can be hidden by position.
// It knows no table format: a sink describes a version of its table as Files, and commits what a Plan says.
//
// Each row has the hash of its key and the version of its record. A second table has these two for each
// delete, truncate and erasure, and must be committed first: an early entry only suppresses rows that its delete
// would remove. Every version of the table then has at most one visible row per key, from the latest covered record.
//
// The second table also has notes on records without a row, whose values a commit reads from raw if a later record
// leaves them unchanged.
//
// docs/internals/adr/0066-upserts-by-position.md and 0074 have the reasons, and docs/internals/formats/iceberg.md the columns.
package upsert

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Keeper holds what the loads of one sink share. It is safe for concurrent use.
type Keeper struct {
	// OverrideName returns the name by which an override matches a topic. It is nil unless each topic has its own table.
	OverrideName func(topic string) string
	// Staging means that the tables are replacements, whose rebuild judges the rejects of values that lack the key.
	Staging   bool
	encoder   *tablesink.Encoder
	optionsOf func(tablesink.Table) *keyed.Options
	keyOf     func(tablesink.Table) Key

	// Accepts is as in sinks.TopicBlocker, and may be nil. It must be set before the first load.
	Accepts sinks.Accepts
	// Reread is as in sinks.Rereader. The same applies to it.
	Reread sinks.Reread

	needsEarlier atomic.Bool

	mu    sync.Mutex
	forms map[formKey]*form
}

// NewKeeper returns the Keeper of a sink whose Encoder has the option Latest. optionsOf returns the options of a table,
// and keyOf the Key that was last seen in its metadata.
func NewKeeper(e *tablesink.Encoder, optionsOf func(tablesink.Table) *keyed.Options, keyOf func(tablesink.Table) Key) *Keeper {
	return &Keeper{encoder: e, optionsOf: optionsOf, keyOf: keyOf, forms: map[formKey]*form{}}
}

// RewriteAgain implements sinks.RepeatedRewriter.
func (k *Keeper) RewriteAgain() bool { return k.needsEarlier.Swap(false) }

// CheckKey returns an error if the options of a table contradict its Key.
func CheckKey(o *keyed.Options, stored Key) error {
	wanted := newKey(o.Key, o.FromValue)
	if !stored.known() || wanted.equal(stored) || !wanted.known() && !stored.FromValue {
		return nil
	}
	return tablesink.Blocked("its rows have the key (%s) from the record's %s; run %w to rewrite them with the new key, or restore key and key_from",
		stored.list(), map[bool]string{false: "key", true: "value"}[stored.FromValue], remedy.ErrConvert)
}

// keyFor returns the Key of a table. If that has none yet, it is chosen from a shape and its rows, which may be nil.
func (k *Keeper) keyFor(t tablesink.Table, shape *column.Shape, values *column.Batch) Key {
	if stored := k.keyOf(t); stored.known() {
		return stored
	}
	o := k.optionsOf(t)
	if len(o.Key) > 0 {
		return newKey(o.Key, o.FromValue)
	}
	var columns []string
	schema := t.Columns().Schema()
	for _, id := range schema.IdentifierFieldIDs {
		name, _ := schema.FindColumnName(id)
		columns = append(columns, name)
	}
	if len(columns) > 0 {
		return newKey(columns, false)
	}
	members := keyed.KeyMembers(shape)
	if values != nil {
		_, members = keyed.UsualKey(func(yield func(*column.Batch, int) bool) {
			for i := 0; i < values.Rows() && yield(values, i); i++ {
			}
		})
	}
	for _, f := range o.KeyFields(shape, members) {
		columns = append(columns, f.Name)
	}
	return newKey(columns, false)
}

// form says how decoded rows of one shape become the rows of a table.
type form struct {
	keyReader
	shape                         *column.Shape // of the table's rows
	sources                       []source      // for each of its fields but tablesink.StateFields
	operation, unchanged, refusal int           // fields of the decoded shape
	carriesKey                    bool          // the value has a field for each key column, and no row has null in it
}

// source is a field of the decoded shape, or a member of the one that has the key. Without a field, it is the text of
// the record's key.
type source struct{ field, member int }

type formKey struct {
	shape   *column.Shape
	key     string
	options *keyed.Options
}

// maxForms bounds the forms that are kept. Each topic needs one, and each change of its shape brings another.
const maxForms = 10_000

func (k *Keeper) formOf(s *column.Shape, by Key, o *keyed.Options) *form {
	id := formKey{s, strings.Join(by.Columns, "\x00"), o}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.forms[id] == nil {
		if len(k.forms) >= maxForms {
			clear(k.forms)
		}
		k.forms[id] = newForm(s, newKeyReader(s, by, len(o.Key) > 0))
		k.forms[id].shortens = !o.RefusesShortened()
	}
	return k.forms[id]
}

// newForm leaves out the envelope, and fills the key columns from the record's key unless they are in the value.
func newForm(s *column.Shape, keys keyReader) *form {
	f := &form{keyReader: keys, shape: &column.Shape{Version: s.Version},
		operation: keyed.EnvelopeField(s, column.Operation), unchanged: keyed.EnvelopeField(s, column.Unchanged), refusal: keyed.EnvelopeField(s, column.Refusal)}
	for i, field := range s.Fields {
		if !isEnvelope(field) {
			f.shape.Fields, f.sources = append(f.shape.Fields, field), append(f.sources, source{i, keyed.NoField})
		}
	}
	carried := 0
	for n, name := range slices.Backward(keys.Columns) {
		if keys.FromValue && keys.fields[n] != keyed.NoField {
			carried++
		}
		from, t := source{keys.key, keys.fields[n]}, column.Type{Kind: column.Text}
		if !keys.FromValue && from.member != keyed.NoField {
			t = s.Fields[from.field].Type.Fields[from.member].Type
		} else if !keys.undecoded() {
			continue
		}
		switch i := keyed.FieldFor(f.shape.Fields, name); {
		case i == keyed.NoField:
			f.shape.Fields, f.sources = slices.Insert(f.shape.Fields, 0, column.Field{Name: name, Type: t}), slices.Insert(f.sources, 0, from)
		case f.shape.Fields[i].Type.String() == t.String():
			f.shape.Fields[i].Type, f.sources[i], carried = t, from, carried+1
		}
	}
	f.carriesKey = carried == len(keys.Columns)
	f.shape.Fields = append(f.shape.Fields, tablesink.StateFields()...)
	return f
}

// Shape returns the fields that a table gets for decoded rows, without tablesink.StateFields.
func (k *Keeper) Shape(t tablesink.Table, s *column.Shape) *column.Shape {
	f := k.formOf(s, k.keyFor(t, s, nil), k.optionsOf(t))
	return &column.Shape{Version: s.Version, Fields: f.shape.Fields[:len(f.sources)]}
}

// Rows returns the rows that a table would get for a batch, and the error with which its keys would block the topic.
func (k *Keeper) Rows(ctx context.Context, t tablesink.Table, b *sinks.Batch) (*sinks.Batch, error) {
	c := k.newChanges(t)
	rows := c.add(b, func(int, string, string) {})
	return rows, c.checkKeys(ctx)
}

// keying describes a table with these options and this Key for an audit.
func (k *Keeper) keying(o *keyed.Options, stored Key) sinks.Keying {
	out := sinks.Keying{FromValue: o.FromValue, IgnoreDeletes: o.IgnoreDeletes, Typed: true, Rereads: true,
		AllowMerges: o.AllowMerges, ExactCreates: k.encoder.Deps.ExactCreates}
	if !stored.known() {
		stored = newKey(o.Key, o.FromValue)
	}
	if !stored.isBytes() {
		out.Columns = stored.Columns
	}
	return out
}

// checkKeys blocks a topic whose last keys do not fit, unless they seem to be exceptions or an operator has accepted
// their rejects. The lane tries the topic again with any later records, so one that fits ends the block.
func (c *Changes) checkKeys(ctx context.Context) error {
	k := c.keeper
	for p, run := range c.runs {
		if !run.lasting && (c.again || k.Staging && c.options.FromValue || sinks.IsReplay(ctx)) { // these report their rejects
			continue
		}
		d, name := k.encoder.Deps, ""
		if k.OverrideName != nil {
			name = k.OverrideName(p.Topic)
		}
		advice := run.advice + run.newKey.Advice(d.Stream, p.Topic, name)
		if c.key.isBytes() && !k.encoder.Metadata.ForTable(c.table.Columns().Has).Has(metacol.PartOf(keyed.RecordKey)) {
			advice = "the keys are not decoded, and the option metadata leaves them out; set decode.key, or metadata: all"
		} else if !run.blocks(c.fitted || k.keyOf(c.table).known()) {
			continue
		}
		if accepted, err := k.accepts(ctx, p); err != nil {
			return &sinks.Error{Kind: sinks.Retry, Reason: "look up accepted rejects", Err: err}
		} else if !accepted {
			failure := c.table.Failure("commit to", tablesink.Blocked("%s", advice+fmt.Sprintf(
				" (to reject such records instead, run `twgd sink accept-rejects -c FILE %s/%s --topic %s`)", d.Stream, d.Name, p.Topic)))
			return &sinks.TopicError{Partition: p, Err: &sinks.Error{Kind: sinks.Blocked, Reason: failure.Reason}} // with a cause, validate would cut the advice
		}
	}
	return nil
}

func (k *Keeper) accepts(ctx context.Context, p record.Partition) (bool, error) {
	if k.Accepts == nil {
		return false, nil
	}
	return k.Accepts(ctx, p.Topic)
}
