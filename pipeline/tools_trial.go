package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Trial applies queries to the records in raw without storing anything: the columns and schemas that
// decoding would add stay in memory.
type Trial struct {
	cfg    *Config
	raw    *raw.Store // nil if it was not opened
	bucket objstore.Bucket
	graph  *tables.Graph
}

// NewTrial returns a trial of the stream's configured queries. r may be nil, and stays open after Close.
func (s *Config) NewTrial(r *RawReader) *Trial {
	t := &Trial{cfg: s, bucket: objstore.Overlay(nil), graph: tables.New(s.Definitions(), nil, true)}
	if r != nil {
		t.raw, t.bucket = r.Raw, objstore.Overlay(r.Bucket)
	}
	return t
}

// Close releases the stream's functions.
func (t *Trial) Close() error { return t.graph.Close() }

// trialMaxRecord bounds the memory for one record, in place of a sink's max_record.
const trialMaxRecord = 64 << 20

// Stretch is a range of offsets of one partition.
type Stretch struct {
	Partition record.Partition
	Span      record.Span
}

// Recent selects the last n records before an offset, in equal shares from the partitions that have enough.
func (t *Trial) Recent(ctx context.Context, partitions []record.Partition, n, before int64) ([]Stretch, error) {
	var all, selected []Stretch
	for _, p := range partitions {
		head, err := t.raw.Head(ctx, p)
		if err != nil {
			return nil, err
		}
		if span := (record.Span{From: head.Genesis, To: min(head.Next, before)}); span.From < span.To {
			all = append(all, Stretch{p, span})
		}
	}
	slices.SortStableFunc(all, func(a, b Stretch) int { return cmp.Compare(a.Span.To-a.Span.From, b.Span.To-b.Span.From) })
	for i, s := range all { // the shortest come first, and leave their share to the others
		offsets, err := t.lastOffsets(ctx, s, n/int64(len(all)-i))
		if err != nil {
			return nil, err
		}
		if n -= int64(len(offsets)); len(offsets) > 0 {
			selected = append(selected, Stretch{s.Partition, record.Span{From: offsets[0], To: s.Span.To}})
		}
	}
	slices.SortFunc(selected, func(a, b Stretch) int { return a.Partition.Compare(b.Partition) })
	return selected, nil
}

// lastOffsets returns the offsets of the last n records. Compaction, transactions and erasure leave offsets without one.
func (t *Trial) lastOffsets(ctx context.Context, s Stretch, n int64) (offsets []int64, _ error) {
	for end, width := s.Span.To, n; end > s.Span.From && int64(len(offsets)) < n; width = min(4*width, 1<<20) {
		var earlier []int64
		span := record.Span{From: max(s.Span.From, end-width), To: end}
		err := t.raw.Read(ctx, s.Partition, span, func(b *record.Batch) error {
			for i := range b.Records {
				earlier = append(earlier, b.Records[i].Offset)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		offsets, end = append(earlier, offsets...), span.From
	}
	return offsets[max(0, int64(len(offsets))-n):], nil
}

// Seen counts the records that a trial has read.
type Seen struct {
	Records    int64 `json:"records"`
	Duplicates int64 `json:"duplicates"` // of those; deduplication dropped them, so no query saw them
}

// derive passes the records through a tap, or only decodes them if tap is nil.
func (t *Trial) derive(ctx context.Context, stretches []Stretch, tap *tables.Tap, f func(tables.Slice) error) (seen Seen, _ error) {
	deriver := lane.NewDeriver(t.cfg.Decode.Values(t.bucket, t.cfg.Name), tap, trialMaxRecord)
	for _, s := range stretches {
		dropped, ids := map[int64]bool{}, lane.NewIDs(s.Partition)
		err := t.raw.Duplicates().Each(ctx, s.Partition, s.Span, func(d raw.Duplicate) { dropped[d.Offset] = true })
		if err == nil {
			err = t.raw.Read(ctx, s.Partition, s.Span, func(b *record.Batch) error {
				rows, duplicates := lane.NewOffered(b, time.Time{}, ids).Rows().Filter(func(r *record.Record) bool { return dropped[r.Offset] })
				seen.Records, seen.Duplicates = seen.Records+int64(len(b.Records)), seen.Duplicates+int64(len(duplicates))
				if len(rows.Records) == 0 {
					return nil
				}
				return deriver.Derive(ctx, rows, f)
			})
		}
		if fault, ok := errors.AsType[*sinks.Error](err); ok && fault.Reason != "" && !errors.As(err, new(*tables.TableError)) {
			err = errors.New(fault.Reason)
		}
		if err != nil {
			return seen, fmt.Errorf("%v: %w", s.Partition, err)
		}
	}
	return seen, nil
}

// Run calls f with what a table makes of some records. The table need not be one of the stream's, and
// need not be the one that sinks have used for these offsets. All records are decoded first, so a query
// may name a column that only later ones have. A mistake in a query is a *tables.TableError.
func (t *Trial) Run(ctx context.Context, table tables.Config, stretches []Stretch, f func(tables.Slice) error) (Seen, error) {
	tap, err := t.graph.Try(table)
	if err == nil {
		_, err = t.derive(ctx, stretches, nil, func(tables.Slice) error { return nil })
	}
	if err != nil {
		return Seen{}, err
	}
	return t.derive(ctx, stretches, tap, f)
}

// Parse returns the first mistake in a table that shows without the stream's columns.
func (t *Trial) Parse(table tables.Config) error {
	_, err := t.graph.Try(table)
	return err
}

// Columns returns the columns of a table for the topic of p, which may be any of its partitions.
func (t *Trial) Columns(ctx context.Context, table tables.Config, p record.Partition, online bool) (*column.Shape, error) {
	shape, _, err := t.learn(ctx, p, online)
	if err != nil {
		return nil, err
	}
	return t.graph.Shape(ctx, table, shape)
}
