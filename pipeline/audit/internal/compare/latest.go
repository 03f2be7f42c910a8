package compare

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/sinks"
)

// Latest is what a comparison needs to know about a row of a table that keeps one row per key.
type Latest struct {
	sinks.Keying
	// Earlier returns the latest record of the row's key that carries a field, or the zero value.
	Earlier func(field string) Record
	// Swept means that a repeated copy has marked the row as deleted since its record.
	Swept bool
	// MayBeSwept means that the later records were not read, so such a mark is accepted if the row has it.
	MayBeSwept bool
}

// Identity says which row a record belongs to. Its keys are equal for the records that share a row.
type Identity struct {
	Deleted   bool // these three are as in Change
	Op        string
	Unchanged []string
	Origin    Origin // zero unless it is one of Debezium's events
	Leaves    bool   // the source has deleted the key
	Sweeps    bool   // the record is a truncate that marks rows instead of removing them
	// Row is empty if the record lacks a part of the key. Otherwise Fields has the fields for
	// sinks.Snapshot.DeletedAfter.
	Row    string
	Fields []string
	// Other is the new key of a delete, or the old key of a create, if the source has changed its primary key.
	Other string
	// Vacated is the key that the row had before an update, if its fields in the value have changed.
	Vacated string
	// Rest is what the record's key has besides Row, or "".
	Rest string
}

// Identify returns the identity of a record. After an error for which IsUndecodable is true, Row is
// still set if only the value is at fault.
func (c *Comparer) Identify(ctx context.Context, r Record, k sinks.Keying) (id Identity, err error) {
	if !k.Typed {
		return Identity{Deleted: r.Value == nil, Leaves: r.Value == nil, Row: bytesKey(r.Key)}, nil
	}
	if err := c.prepare(ctx); err != nil {
		return id, err
	}
	c.reuseMemory()
	defer c.releaseMemory()
	fields, change, err := c.rowOf(ctx, r, nil)
	id.Deleted, id.Op, id.Unchanged = change.Deleted, change.Op, change.Unchanged
	id.Origin = change.origin
	if id.Op == "t" && err == nil {
		id.Sweeps, err = c.sweeps(ctx, r)
	}
	if IsUndecodable(err) && c.config.Key != nil {
		var ofKey error
		if change.Key, ofKey = c.decoder.key(ctx, r.Partition.Topic, r.Record); ofKey != nil {
			return id, ofKey
		}
	}
	switch {
	case k.FromValue && id.Deleted:
		id.Row, id.Fields = valueKey(change.before, k)
	case k.FromValue:
		id.Row, id.Fields = valueKey(fields, k)
		if old, _ := valueKey(change.before, k); id.Op == "u" && old != id.Row && id.Row != "" {
			id.Vacated = old
		}
	case len(k.Columns) == 0:
		id.Row = bytesKey(r.Key)
	case r.Key != nil:
		id.Row = joinKey(k, func(name string) datum.Value { return keyValue(r, change, name, k) })
	}
	id.Rest = restOfKey(r, change.Key, id.Fields, k)
	id.Leaves = change.Deleted && !change.Filtered
	id.Other = otherKey(r, change.Key, id.Leaves, k)
	return id, err
}

// restOfKey returns Identity.Rest, given the decoded key and Identity.Fields.
func restOfKey(r Record, key datum.Value, fields []string, k sinks.Keying) string {
	switch {
	case len(k.Columns) == 0 || len(r.Key) == 0:
		return ""
	case key.Kind == datum.Null && k.FromValue:
		return bytesKey(r.Key)
	}
	var rest []string
	for _, member := range key.Items {
		i := slices.IndexFunc(k.Columns, func(name string) bool { return strings.EqualFold(name, member.Name) })
		if len(key.Items) == 1 && len(k.Columns) == 1 && member.Name == "value" {
			i = 0
		}
		inRow := i >= 0 && !slices.Contains(k.Shortened, k.Columns[i]) && (i >= len(fields) || fields[i] == member.Plain())
		if !inRow && member.Kind != datum.Null {
			rest = append(rest, strconv.Quote(member.Name)+strconv.Quote(canonical(member)))
		}
	}
	slices.Sort(rest)
	return strings.Join(rest, "")
}

// inMicroseconds returns a time as a column of microseconds holds it.
func inMicroseconds(v datum.Value) datum.Value {
	v.Nanos -= v.Nanos % 1000
	if v.Kind != datum.Text {
		return v
	}
	for _, kind := range []column.Kind{column.Timestamp, column.LocalTimestamp, column.Time} {
		if cut, ok := convert(v, column.Type{Kind: kind}, column.Conversion{Round: column.RoundDown}); ok {
			return cut
		}
	}
	return v
}

func bytesKey(key []byte) string {
	if key == nil {
		return ""
	}
	return replaced.RowOfBytes(key)
}

// joinKey returns the key that consists of some values, or "" if one is null.
func joinKey(k sinks.Keying, value func(column string) datum.Value) (key string) {
	for _, name := range k.Columns {
		v := value(name)
		if v.Kind == datum.Null {
			return ""
		}
		if slices.Contains(k.Shortened, name) {
			v = inMicroseconds(v)
		}
		key += strconv.Quote(canonical(v))
	}
	return key
}

// valueKey returns the key among the fields of a value, and its parts for sinks.Snapshot.DeletedAfter.
func valueKey(fields []field, k sinks.Keying) (key string, parts []string) {
	key = joinKey(k, func(name string) datum.Value {
		i := fieldNamed(fields, name)
		switch {
		case i < 0:
			return datum.Value{}
		case fields[i].Kind == datum.Bytes:
			parts = append(parts, fields[i].Text)
		default:
			parts = append(parts, fields[i].Plain())
		}
		return fields[i].Value
	})
	return key, parts
}

// otherKey returns Identity.Other from the header that Debezium adds, or "". own is the record's decoded key.
func otherKey(r Record, own datum.Value, deleted bool, k sinks.Keying) string {
	name := "__debezium.oldkey"
	if deleted {
		name = "__debezium.newkey"
	}
	at := slices.IndexFunc(r.Headers, func(h record.Header) bool { return h.Key == name })
	switch {
	case at < 0:
		return ""
	case len(k.Columns) == 0:
		return bytesKey(r.Headers[at].Value)
	}
	key, err := datum.ParseJSON(string(r.Headers[at].Value))
	if _, ok := envelope(key); ok {
		key = key.Member("payload")
	}
	if err != nil || key.Kind != datum.Object {
		return ""
	}
	return joinKey(k, func(name string) datum.Value {
		switch i := named(key.Items, name); {
		case i >= 0:
			return typedAs(own.Member(key.Items[i].Name).Kind, key.Items[i])
		case len(key.Items) == 1 && len(k.Columns) == 1 && !k.FromValue: // the record's key is that field alone
			return key.Items[0]
		}
		return datum.Value{}
	})
}

var timeColumns = map[datum.Kind]column.Kind{datum.Date: column.Date, datum.Time: column.Time, datum.Timestamp: column.Timestamp, datum.LocalTimestamp: column.LocalTimestamp}

// typedAs parses the text that the Postgres source writes in a header for bytes, floats and times.
func typedAs(kind datum.Kind, v datum.Value) datum.Value {
	switch {
	case v.Kind != datum.Text:
	case kind == datum.Bytes && strings.HasPrefix(v.Text, `\x`):
		if b, err := hex.DecodeString(v.Text[2:]); err == nil {
			return datum.Value{Kind: datum.Bytes, Text: string(b)}
		}
	case kind == datum.Float32, kind == datum.Float64:
		if f, err := strconv.ParseFloat(v.Text, 64); err == nil {
			return datum.OfFloat(kind, f)
		}
	case timeColumns[kind] != 0:
		if t, ok := convert(v, column.Type{Kind: timeColumns[kind]}, column.Conversion{}); ok {
			return t
		}
	}
	return v
}

// canonical is the same for 17, 17.0 and "17", which a numeric column does not tell apart.
func canonical(v datum.Value) string {
	switch {
	case v.Kind == datum.Number && strings.Contains(v.Text, ".") && !strings.ContainsAny(v.Text, "eE"):
		return strings.TrimSuffix(strings.TrimRight(v.Text, "0"), ".")
	case v.Kind == datum.Number, v.Kind == datum.Text:
		return v.Text
	case v.Kind == datum.UUID:
		return v.Plain()
	}
	return v.String()
}

// named returns the index of the item that has the name of a column, in any case if none has it exactly.
func named(items []datum.Value, name string) int {
	if i := slices.IndexFunc(items, func(v datum.Value) bool { return v.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(items, func(v datum.Value) bool { return strings.EqualFold(v.Name, name) })
}

func fieldNamed(fields []field, name string) int {
	for i := range fields {
		if fields[i].Name == name {
			return i
		}
	}
	return slices.IndexFunc(fields, func(f field) bool { return strings.EqualFold(f.Name, name) })
}

// keyValue returns what the record's key has for a key column.
func keyValue(r Record, change Change, name string, k sinks.Keying) datum.Value {
	if change.Key.Kind == datum.Null {
		raw, text := datum.OfBytes(r.Key), datum.OfText(string(r.Key))
		text.Or = &raw
		return text
	}
	i := named(change.Key.Items, name)
	if i < 0 && len(k.Columns) == 1 {
		i = named(change.Key.Items, "value")
	}
	if i < 0 {
		return datum.Value{}
	}
	return change.Key.Items[i]
}

// CompareLatest is Compare for the row of a key, unless l is nil.
func (c *Comparer) CompareLatest(ctx context.Context, r Record, row sinks.StoredRow, l *Latest, result *Result) error {
	c.latest = l
	defer func() { c.latest = nil }()
	return c.Compare(ctx, r, row, result)
}

// latestFields turns the fields of a record into those of its key's row.
func (p *pair) latestFields(ctx context.Context, fields []field, change Change) ([]field, error) {
	fields = slices.DeleteFunc(fields, func(f field) bool { return f.Name == column.Key && change.Key.Kind != datum.Null })
	for _, name := range p.latest.Columns {
		i := fieldNamed(fields, name)
		if i >= 0 {
			fields[i].convert()
		}
		if !p.latest.FromValue && (i < 0 || fields[i].optional) {
			if i >= 0 {
				fields = slices.Delete(fields, i, i+1)
			}
			fields = append(fields, field{Value: keyValue(p.record, change, name, p.latest.Keying).Named(name)})
		}
	}
	for _, name := range change.Unchanged {
		absent := slices.Contains(change.absent, name) || p.Derive != nil && len(change.absent) > 0 // a query may rename it
		f, err := p.unchanged(ctx, name, absent)
		if err != nil {
			return nil, err
		}
		fields = append(fields, f...)
	}
	if p.latest.Swept || p.latest.MayBeSwept {
		return p.marked(ctx, fields)
	}
	return fields, nil
}

// unchanged returns the field as an earlier record has it. absent means that the schema of the row's record lacks it.
func (p *pair) unchanged(ctx context.Context, name string, absent bool) (out []field, err error) {
	by := p.latest.Earlier(name)
	var change Change
	if by.Record != nil {
		out, change, err = p.rowOf(ctx, by, nil)
	}
	stored := p.stored(name)
	empty := len(stored.Items) == 0 && (stored.Text == "" || stored.Text == "{}" || stored.Text == "0")
	switch {
	case by.Record != nil && IsUndecodable(err):
		p.note(Unsupplied, name, func() string {
			return fmt.Sprintf("the record at offset %d, which may have set it, cannot be decoded", by.Offset)
		})
	case by.Record != nil && (!change.Deleted || change.Filtered && !p.isMissing(name)) || err != nil:
		return slices.DeleteFunc(out, func(f field) bool { return f.Name != name }), err
	case absent && empty:
	case empty && p.shouldStore(name) && (change.Deleted || p.isMissing(name)), isPlaceholder(parsed(stored), p.config.Unwrap.Placeholder):
		p.note(Unsupplied, name, func() string { return "no earlier record of its key has it" })
	default: // the value is from before raw begins, or its record was erased
		p.result.Add(Unavailable, name, p.record.Offset)
	}
	if stored.Kind == datum.Null || change.Deleted && !empty {
		return nil, nil
	}
	return []field{{Value: parsed(stored).Named(name)}}, nil
}

// shouldStore reports whether the configuration and the table have a place for a field.
func (p *pair) shouldStore(name string) bool {
	_, declared := p.decoder.declared[name]
	_, hasExtra := p.index[column.Extra]
	hasColumn := len(p.candidates(&field{Value: datum.Value{Name: name}}, false)) > 0
	return (declared || p.config.Others != json.Ignore) && (hasColumn || hasExtra)
}

// isMissing reports whether the table has never received a value for a field.
func (p *pair) isMissing(name string) bool {
	return slices.ContainsFunc(p.row.Missing, func(column string) bool {
		return strings.EqualFold(column, name) || slices.Contains(p.decoder.aliases[name], column)
	})
}

// stored returns what the row has for a field.
func (p *pair) stored(name string) datum.Value {
	for _, column := range []string{name, strings.ToLower(name)} {
		if i, ok := p.index[column]; ok && p.row.Values[i].Kind != datum.Null {
			return p.row.Values[i]
		}
	}
	if i, ok := p.index[column.Extra]; ok {
		return parsed(p.row.Values[i]).Member(name)
	}
	return datum.Value{}
}
