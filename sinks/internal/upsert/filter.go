package upsert

import (
	"encoding/binary"
	"math/bits"
)

// This file has the Bloom filter of a segment. A commit that changes scattered keys would otherwise read nearly all
// entries of a large table, although each key is in only one segment.
//
// All bits of a key are in one word, and the words are in the order of the keys. A lookup of ascending keys therefore
// reads each block of the filter at most once.

const (
	wordSize    = 8
	keysPerWord = 4
	bitsPerKey  = 6 // about 0.4% of the absent keys then pass
)

func filterWords(keys int) int { return (keys + keysPerWord - 1) / keysPerWord }

// word returns the index of the key's word in a filter with so many.
func (k key) word(words int) int {
	index, _ := bits.Mul64(k.high, uint64(words))
	return int(index)
}

// mask returns the bits that the key sets in its word. They depend on all of its bits, unlike the word.
func (k key) mask() (mask uint64) {
	upper, lower := bits.Mul64(k.high^k.low, 0x9e3779b97f4a7c15)
	mixed := upper ^ lower
	for range bitsPerKey {
		mask |= 1 << (mixed % 64)
		mixed /= 64
	}
	return mask
}

// writeFilter writes the section for the keys of a segment.
func writeFilter(w *blockWriter, entries []entry) {
	words := make([]uint64, filterWords(len(entries)))
	for _, e := range entries {
		words[e.key.word(len(words))] |= e.key.mask()
	}
	var item [wordSize]byte
	for _, word := range words {
		w.add(binary.LittleEndian.AppendUint64(item[:0], word))
	}
	w.endBlock()
}

// sift returns those of some ascending keys that the segment may have.
func (g *segment) sift(r *blockReader, keys []key) (passed []key, _ error) {
	if len(keys) > g.entries.items { // reading all entries costs less
		return keys, nil
	}
	words, perBlock := g.filter.items, g.filter.perBlock()
	var blocks []int
	end := 0 // the first word after those blocks
	for _, k := range keys {
		if word := k.word(words); word >= end {
			blocks = append(blocks, word/perBlock)
			end = (word/perBlock + 1) * perBlock
		}
	}
	err := r.read(g.filter, blocks, func(block int, items []byte) {
		for ; len(keys) > 0; keys = keys[1:] {
			at := (keys[0].word(words) - block*perBlock) * wordSize
			if at >= len(items) {
				return
			}
			if mask := keys[0].mask(); binary.LittleEndian.Uint64(items[at:])&mask == mask {
				passed = append(passed, keys[0])
			}
		}
	})
	return passed, err
}
