package keyed

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Version orders the records of one key. docs/internals/formats/postgres.md describes its bytes.
type Version [40]byte

// The parts of a version begin at these bytes.
const (
	VersionLog      = 8  // partition number and a hash of the topic
	VersionPosition = 20 // generation and offset
	versionOffset   = 24
	VersionKey      = 32 // a hash of the key's bytes, for audits and Merges
)

// VersionOf returns the part of a version that all records of a partition share.
func VersionOf(p record.Partition) (v Version) {
	topic := sha256.Sum256(slices.Concat([]byte(p.Cluster), []byte{0}, []byte(p.Topic), []byte{0}, p.TopicID[:]))
	binary.BigEndian.PutUint32(v[VersionLog:], uint32(p.Number))
	copy(v[VersionLog+4:VersionPosition], topic[:])
	binary.BigEndian.PutUint32(v[VersionPosition:], uint32(p.Generation))
	return v
}

// With completes the result of VersionOf.
func (v Version) With(r *record.Record) Version {
	key := sha256.Sum256(r.Key)
	binary.BigEndian.PutUint64(v[:], uint64(r.Timestamp)^1<<63)
	binary.BigEndian.PutUint64(v[versionOffset:], uint64(r.Offset))
	copy(v[VersionKey:], key[:])
	return v
}

// At returns the version with another offset.
func (v Version) At(offset int64) Version {
	binary.BigEndian.PutUint64(v[versionOffset:], uint64(offset))
	return v
}

// Offset returns that of the record.
func (v *Version) Offset() int64 { return int64(binary.BigEndian.Uint64(v[versionOffset:])) }

// Timestamp returns that of the record.
func (v *Version) Timestamp() int64 { return int64(binary.BigEndian.Uint64(v[:]) ^ 1<<63) }

// SharesLog reports whether two records are in the same partition.
func (v *Version) SharesLog(w *Version) bool {
	return bytes.Equal(v[VersionLog:VersionPosition], w[VersionLog:VersionPosition])
}

// After reports whether v replaces w: by position within a partition, and otherwise by timestamp.
func (v *Version) After(w *Version) bool {
	if v.SharesLog(w) {
		return bytes.Compare(v[VersionPosition:VersionKey], w[VersionPosition:VersionKey]) > 0
	}
	return bytes.Compare(v[:], w[:]) > 0
}

// KeyHash identifies a key within its table.
type KeyHash [16]byte

// Change is what the merge needs to know about a row of a load.
type Change struct {
	Version Version
	Key     KeyHash
	// Unchanged names the values that the record does not carry: columns, and members of _extra after
	// ExtraPrefix.
	Unchanged []string
}

// ExtraPrefix precedes the name of a member of the column _extra.
const ExtraPrefix = "_extra."

// Fold drops the rows that have no effect beside the others, and divides the rest into rounds
// in which no key repeats. A key needs its latest row, and for each value that this one leaves
// unchanged, the latest row that carries it. Those come in earlier rounds.
func Fold(changes []Change, rows []int) (rounds [][]int) {
	latest := make([]int, 0, len(rows))
	slot := make(map[KeyHash]int, len(rows))
	for _, i := range rows {
		switch n, seen := slot[changes[i].Key]; {
		case !seen:
			slot[changes[i].Key], latest = len(latest), append(latest, i)
		case changes[i].Version.After(&changes[latest[n]].Version):
			latest[n] = i
		}
	}
	if len(latest) == len(rows) {
		return [][]int{latest}
	}
	earlier := map[int][]int{} // by slot
	for _, i := range rows {
		if n := slot[changes[i].Key]; latest[n] != i && len(changes[latest[n]].Unchanged) > 0 {
			earlier[n] = append(earlier[n], i)
		}
	}
	for n, last := range latest {
		for round, i := range suppliers(changes, earlier[n], changes[last].Unchanged) {
			if round == len(rounds) {
				rounds = append(rounds, nil)
			}
			rounds[round] = append(rounds[round], i)
		}
	}
	slices.Reverse(rounds)
	return append(rounds, latest)
}

// suppliers returns the rows that carry the latest of some named value, latest first.
func suppliers(changes []Change, rows []int, names []string) (out []int) {
	for _, name := range names {
		best := -1
		for _, i := range rows {
			if !slices.Contains(changes[i].Unchanged, name) && (best < 0 || changes[i].Version.After(&changes[best].Version)) {
				best = i
			}
		}
		if best >= 0 && !slices.Contains(out, best) {
			at := slices.IndexFunc(out, func(i int) bool { return changes[best].Version.After(&changes[i].Version) })
			if at < 0 {
				at = len(out)
			}
			out = slices.Insert(out, at, best)
		}
	}
	return out
}
