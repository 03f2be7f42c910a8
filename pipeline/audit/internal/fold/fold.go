// Package fold finds the latest record of each key, by the rules that a table with keep: latest
// documents. It shares no code with the sink.
package fold

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
)

// Position is the place of a record.
type Position struct {
	Partition         *record.Partition // nil for no record
	Offset, Timestamp int64
	Deleted           bool
}

func (p Position) after(q Position) bool {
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
	return supplied{field: strings.Clone(field), by: k.latest} // the name may be a slice of a large value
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

// Keys has the state of all keys. The zero value is empty.
type Keys struct {
	byHash map[hash]*Key
	left   map[hash][]departure
}

// departure is a delete that may be the first half of a change of the key.
type departure struct {
	at     Position
	newKey *hash // nil if the record does not name it
	row    Key   // before the delete
}

// Add applies a record. Records may come in any order.
func (ks *Keys) Add(key string, at Position, c Change) {
	if ks.byHash == nil {
		ks.byHash = map[hash]*Key{}
	}
	h := hashOf(key)
	k := ks.byHash[h]
	if k == nil {
		k = &Key{}
		ks.byHash[h] = k
	}
	var oldKey *hash
	if c.OldKey != "" {
		oldKey = new(hashOf(c.OldKey))
	}
	if !at.after(k.latest) {
		k.addEarlier(at, c, oldKey)
		return
	}
	next := Key{latest: at}
	if c.Rejected {
		next.written = cmp.Or(k.written, new(k.latest))
	}
	for _, field := range c.Unchanged {
		s := k.source(field)
		if oldKey != nil {
			s.by, s.oldKey = at, oldKey
		}
		next.unchanged = append(next.unchanged, s)
	}
	*k = next
}

func (k *Key) addEarlier(at Position, c Change, oldKey *hash) {
	if k.written != nil && !c.Rejected && at.after(*k.written) {
		k.written = &at
	}
	for i, s := range k.unchanged {
		switch {
		case !at.after(s.by):
		case !slices.Contains(c.Unchanged, s.field):
			k.unchanged[i] = supplied{s.field, at, nil}
		case oldKey != nil:
			k.unchanged[i] = supplied{s.field, at, oldKey}
		}
	}
}

// Leave notes the row that a delete removes, for a later record with Change.OldKey. newKey may be empty.
// Call it after the key's earlier records were added, and before the delete is.
func (ks *Keys) Leave(key string, at Position, newKey string) {
	h := hashOf(key)
	k := ks.byHash[h]
	if k == nil || k.latest.Deleted || !at.after(k.latest) {
		return
	}
	if ks.left == nil {
		ks.left = map[hash][]departure{}
	}
	d, list := departure{at: at, row: *k}, ks.left[h]
	if newKey != "" {
		d.newKey = new(hashOf(newKey))
	} else if last := len(list) - 1; last >= 0 && list[last].newKey == nil { // most deletes are no change of the key
		list = list[:last]
	}
	ks.left[h] = append(list, d)
}

// resolve follows a field of a key back through the changes of that key.
func (ks *Keys) resolve(key hash, s supplied) supplied {
	for seen := map[Position]bool{}; s.oldKey != nil; {
		var last *departure
		for i, d := range ks.left[*s.oldKey] {
			sameTime := d.at.Timestamp == s.by.Timestamp && *d.at.Partition != *s.by.Partition
			if (d.newKey == nil || *d.newKey == key) && (sameTime || s.by.after(d.at)) {
				last = &ks.left[*s.oldKey][i]
			}
		}
		if last == nil || seen[s.by] {
			return supplied{field: s.field}
		}
		seen[s.by] = true
		key, s = *s.oldKey, last.row.source(s.field)
	}
	return s
}

// Rows returns the keys that are not deleted, by the partition and offset of their latest record. A key
// whose latest record was rejected is there even if that is a delete, and also under its last written one.
func (ks *Keys) Rows() map[record.Partition]map[int64]*Key {
	rows := map[record.Partition]map[int64]*Key{}
	add := func(at Position, k *Key) {
		if rows[*at.Partition] == nil {
			rows[*at.Partition] = map[int64]*Key{}
		}
		rows[*at.Partition][at.Offset] = k
	}
	for h, k := range ks.byHash {
		k.unchanged = slices.Clone(k.unchanged) // a departure may share it
		for i, s := range k.unchanged {
			k.unchanged[i] = ks.resolve(h, s)
		}
		if !k.latest.Deleted || k.written != nil {
			add(k.latest, k)
		}
		if k.written != nil && k.written.Partition != nil {
			add(*k.written, k)
		}
	}
	return rows
}
