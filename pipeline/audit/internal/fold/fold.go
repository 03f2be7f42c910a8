// Package fold finds the latest record of each key, by the rules that a table with keep: latest
// documents. It shares no code with the sink.
//
// Its memory does not grow with the number of keys: it sorts the records by key, folds one key at a time,
// and sorts the results by offset.
package fold

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Position is the place of a record.
type Position struct {
	Partition         *record.Partition // nil for no record
	Offset, Timestamp int64
	Deleted           bool
}

// After reports whether the record at p replaces the one at q, if both have the same key.
func (p Position) After(q Position) bool {
	if p.Partition == nil || q.Partition == nil {
		return p.Partition != nil
	}
	a, b := *p.Partition, *q.Partition
	if a.Generation = b.Generation; a == b {
		return cmp.Or(cmp.Compare(p.Partition.Generation, b.Generation), cmp.Compare(p.Offset, q.Offset)) > 0
	}
	if c := cmp.Or(cmp.Compare(p.Timestamp, q.Timestamp), cmp.Compare(a.Number, b.Number)); c != 0 {
		return c > 0
	}
	return bytes.Compare(topicHash(a), topicHash(b)) > 0
}

func topicHash(p record.Partition) []byte {
	sum := sha256.Sum256([]byte(p.Cluster + "\x00" + p.Topic + "\x00" + string(p.TopicID[:])))
	return sum[:]
}

// Change is what a record does to its key.
type Change struct {
	Unchanged []string // the fields that it does not carry
	OldKey    string   // if not empty, the key from which it takes those
	Rejected  bool     // the table has not applied it
}

// Key is the state of one key.
type Key struct {
	latest    Position
	unchanged []supplied // the fields that the latest record does not carry
	written   *Position  // the latest record that was not rejected; nil unless latest was
}

type supplied struct {
	field  string
	by     Position
	oldKey *hash // if not nil, by has changed the key and takes the field from this one
}

type hash [16]byte

func hashOf(key string) hash {
	sum := sha256.Sum256([]byte(key))
	return hash(sum[:])
}

// Rejected returns the key's latest record, and whether the table has rejected it.
func (k *Key) Rejected() (Position, bool) { return k.latest, k.written != nil }

func (k *Key) source(field string) supplied {
	if i := slices.IndexFunc(k.unchanged, func(s supplied) bool { return s.field == field }); i >= 0 {
		return k.unchanged[i]
	}
	return supplied{field: field, by: k.latest}
}

// Supplier returns the latest record that carries a field, which may be a delete or have an earlier key.
func (k *Key) Supplier(field string) (Position, bool) {
	by := k.source(field).by
	return by, by.Partition != nil
}

// Suppliers returns the earlier records that the key's row takes values from.
func (k *Key) Suppliers() (out []Position) {
	for _, s := range k.unchanged {
		if s.by.Partition != nil {
			out = append(out, s.by)
		}
	}
	return out
}

// add applies a record. Records may come in any order.
func (k *Key) add(c change) {
	if !c.at.After(k.latest) {
		k.addEarlier(c)
		return
	}
	next := Key{latest: c.at}
	if c.rejected {
		next.written = cmp.Or(k.written, new(k.latest))
	}
	for _, field := range c.unchanged {
		s := k.source(field)
		if c.other != nil {
			s.by, s.oldKey = c.at, c.other
		}
		next.unchanged = append(next.unchanged, s)
	}
	*k = next
}

func (k *Key) addEarlier(c change) {
	if k.written != nil && !c.rejected && c.at.After(*k.written) {
		k.written = &c.at
	}
	for i, s := range k.unchanged {
		switch {
		case !c.at.After(s.by):
		case !slices.Contains(c.unchanged, s.field):
			k.unchanged[i] = supplied{s.field, c.at, nil}
		case c.other != nil:
			k.unchanged[i] = supplied{s.field, c.at, c.other}
		}
	}
}
