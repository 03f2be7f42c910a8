package forget

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/sinks"
)

// rowTracer lets the sinks' rows stand in for expired and lost records, in the search for the earlier records of erased keys.
type rowTracer struct {
	*Worker
	// unchecked is set if a sink could not be read, or if no sink shows the key of some row.
	unchecked bool
}

// read is replaced.Search.ReadOlder. An unavailable sink is no error, because it must not delay the erasure from raw.
func (t *rowTracer) read(ctx context.Context, key replaced.Key, p record.Partition, span record.Span, visit func(replaced.Write)) error {
	head, err := t.opt.Raw.Head(ctx, p)
	if err != nil {
		return err
	}
	ledger, err := restore.Load(ctx, t.opt.Raw, p)
	if err != nil {
		return err
	}
	notInRaw := record.NewSpanSet(ledger.Lost...)
	notInRaw.Add(record.Span{To: head.Genesis})
	for _, part := range notInRaw.Within(span).Spans() {
		if len(ledger.Clashes) > 0 || key.IdentifyRow == nil { // after a clash, sinks can have different records at one offset
			t.unchecked = true
			return nil
		}
		if err := t.readRows(ctx, key, p, part, visit); err != nil {
			return err
		}
	}
	return nil
}

// readRows visits the rows at some offsets, from the first sink that shows their key.
func (t *rowTracer) readRows(ctx context.Context, key replaced.Key, p record.Partition, span record.Span, visit func(replaced.Write)) error {
	var identified, unidentified record.SpanSet
	identify := func(s Sink, offsets record.SpanSet, trusts func(sinks.StoredRow) bool) {
		if s.Rows == nil || offsets.Len() == 0 {
			return
		}
		known, unknown, err := s.identifyRows(ctx, key, p, hull(offsets), trusts, visit)
		if err != nil {
			t.opt.Log.Warn("rows older than raw were not searched for earlier records of erased keys", "sink", s.Name, "error", err)
			unknown = spanList{span}
		}
		identified.Union(known.set())
		unidentified.Union(unknown.set())
	}
	unproved := map[string]rowPlaces{}
	for _, s := range replicasFirst(t.opt.Sinks) {
		unproved[s.Name] = rowPlaces{}
		identify(s, record.NewSpanSet(span).Difference(identified), func(row sinks.StoredRow) bool {
			if s.Rows.Replica || !isUnproved(row) { // a replica's rows have versions, which other programs do not compute
				return true
			}
			unproved[s.Name].add(row)
			return false
		})
	}
	// A row that may be another program's counts only if no trusted row, and no other row of its sink, claims its offset.
	for _, s := range t.opt.Sinks {
		rows := unproved[s.Name]
		alone := rows.offsets().Difference(rows.repeated()).Difference(identified)
		identify(s, alone, func(row sinks.StoredRow) bool { return alone.Overlaps(only(row.Offset)) })
	}
	if unidentified.Difference(identified).Len() > 0 {
		t.unchecked = true
	}
	return ctx.Err()
}

// replicasFirst orders sinks for a search. The rows of a replica always show the timestamps that order a key's records
// across partitions.
func replicasFirst(all []Sink) (ordered []Sink) {
	for _, s := range all {
		if len(s.Replaced) > 0 {
			ordered = slices.Insert(ordered, 0, s)
		} else {
			ordered = append(ordered, s)
		}
	}
	return ordered
}

// identifyRows visits the trusted rows that show their key, and returns the offsets of those and of the others.
func (s Sink) identifyRows(ctx context.Context, key replaced.Key, p record.Partition, span record.Span,
	trusts func(sinks.StoredRow) bool, visit func(replaced.Write)) (known, unknown spanList, err error) {
	var sources sourceOf
	if s.Rows.Sources != nil {
		sources, err = s.Rows.Sources(ctx, p)
		if err != nil {
			return nil, nil, err
		}
	}
	for row, err := range s.Rows.ReadRows(ctx, p, record.NewSpanSet(span)) {
		if err != nil {
			return known, unknown, err
		}
		if record.IsForeignID(ability.IDOf(row)) {
			continue
		}
		w := replaced.Write{Offset: row.Offset, Timestamp: ability.TimestampOf(row), Deletes: isDelete(row)}
		w.Row = key.IdentifyRow(func(field string) sinks.Value { return unchangedField(row, sources, field) })
		_, hasKeyColumn := cell(row, "__kafka_key")
		keyless := w.Deletes || hasKeyColumn && len(key.Columns) == 0
		if row.Layout.Shared || w.Row == "" && !keyless || !trusts(row) {
			unknown.add(row.Offset)
			continue
		}
		known.add(row.Offset)
		visit(w)
	}
	return known, unknown, nil
}

// isDelete reports whether a row stands for a tombstone, or for a change event that deletes or truncates.
func isDelete(row sinks.StoredRow) bool {
	if !row.Layout.Typed {
		value, _ := cell(row, "__kafka_value")
		return value.Kind == sinks.ValueNull
	}
	tombstone, _ := cell(row, "__kafka_tombstone")
	op, _ := cell(row, "_op")
	return tombstone.Plain() == "true" || op.Text == "d" || op.Text == "t"
}

// unchangedField returns a row's value of a field or metadata column, or null if no column has it. sources may be nil.
func unchangedField(row sinks.StoredRow, sources sourceOf, name string) sinks.Value {
	for i, stored := range row.Layout.Columns {
		field := stored.Name
		certain := true
		if sources != nil && !strings.HasPrefix(field, "__kafka_") && field != column.Key {
			field, certain = sources(row.Offset, field)
		}
		if certain && (field == name || row.Layout.UserDefined && field == strings.ToLower(name)) {
			return row.Values[i]
		}
	}
	return sinks.Value{}
}
