// Package dedupspans stores which offsets deduplication has checked, and which it has passed
// unchecked. docs/internals/formats/dedup-spans.md describes the objects.
package dedupspans

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Partition is the history of one partition.
type Partition struct {
	// Read extends from the first to the last position that a node with deduplication has had. It may be empty.
	Read record.Span
	// Passed has the offsets that have left the check, whatever its outcome. Unchecked has those for which it failed.
	Passed, Unchecked record.SpanSet
}

// History has the partitions of a stream by their record.Partition.Path.
type History map[string]*Partition

// maxSpans limits the unchecked spans of a partition.
const maxSpans = 256

// add merges an entry into the history. Repeating it changes nothing.
func (h History) add(path string, e entry) {
	p := h[path]
	if p == nil {
		p = &Partition{Read: e.Read}
		h[path] = p
	}
	p.Read = record.Span{From: min(p.Read.From, e.Read.From), To: max(p.Read.To, e.Read.To)}
	for _, s := range e.Passed {
		p.Passed.Add(s)
	}
	for _, s := range e.Unchecked {
		p.Unchecked.Add(s)
		if all := p.Unchecked.Spans(); len(all) > maxSpans {
			between := p.Unchecked.Missing(record.Span{From: all[0].From, To: all[maxSpans].To})
			p.Unchecked.Add(slices.MinFunc(between, func(a, b record.Span) int { return cmp.Compare(a.Len(), b.Len()) }))
		}
	}
}

// object is the stored form of a History.
type object struct {
	Version    int              `json:"version"`
	Partitions map[string]entry `json:"partitions"`
}

type entry struct {
	Read      record.Span   `json:"read"`
	Passed    []record.Span `json:"passed,omitempty"`
	Unchecked []record.Span `json:"unchecked,omitempty"`
}

func (p *Partition) entry() entry { return entry{p.Read, p.Passed.Spans(), p.Unchecked.Spans()} }

func (h History) encode() ([]byte, error) {
	o := object{Version: 1, Partitions: map[string]entry{}}
	for path, p := range h {
		o.Partitions[path] = p.entry()
	}
	return json.Marshal(o)
}

// decode merges a stored object into the history, or nothing of it.
func (h History) decode(body []byte) error {
	var o object
	if err := json.Unmarshal(body, &o); err != nil {
		return fmt.Errorf("%w; restore the object from a backup, or move it out of the folder", err)
	}
	if o.Version != 1 {
		return fmt.Errorf("version %d is unknown; use the release that wrote it", o.Version)
	}
	for path, e := range o.Partitions {
		h.add(path, e)
	}
	return nil
}

func folder(stream string) string { return stream + "/_dedup/" }

// Read returns the history of a stream. After an error, it has the objects that could be read.
func Read(ctx context.Context, bucket objstore.Bucket, stream string) (History, error) {
	h, _, err := read(ctx, bucket, stream)
	return h, err
}

// read also returns the keys of the objects that the history includes.
func read(ctx context.Context, bucket objstore.Bucket, stream string) (h History, keys []string, failed error) {
	h = History{}
	for range 5 {
		entries, err := bucket.List(ctx, folder(stream), "", 0)
		if err != nil {
			return h, keys, fmt.Errorf("listing %s: %w", folder(stream), err)
		}
		failed = nil
		for _, e := range entries {
			if slices.Contains(keys, e.Key) {
				continue
			}
			body, err := bucket.Read(ctx, e.Key)
			if err == nil {
				err = h.decode(body)
			}
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("reading %s: %w", e.Key, err))
				continue
			}
			keys = append(keys, e.Key)
		}
		if !errors.Is(failed, objstore.ErrNotFound) { // otherwise a newer object has replaced one
			break
		}
	}
	return h, keys, failed
}
