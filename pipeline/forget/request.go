// Package forget erases a person's records from a stream: from raw, from all sinks and from the quarantine. A request is
// stored in raw's bucket. Every node executes it for the partitions that it owns, and stores its progress after each
// step, so that the next owner can continue.
package forget

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/erasureindex"
	"github.com/stream-arrow/twgd/sinks"
)

// Request says which records of a stream are to be removed; see docs/internals/formats/forget.md.
type Request struct {
	ID      string    `json:"-"`                // begins with the creation time, and is the name of the stored object
	Version int       `json:"version"`          // of the stored form
	Created time.Time `json:"created"`          // the request applies to the records that were stored before this time
	Reason  string    `json:"reason,omitempty"` // the operator's reference, which is kept after the request has ended

	// Select is nil once the request has ended, because it may identify a person. It is also nil if this release does
	// not understand the whole selection.
	Select *Selection `json:"select,omitempty"`
	// Ended is zero while the request is open. An ended request never changes.
	Ended time.Time `json:"ended,omitzero"`
	// Totals is the result for all partitions. It is set when the request ends.
	Totals Totals `json:"totals,omitzero"`
	// Traced names the replica keys for which the request has listed the earlier records of the erased keys. A replica
	// with any other key may get rows from those records; see UntracedWarning. It is set when the request ends.
	Traced []string `json:"traced,omitempty"`

	// ends has the end of each partition in raw when the request was made, by the partition's path. It lacks the
	// partitions whose end could not be read.
	ends map[string]int64
	// corrupt is set if the stored object cannot be decoded.
	corrupt bool
	// index has copies of the request's objects. It is nil if they must be read from the bucket.
	index *erasureindex.Index
}

// Selection matches the records that satisfy all of its fields. A field that is not set matches all records.
type Selection struct {
	Keys      [][]byte  `json:"keys,omitempty"` // a record must have one of these keys, or one of Encoded
	Topic     string    `json:"topic,omitempty"`
	Partition *int32    `json:"partition,omitempty"`
	From      time.Time `json:"from,omitzero"` // the earliest timestamp that matches
	To        time.Time `json:"to,omitzero"`   // the earliest later timestamp that does not match

	Encoded []Key       `json:"encoded,omitempty"` // further keys, each in all of its encodings
	Where   []Condition `json:"where,omitempty"`   // all must hold for the decoded value
	File    string      `json:"file,omitempty"`    // the name of the source file, as in record.HeaderOrigin

	// Records has the offsets of single records, by the path of their partition.
	Records map[string][]record.Span `json:"records,omitempty"`

	// OtherTopics are further names that the source table of Topic has had, or the topics that are split from it.
	// Their records match too.
	OtherTopics []string `json:"other_topics,omitempty"`
	// SharedTopics are names that both this table and another one have had. The request reports them, and erases nothing
	// from them.
	SharedTopics []string `json:"shared_topics,omitempty"`

	// Dropped names the former sinks and locations whose data the operator has deleted. The request does not report them.
	Dropped []string `json:"dropped_sinks,omitempty"`
}

// Key is one key of a request, with the byte sequences that represent it.
type Key struct {
	Exact  [][]byte `json:"exact,omitempty"`  // each matches a record's whole key
	Framed [][]byte `json:"framed,omitempty"` // each matches the bytes after a schema registry header with any id
}

// check refuses a key without bytes, which would leave the filter empty and so match all records.
func (s *Selection) check() error {
	if slices.ContainsFunc(s.Encoded, func(k Key) bool { return len(k.Exact)+len(k.Framed) == 0 }) {
		return errors.New("a key has no encoding")
	}
	return nil
}

// storedRequest is the stored form of a request. From version 2 on, the selection is in Match instead of Select. A reader
// of version 1 ignores unknown fields, so it would erase too much if it found a newer selection in Select.
type storedRequest struct {
	Request
	Match json.RawMessage  `json:"match,omitempty"` // a Selection
	Ends  map[string]int64 `json:"ends,omitempty"`  // see Request.ends
}

// readRequest leaves Select nil unless it understands every part of the selection.
func readRequest(ctx context.Context, read readFunc, dir, id string) (Request, error) {
	r := storedRequest{Request: Request{ID: id}}
	err := get(ctx, read, dir+id+suffix, &r)
	if isCorrupt(err) && r.Version <= version || err == nil && r.Version == 0 {
		return corruptRequest(dir, id), nil
	}
	if err != nil || r.Version < version {
		return r.Request, err
	}
	r.ends = r.Ends
	d := json.NewDecoder(bytes.NewReader(r.Match))
	d.DisallowUnknownFields()
	if r.Version > version || d.Decode(&r.Select) != nil || r.Select == nil || r.Select.check() != nil {
		r.Select = nil
	}
	return r.Request, nil
}

// Includes reports whether records of p may match.
func (s *Selection) Includes(p record.Partition) bool {
	if len(s.Records) > 0 && len(s.Records[p.Path()]) == 0 {
		return false
	}
	return (s.Topic == "" || s.Topic == p.Topic || slices.Contains(s.OtherTopics, p.Topic)) && (s.Partition == nil || *s.Partition == p.Number)
}

// Filter returns the filter for the records of included partitions. It does not apply Where, File or Records.
func (s *Selection) Filter() sinks.Filter {
	f := sinks.NewFilter(s.Keys...)
	for _, k := range s.Encoded {
		for _, exact := range k.Exact {
			f.Keys[string(exact)] = true
		}
		for _, payload := range k.Framed {
			f.AddFramed(payload)
		}
	}
	if !s.From.IsZero() {
		f.First = s.From.Add(-time.Nanosecond).UnixMilli() + 1
	}
	if !s.To.IsZero() {
		f.Last = s.To.Add(-time.Nanosecond).UnixMilli()
	}
	return f
}

func forgetDir(stream string) string { return stream + "/_forget/" }

// Open requests have a folder of their own, because every node lists it all the time.
func openDir(stream string) string  { return forgetDir(stream) + "open/" }
func endedDir(stream string) string { return forgetDir(stream) + "ended/" }

const (
	suffix  = ".json"
	version = 2
	idTime  = "20060102T150405Z"
)

// Add stores a request. Nodes find it within about half a minute, or at once after Announce.
//
// The request applies to the records that were stored before now, by the clocks of the nodes that
// stored them. Prefer AddUpToEnds if those can differ from this machine's clock.
func Add(ctx context.Context, bucket objstore.Bucket, stream, reason string, s Selection) (Request, error) {
	return add(ctx, bucket, stream, reason, s, nil)
}

// AddUpToEnds is like Add, but also records where the partitions end in store. The request then
// applies to all records that store has now, whatever the clocks say.
func AddUpToEnds(ctx context.Context, bucket objstore.Bucket, store RawStore, stream, reason string, s Selection) (Request, error) {
	partitions, err := store.Partitions(ctx)
	if err != nil {
		return Request{}, err
	}
	ends := map[string]int64{}
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p record.Partition) bool { return !s.Includes(p) })
	err = guard.Metered(ctx, guard.Requests, partitions, func(ctx context.Context, p record.Partition) (*sinks.Head, error) {
		head, err := store.Head(ctx, p)
		switch {
		case err == nil:
			return &head, nil
		case errors.Is(err, avrofile.ErrDamaged), errors.Is(err, objstore.ErrArchived):
			return nil, nil // the partition's owner reports this, and the other partitions must not wait for it
		}
		return nil, fmt.Errorf("reading the end of %v in raw: %w", p, err)
	}, func(p record.Partition, head *sinks.Head) error {
		if head != nil {
			ends[p.Path()] = head.Next
		}
		return nil
	})
	if err != nil {
		return Request{}, err
	}
	return add(ctx, bucket, stream, reason, s, ends)
}

func add(ctx context.Context, bucket objstore.Bucket, stream, reason string, s Selection, ends map[string]int64) (Request, error) {
	now, nonce := time.Now().UTC(), objstore.NewNonce()
	id := fmt.Sprintf("%s-%x", now.Format(idTime), nonce[:4])
	r := Request{ID: id, Version: version, Created: now, Reason: reason, ends: ends}
	match, err := json.Marshal(s)
	if err = errors.Join(err, s.check()); err == nil {
		err = put(ctx, bucket, openDir(stream)+id+suffix, storedRequest{r, match, ends})
	}
	r.Select = &s
	return r, err
}

// Get returns one request. It counts as open until the object with its keys is deleted.
func Get(ctx context.Context, bucket objstore.Bucket, stream, id string) (Request, error) {
	r, err := readRequest(ctx, bucket.Read, openDir(stream), id)
	if errors.Is(err, objstore.ErrNotFound) {
		r, err = readRequest(ctx, bucket.Read, endedDir(stream), id)
	}
	return r, err
}

// List returns all requests of a stream, the oldest first. Pass its results to ErasedIn, rather than those of Get: they
// refer to the index of ended requests, so that the number of reads does not depend on how many have ended.
func List(ctx context.Context, bucket objstore.Bucket, stream string) ([]Request, error) {
	open, err := listOpen(ctx, bucket, stream) // first, so that none is missed while it ends
	if err != nil {
		return nil, err
	}
	ids, err := listIDs(ctx, bucket, endedDir(stream))
	if err != nil {
		return nil, err
	}
	ended, err := readEnded(ctx, bucket, stream, ids)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(open, ended)
	slices.SortStableFunc(all, func(a, b Request) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(all, func(a, b Request) bool { return a.ID == b.ID }), nil
}

// listOpen returns the open requests, the oldest first.
func listOpen(ctx context.Context, bucket objstore.Bucket, stream string) (out []Request, _ error) {
	ids, err := listIDs(ctx, bucket, openDir(stream))
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if r, err := readRequest(ctx, bucket.Read, openDir(stream), id); err == nil {
			out = append(out, r)
		} else if !errors.Is(err, objstore.ErrNotFound) { // it may have ended since it was listed
			return nil, err
		}
	}
	return out, nil
}

// listIDs returns the keys of the JSON objects below dir, without dir and the suffix.
func listIDs(ctx context.Context, bucket objstore.Bucket, dir string) (ids []string, _ error) {
	entries, err := bucket.List(ctx, dir, "", 0)
	if err != nil {
		return nil, fmt.Errorf("listing erasure requests: %w", err)
	}
	for _, e := range entries {
		if id, ok := strings.CutSuffix(strings.TrimPrefix(e.Key, dir), suffix); ok {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// encode returns the stored form of an object.
func encode[T any](v T) ([]byte, error) {
	body, err := json.MarshalIndent(v, "", " ")
	return append(body, '\n'), err
}

func put(ctx context.Context, bucket objstore.Bucket, key string, v any) error {
	body, err := encode(v)
	if err == nil {
		err = bucket.Replace(ctx, key, body)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", key, err)
	}
	return nil
}

func get(ctx context.Context, read readFunc, key string, v any) error {
	body, err := read(ctx, key)
	if err == nil && json.Unmarshal(body, v) != nil {
		err = errCorrupt
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", key, err)
	}
	return nil
}
