// Package sinknotes implements sinks.Notes with empty objects beside raw. docs/internals/formats/arrow.md describes them.
package sinknotes

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Notes are those of one sink.
type Notes struct {
	Bucket       objstore.Bucket
	Raw          *raw.Store
	Stream, Sink string
	ReadOnly     bool // Add has no effect
}

func (n Notes) folder() string { return n.Stream + "/_notes/" + n.Sink + "/" }

// Load implements sinks.Notes. It lists the names last, so it sees those that another node added before its first rows.
func (n Notes) Load(ctx context.Context) (names []string, written bool, err error) {
	if written, err = n.written(ctx); err != nil {
		return nil, false, fmt.Errorf("read the coverage of sink %s: %w", n.Sink, err)
	}
	listed, err := n.Bucket.List(ctx, n.folder(), "", 0)
	for _, e := range listed {
		names = append(names, strings.TrimPrefix(e.Key, n.folder()))
	}
	return names, written, err
}

func (n Notes) written(ctx context.Context) (bool, error) {
	partitions, err := n.Raw.Chains(ctx)
	if err != nil {
		return false, err
	}
	for _, p := range partitions {
		if covered, err := n.Raw.NotedCoverage(ctx, p, n.Sink); err != nil || covered.Len() > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// First returns the value of sinks.Deps.First.
func First(store *raw.Store) func(context.Context, record.Partition) (int64, error) {
	return func(ctx context.Context, p record.Partition) (int64, error) {
		head, err := store.Head(ctx, p)
		return head.Genesis, err
	}
}

// Add implements sinks.Notes.
func (n Notes) Add(ctx context.Context, name string) error {
	if n.ReadOnly {
		return nil
	}
	if err := n.Bucket.Create(ctx, n.folder()+name, nil); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil
}

// Noted returns what reads the coverage of a table that the owner of a partition has noted.
func Noted(store *raw.Store, sink string) func(context.Context, record.Partition) (record.SpanSet, error) {
	return func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		return store.NotedCoverage(ctx, p, sink)
	}
}
