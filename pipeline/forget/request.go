// Package forget removes a person's records from a stream: from raw, from all sinks and from the
// quarantine. A request lies beside raw. Every node carries it out for the partitions that it owns, and
// notes how far it is, so that the next owner goes on from there.
package forget

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Request says which records of a stream are to be removed; see docs/formats/forget.md.
type Request struct {
	ID      string     `json:"-"`
	Version int        `json:"version"`
	Created time.Time  `json:"created"`
	Reason  string     `json:"reason,omitempty"`
	Select  *Selection `json:"select,omitempty"` // nil once it has ended: it may name a person
	Ended   time.Time  `json:"ended,omitzero"`
	Totals  Totals     `json:"totals,omitzero"` // set once it has ended
}

// Selection matches records. What is not set matches all.
type Selection struct {
	Keys      [][]byte  `json:"keys,omitempty"`
	Topic     string    `json:"topic,omitempty"`
	Partition *int32    `json:"partition,omitempty"`
	From      time.Time `json:"from,omitzero"` // of the records' timestamps
	To        time.Time `json:"to,omitzero"`   // the first time behind them
}

// Includes reports whether records of p may match.
func (s *Selection) Includes(p record.Partition) bool {
	return (s.Topic == "" || s.Topic == p.Topic) && (s.Partition == nil || *s.Partition == p.Number)
}

// Filter returns the filter for the records of included partitions.
func (s *Selection) Filter() sinks.Filter {
	f := sinks.NewFilter(s.Keys...)
	if !s.From.IsZero() {
		f.First = s.From.Add(-time.Nanosecond).UnixMilli() + 1
	}
	if !s.To.IsZero() {
		f.Last = s.To.Add(-time.Nanosecond).UnixMilli()
	}
	return f
}

// Open requests have a folder of their own, because every node lists it all the time.
func openDir(stream string) string  { return stream + "/_forget/open/" }
func endedDir(stream string) string { return stream + "/_forget/ended/" }

const (
	suffix  = ".json"
	version = 1
)

// Add stores a request. Nodes find it within seconds.
func Add(ctx context.Context, bucket objstore.Bucket, stream, reason string, s Selection) (Request, error) {
	now, nonce := time.Now().UTC(), objstore.NewNonce()
	id := fmt.Sprintf("%s-%x", now.Format("20060102T150405Z"), nonce[:4])
	r := Request{ID: id, Version: version, Created: now, Reason: reason, Select: &s}
	return r, put(ctx, bucket, openDir(stream)+id+suffix, r)
}

// Get returns one request. It counts as open until the object with its keys is deleted.
func Get(ctx context.Context, bucket objstore.Bucket, stream, id string) (Request, error) {
	r := Request{ID: id}
	err := get(ctx, bucket, openDir(stream)+id+suffix, &r)
	if errors.Is(err, objstore.ErrNotFound) {
		err = get(ctx, bucket, endedDir(stream)+id+suffix, &r)
	}
	return r, err
}

// List returns all requests of a stream, the oldest first.
func List(ctx context.Context, bucket objstore.Bucket, stream string) ([]Request, error) {
	open, err := list(ctx, bucket, openDir(stream)) // first, so that none is missed while it ends
	if err != nil {
		return nil, err
	}
	ended, err := list(ctx, bucket, endedDir(stream))
	if err != nil {
		return nil, err
	}
	all := slices.Concat(open, ended)
	slices.SortStableFunc(all, func(a, b Request) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b Request) bool { return a.ID == b.ID }), nil
}

// list returns the requests in one folder, the oldest first.
func list(ctx context.Context, bucket objstore.Bucket, dir string) (out []Request, err error) {
	entries, err := bucket.List(ctx, dir, "", 0)
	if err != nil {
		return nil, fmt.Errorf("listing what is to be forgotten: %w", err)
	}
	for _, e := range entries {
		id, ok := strings.CutSuffix(strings.TrimPrefix(e.Key, dir), suffix)
		if !ok {
			continue
		}
		r := Request{ID: id}
		if err := get(ctx, bucket, e.Key, &r); err == nil {
			out = append(out, r)
		} else if !errors.Is(err, objstore.ErrNotFound) { // it may have ended since it was listed
			return nil, err
		}
	}
	return out, nil
}

func put(ctx context.Context, bucket objstore.Bucket, key string, v any) error {
	body, err := json.MarshalIndent(v, "", " ")
	if err == nil {
		err = bucket.Replace(ctx, key, append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

func get(ctx context.Context, bucket objstore.Bucket, key string, v any) error {
	body, err := bucket.Read(ctx, key)
	if err == nil {
		err = json.Unmarshal(body, v)
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	return nil
}
