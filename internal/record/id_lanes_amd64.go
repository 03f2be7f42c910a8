//go:build !purego

package record

import (
	"crypto/fips140"
	"crypto/sha256"
	"encoding/binary"
	"sync"

	"github.com/klauspost/cpuid/v2"
	"golang.org/x/sys/cpu"
)

// SHA-256 is sequential within a message, but AVX-512 can hash 16 messages at once, one in each 32-bit
// lane, and the SHA extensions two. GODEBUG=cpu.avx512f=off,cpu.avx=off or the build tag purego selects
// crypto/sha256 instead.
var (
	useLanes = cpu.X86.HasAVX512F && cpu.X86.HasAVX512BW && !fips140.Enabled()
	usePairs = cpu.X86.HasAVX && cpuid.CPU.Supports(cpuid.SHA) && !fips140.Enabled()
)

const (
	lanes = 16
	// laneSize is the longest padded message. The odd block keeps the lanes in different cache sets.
	laneSize = inline + sha256.BlockSize
)

// laneGroup holds one padded message per lane.
type laneGroup struct {
	messages [lanes][laneSize]byte
	state    [8][lanes]uint32
	sizes    [lanes]int
}

var laneGroups = sync.Pool{New: func() any { return new(laneGroup) }}

// compressLanes applies the SHA-256 compression function to the lanes whose bit is set in active. The
// block of lane i starts i*laneSize bytes after first; all 16 are read.
//
//go:noescape
func compressLanes(state *[8][lanes]uint32, first *byte, active uint16)

// laneIDs appends the ids of a prefix of records, and returns the remaining records.
func (h *Hasher) laneIDs(dst []ID, records []Record) (_ []ID, rest []Record) {
	if !useLanes && !usePairs || len(records) < lanes {
		return dst, records
	}
	g := laneGroups.Get().(*laneGroup)
	defer laneGroups.Put(g)
	for ; len(records) >= lanes; records = records[lanes:] {
		if !useLanes || !g.hash(h.buf[:h.prefix], records[:lanes]) {
			dst = h.pairIDs(dst, g, records[:lanes])
			continue
		}
		for i := range lanes {
			dst = append(dst, compose(records[i].Timestamp, g.sum(i)))
		}
	}
	return dst, records
}

// hash hashes one record per lane. It returns false if a record is too long, or if the sizes differ so
// much that the lanes would be mostly idle.
func (g *laneGroup) hash(prefix []byte, records []Record) bool {
	longest, total := 0, 0
	for i := range records {
		n := len(prefix) + identitySize(&records[i])
		longest, total = max(longest, n), total+n
	}
	if longest > inline || total < longest*lanes/2 {
		return false
	}
	for i := range records {
		g.sizes[i] = len(g.message(i, prefix, &records[i]))
	}
	g.state = initialLanes
	for at := 0; ; at += sha256.BlockSize {
		var active uint16
		for i := range lanes {
			if at < g.sizes[i] {
				active |= 1 << i
			}
		}
		if active == 0 {
			return true
		}
		compressLanes(&g.state, &g.messages[0][at], active)
	}
}

// message stores the padded hash input of r in a lane, and returns it.
func (g *laneGroup) message(lane int, prefix []byte, r *Record) []byte {
	return padSHA256(appendIdentity(append(g.messages[lane][:0], prefix...), r))
}

func (g *laneGroup) sum(lane int) (sum [sha256.Size]byte) {
	for i := range g.state {
		binary.BigEndian.PutUint32(sum[4*i:], g.state[i][lane])
	}
	return sum
}

// padSHA256 pads a message within its capacity (FIPS 180-4, section 5.1.1).
func padSHA256(message []byte) []byte {
	n := len(message)
	padded := message[:(n+8+sha256.BlockSize)&^(sha256.BlockSize-1)]
	clear(padded[n:])
	padded[n] = 0x80
	binary.BigEndian.PutUint64(padded[len(padded)-8:], 8*uint64(n))
	return padded
}

// initialLanes has the initial hash value (FIPS 180-4, section 5.3.3) in every lane.
var initialLanes = func() (state [8][lanes]uint32) {
	for i, word := range [...]uint32{0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19} {
		for lane := range lanes {
			state[i][lane] = word
		}
	}
	return state
}()
