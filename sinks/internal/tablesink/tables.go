package tablesink

import (
	"context"
	"iter"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// ByTable yields the entries of each table, in the order of their first partitions.
func ByTable[T comparable, V any](all map[record.Partition]V, tableOf func(topic string) T) iter.Seq2[T, map[record.Partition]V] {
	return func(yield func(T, map[record.Partition]V) bool) {
		var tables []T
		entries := map[T]map[record.Partition]V{}
		for _, p := range inOrder(all) {
			t := tableOf(p.Topic)
			if entries[t] == nil {
				tables, entries[t] = append(tables, t), map[record.Partition]V{}
			}
			entries[t][p] = all[p]
		}
		for _, t := range tables {
			if !yield(t, entries[t]) {
				return
			}
		}
	}
}

// Readable is a Table whose rows can be scanned.
type Readable interface {
	comparable
	Table
	// Scan returns the files of the current version, which are none if the table does not exist.
	Scan(context.Context) (*Scan, error)
	// RowGroups implements sinks.RowScanner for that version. Its errors need Failure.
	RowGroups(ctx context.Context, offsets Spans) iter.Seq2[sinks.RowGroup, error]
}

// Divide implements sinks.Divider for a sink with these tables.
func Divide[T Readable](ctx context.Context, tableOf func(topic string) T, offsets Spans, rows, maxRows int64) (parts []Spans, _ error) {
	for t, offsets := range ByTable(offsets, tableOf) {
		s, err := t.Scan(ctx)
		var more []Spans
		if err == nil {
			more, err = s.divide(ctx, offsets, rows, maxRows)
		}
		if err != nil {
			return nil, t.Failure("index the files of", err)
		}
		parts = append(parts, more...)
	}
	return parts, nil
}

// ScanRows implements sinks.RowScanner for a sink with these tables.
func ScanRows[T Readable](ctx context.Context, tableOf func(topic string) T, offsets Spans) iter.Seq2[sinks.RowGroup, error] {
	return func(yield func(sinks.RowGroup, error) bool) {
		for t, offsets := range ByTable(offsets, tableOf) {
			failure := func(err error) error { return t.Failure("read the rows of", err) }
			for group, err := range WithFailure(t.RowGroups(ctx, offsets), failure) {
				if !yield(group, err) || err != nil {
					return
				}
			}
		}
	}
}

// WithFailure converts the errors of reading groups. Those of their callers stay as they are.
func WithFailure(groups iter.Seq2[sinks.RowGroup, error], failure func(error) error) iter.Seq2[sinks.RowGroup, error] {
	return func(yield func(sinks.RowGroup, error) bool) {
		for group, err := range groups {
			if err != nil {
				yield(nil, failure(err))
				return
			}
			converted := func(take func(record.Partition, sinks.StoredRow) error) (refused error) {
				err := group(func(p record.Partition, row sinks.StoredRow) error { refused = take(p, row); return refused })
				if err != nil && refused == nil {
					return failure(err)
				}
				return refused
			}
			if !yield(converted, nil) {
				return
			}
		}
	}
}

// NoGroups returns a sequence that has only an error, or nothing if that is nil.
func NoGroups(err error) iter.Seq2[sinks.RowGroup, error] {
	return func(yield func(sinks.RowGroup, error) bool) {
		if err != nil {
			yield(nil, err)
		}
	}
}
