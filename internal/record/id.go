package record

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
)

// ID identifies a record in every sink. It is a UUID of version 8 (RFC 9562, section 5.8). The
// first 48 bits are the record's timestamp, so that ids arrive almost in order and a unique index
// on them stays cheap. Another 74 bits come from a SHA-256 over the partition, offset, key and
// value. docs/internals/formats/record-id.md describes the bytes, so that any language can compute them.
type ID [16]byte

// String returns the canonical text form of a UUID.
func (id ID) String() string {
	var b [36]byte
	hex.Encode(b[0:8], id[0:4])
	hex.Encode(b[9:13], id[4:6])
	hex.Encode(b[14:18], id[6:8])
	hex.Encode(b[19:23], id[8:10])
	hex.Encode(b[24:36], id[10:16])
	b[8], b[13], b[18], b[23] = '-', '-', '-', '-'
	return string(b[:])
}

// Tail returns the last 8 bytes, which do not depend on the timestamp. They identify a record if 16
// bytes are too many.
func (id ID) Tail() [8]byte { return [8]byte(id[8:]) }

// IsForeignID reports whether id is neither zero nor a UUID of version 8, so that no record can have it.
func IsForeignID(id ID) bool {
	return id != ID{} && (id[6]&0xf0 != 0x80 || id[8]&0xc0 != 0x80)
}

// EnsureID returns id, unless it is zero because it has not been computed. It then returns the id of r.
func EnsureID(id ID, p Partition, r *Record) ID {
	if id != (ID{}) {
		return id
	}
	return NewHasher(p).ID(r)
}

// maxMillis is the greatest timestamp that fits into 48 bits.
const maxMillis = 1<<48 - 1

// inline is the maximum size of an input that is copied and hashed in one call, which is faster
// than streaming its parts.
const inline = 4 << 10

// Hasher computes the ids of one partition's records. It allocates nothing per record and is not
// safe for concurrent use.
type Hasher struct {
	buf    []byte // prefix, then the record's own part; it grows on demand, since most of many partitions may be idle
	prefix int
	stream hash.Hash
	head   [5]byte           // a field, because a local variable would escape to the heap
	sum    [sha256.Size]byte // same reason
}

// NewHasher returns a Hasher with the input that all records of p share.
func NewHasher(p Partition) *Hasher {
	b := appendSized(nil, p.Cluster)
	b = appendSized(b, p.Topic)
	b = append(b, p.TopicID[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(p.Number))
	b = binary.BigEndian.AppendUint32(b, uint32(p.Generation))
	return &Hasher{buf: b, prefix: len(b), stream: sha256.New()}
}

// ID returns the id of r.
func (h *Hasher) ID(r *Record) ID {
	if h.prefix+identitySize(r) <= inline {
		h.buf = appendIdentity(h.buf[:h.prefix], r)
		return compose(r.Timestamp, sha256.Sum256(h.buf))
	}
	return compose(r.Timestamp, h.sumLong(r))
}

// sumLong hashes the parts one by one, so that a large value is not copied.
func (h *Hasher) sumLong(r *Record) [sha256.Size]byte {
	h.stream.Reset()
	h.buf = binary.BigEndian.AppendUint64(h.buf[:h.prefix], uint64(r.Offset))
	h.stream.Write(h.buf)
	for _, part := range [2][]byte{r.Key, r.Value} {
		if part == nil {
			h.stream.Write(append(h.head[:0], 0))
			continue
		}
		h.stream.Write(binary.BigEndian.AppendUint32(append(h.head[:0], 1), uint32(len(part))))
		h.stream.Write(part)
	}
	h.stream.Sum(h.sum[:0])
	return h.sum
}

// IDs appends the ids of records to dst.
func (h *Hasher) IDs(dst []ID, records []Record) []ID {
	dst, records = h.laneIDs(dst, records)
	for i := range records {
		dst = append(dst, h.ID(&records[i]))
	}
	return dst
}

// compose builds a UUID from timestamp, version, variant and digest.
func compose(millis int64, sum [sha256.Size]byte) (id ID) {
	ms := uint64(min(max(millis, 0), maxMillis))
	var t [8]byte
	binary.BigEndian.PutUint64(t[:], ms<<16)
	copy(id[:6], t[:6])
	copy(id[6:], sum[:10])
	id[6] = id[6]&0x0f | 0x80 // version 8
	id[8] = id[8]&0x3f | 0x80 // variant of RFC 9562
	return id
}

// identitySize is the most that appendIdentity appends.
func identitySize(r *Record) int { return 8 + 10 + len(r.Key) + len(r.Value) }

// appendIdentity appends the record's own part of the hash input.
func appendIdentity(b []byte, r *Record) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	return appendNullable(appendNullable(b, r.Key), r.Value)
}

func appendSized(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(s))), s...)
}

func appendNullable(b, v []byte) []byte {
	if v == nil {
		return append(b, 0)
	}
	return append(binary.BigEndian.AppendUint32(append(b, 1), uint32(len(v))), v...)
}
