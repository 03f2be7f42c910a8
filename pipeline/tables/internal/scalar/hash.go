package scalar

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"hash"
	"math/bits"
)

// Hashes are the cryptographic hash functions, by name.
var Hashes = map[string]func() hash.Hash{"md5": md5.New, "sha1": sha1.New, "sha256": sha256.New, "sha384": sha512.New384, "sha512": sha512.New}

// Digest returns a function that hashes a value with h. It is not safe for concurrent use.
func Digest(h hash.Hash) func(Memory, string) (string, error) {
	return func(m Memory, s string) (string, error) {
		h.Reset()
		h.Write(Bytes(s))
		return build(m, h.Size(), h.Sum)
	}
}

// MD5 returns hexadecimal text.
func MD5(m Memory, s string) (string, error) {
	sum := md5.Sum(Bytes(s))
	return EncodeHex(m, View(sum[:]))
}

// HashText is Bob Jenkins's lookup3, as PostgreSQL computes it on a little-endian processor.
func HashText(_ Memory, s string) (int64, error) {
	seed := 0x9e3779b9 + uint32(len(s)) + 3923095
	v, data, order := [3]uint32{seed, seed, seed}, Bytes(s), binary.LittleEndian
	for ; len(data) >= 12; data = data[12:] {
		v = [3]uint32{v[0] + order.Uint32(data), v[1] + order.Uint32(data[4:]), v[2] + order.Uint32(data[8:])}
		for i, turn := range [...]int{4, 6, 8, 16, 19, 4} {
			x, y, z := &v[i%3], &v[(i+1)%3], &v[(i+2)%3]
			*x = (*x - *z) ^ bits.RotateLeft32(*z, turn)
			*z += *y
		}
	}
	var last [12]byte
	copy(last[:], data)
	v = [3]uint32{v[0] + order.Uint32(last[:]), v[1] + order.Uint32(last[4:]), v[2] + order.Uint32(last[8:])<<8}
	for i, turn := range [...]int{14, 11, 25, 16, 4, 14, 24} {
		x, y := &v[(i+2)%3], v[(i+1)%3]
		*x = (*x ^ y) - bits.RotateLeft32(y, turn)
	}
	return int64(int32(v[2])), nil
}
