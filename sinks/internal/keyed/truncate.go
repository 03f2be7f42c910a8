package keyed

import (
	"crypto/sha256"
	"slices"
)

// TruncatePrefix is the number of zero bytes at the start of every TruncateKey.
const TruncatePrefix = 4

// TruncateKey returns the reserved hash under which a table keeps a truncate event among its deletes.
// Each partition has its own, because the order of versions is not transitive across partitions.
func TruncateKey(topic string, v Version) (key KeyHash) {
	sum := sha256.Sum256(slices.Concat([]byte(topic), []byte{0}, v[VersionLog:VersionPosition]))
	copy(key[TruncatePrefix:], sum[:])
	return key
}

// Truncates has the latest truncate event of each partition, by TruncateKey. Other entries have no effect.
type Truncates map[KeyHash]Version

// Add notes a truncate event, and reports whether it is after the known one of its partition.
func (ts Truncates) Add(topic string, v Version) bool {
	if ts.Has(topic, v) {
		return false
	}
	ts[TruncateKey(topic, v)] = v
	return true
}

// Has reports whether a truncate event, or a later one of its partition, is known.
func (ts Truncates) Has(topic string, v Version) bool {
	known, ok := ts[TruncateKey(topic, v)]
	return ok && !v.After(&known)
}

// Of returns the truncates of one topic.
func (ts Truncates) Of(topic string) (out Truncations) {
	for key, v := range ts {
		if key == TruncateKey(topic, v) {
			out = append(out, v)
		}
	}
	return out
}

// Truncations are the truncate events of one topic.
type Truncations []Version

// Removes reports whether a record of the topic precedes one of them.
func (ts Truncations) Removes(v *Version) bool {
	return slices.ContainsFunc(ts, func(t Version) bool { return t.After(v) })
}
