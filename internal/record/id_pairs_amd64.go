//go:build !purego

package record

import (
	"crypto/sha256"
	"encoding/binary"
)

// pairState is a hash value with its words in the order of the SHA extensions: f, e, b, a, h, g, d, c.
type pairState [8]uint32

// pairOrder has the place in a pairState of the words a to h.
var pairOrder = [8]int{3, 2, 7, 6, 1, 0, 5, 4}

var initialPair = func() (state pairState) {
	for word, at := range pairOrder {
		state[at] = initialLanes[word][0]
	}
	return state
}()

// compressPair applies the SHA-256 compression function to one or more blocks of two messages.
//
//go:noescape
func compressPair(state *[2]pairState, a, b *byte, blocks int)

// pairIDs appends the ids of an even number of records. It uses g as scratch memory.
func (h *Hasher) pairIDs(dst []ID, g *laneGroup, records []Record) []ID {
	for ; len(records) > 0; records = records[2:] {
		a, b := &records[0], &records[1]
		if !usePairs || h.prefix+max(identitySize(a), identitySize(b)) > inline {
			dst = append(dst, h.ID(a), h.ID(b))
			continue
		}
		state := hashPair([2][]byte{g.message(0, h.buf[:h.prefix], a), g.message(1, h.buf[:h.prefix], b)})
		dst = append(dst, compose(a.Timestamp, state[0].sum()), compose(b.Timestamp, state[1].sum()))
	}
	return dst
}

// hashPair hashes two padded messages.
func hashPair(messages [2][]byte) [2]pairState {
	state := [2]pairState{initialPair, initialPair}
	common := min(len(messages[0]), len(messages[1]))
	compressPair(&state, &messages[0][0], &messages[1][0], common/sha256.BlockSize)
	for i, m := range messages {
		if rest := m[common:]; len(rest) > 0 {
			alone := [2]pairState{state[i]}
			compressPair(&alone, &rest[0], &rest[0], len(rest)/sha256.BlockSize)
			state[i] = alone[0]
		}
	}
	return state
}

func (s *pairState) sum() (sum [sha256.Size]byte) {
	for word, at := range pairOrder {
		binary.BigEndian.PutUint32(sum[4*word:], s[at])
	}
	return sum
}
