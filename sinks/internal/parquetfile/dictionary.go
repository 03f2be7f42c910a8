package parquetfile

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// dictionary numbers the different values of a column in the order in which they appear.
type dictionary struct {
	entries byteValues
	count   int      // of entries
	indices []uint32 // the entry of each value
	table   []uint64 // a hash table: the hash of an entry above its number plus one; 0 is free
	recent  [256]recentEntry
}

// recentEntry saves the search for a value that is repeated. Head and length identify up to eight bytes.
type recentEntry struct {
	head   uint64
	length uint32 // plus one; 0 is free
	index  uint32
}

var hashSeed = maphash.MakeSeed()

// patience is after how many values the dictionary looks again whether it will pay.
const patience = 4096

// build returns false if a dictionary does not pay.
func (d *dictionary) build(values byteValues) bool {
	n := values.len()
	d.reset(values.width, n)
	for i := range n {
		v := values.at(i)
		want := recentEntry{head: head(v), length: uint32(len(v)) + 1}
		recent := &d.recent[want.head*0x9e3779b97f4a7c15>>56]
		switch {
		case recent.head == want.head && recent.length == want.length && (len(v) <= 8 || bytes.Equal(v, d.entries.at(int(recent.index)))):
		case len(d.entries.data)+len(v) > pageSize:
			return false
		default:
			want.index = d.find(v)
			*recent = want
		}
		d.indices = append(d.indices, recent.index)
		if (i+1)%patience == 0 && d.hopeless(i+1, n) {
			return false
		}
	}
	size := len(d.entries.data) + 4*d.count + n*d.width()/8
	return n > 0 && size <= (values.size()+n)*3/4
}

// hopeless tells after the first i of n values that the dictionary will not pay. Of u different
// values that come at random, about i*i/2u of the first i are repetitions. With more than n/2
// entries, the column is better off without a dictionary.
func (d *dictionary) hopeless(i, n int) bool {
	return i-d.count < min(i*i/n, i/2)
}

// repeat builds the dictionary of n times one value.
func (d *dictionary) repeat(v []byte, width, n int) {
	d.reset(width, 1)
	d.find(v)
	d.indices = append(d.indices, make([]uint32, n)...)
}

// reset empties the dictionary for at most n entries.
func (d *dictionary) reset(width, n int) {
	if d.table == nil {
		d.table = make([]uint64, 1<<10)
	}
	d.table = d.table[:min(cap(d.table), 2<<bits.Len(uint(n)))]
	clear(d.table)
	clear(d.recent[:])
	d.count, d.indices = 0, d.indices[:0]
	d.entries = byteValues{data: d.entries.data[:0], offsets: append(d.entries.offsets[:0], 0), width: width}
}

// find returns the number of v, which becomes an entry if it is none.
func (d *dictionary) find(v []byte) uint32 {
	hash := maphash.Bytes(hashSeed, v) >> 32
	at := d.place(hash)
	for ; d.table[at] > 0; at = d.place(uint64(at + 1)) {
		if e := d.table[at]; e>>32 == hash && bytes.Equal(d.entries.at(int(uint32(e))-1), v) {
			return uint32(e) - 1
		}
	}
	d.entries.data = append(d.entries.data, v...)
	d.entries.offsets = append(d.entries.offsets, int32(len(d.entries.data)))
	d.count++
	d.table[at] = hash<<32 | uint64(d.count)
	if 2*d.count > len(d.table) {
		d.grow()
	}
	return uint32(d.count - 1)
}

// place is where the search for a hash begins. The table's length is a power of two.
func (d *dictionary) place(hash uint64) int { return int(hash) & (len(d.table) - 1) }

func (d *dictionary) grow() {
	old := d.table
	d.table = make([]uint64, 2*len(old))
	for _, e := range old {
		if e == 0 {
			continue
		}
		at := d.place(e >> 32)
		for d.table[at] > 0 {
			at = d.place(uint64(at + 1))
		}
		d.table[at] = e
	}
}

// width returns how many bits an index has. Some readers cannot do with none.
func (d *dictionary) width() int { return max(1, bits.Len(uint(d.count-1))) }

// appendIndices appends indices as RLE_DICTIONARY.
func (d *dictionary) appendIndices(dst []byte, from, to int) []byte {
	return appendRuns(append(dst, byte(d.width())), d.indices[from:to], d.width())
}
