package raw

import (
	"encoding/binary"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
)

// A log gets an object with each commit, and needs it until the next fold. The description of a small object therefore
// follows its body and its index into the file of the cache, and only its position stays in memory.

// shelfSize is the number of consecutive objects of a log that share a shelf.
const shelfSize = 64

// shelf has the positions of descriptions in the file. The cache's mutex guards it.
type shelf struct {
	codec  avrofile.Codec // of all its objects
	oldest int64          // the first position in the file that any of them uses
	added  time.Time      // of the object that was shelved last

	// positions has 0 for an object that is not on the shelf. No description is there, because each follows an index.
	positions [shelfSize]int64
}

// shelfKey returns the key of the first object of a shelf, and the slot of k on that shelf.
func (k objectKey) shelfKey() (first objectKey, slot int64) {
	slot = k.number & (shelfSize - 1)
	return objectKey{k.log, k.number - slot}, slot
}

// describedNumbers is the number of integers in a description, which begins with the header's sync marker.
const describedNumbers = 15

const descriptionSize = len(avrofile.Header{}.Sync) + 8*describedNumbers

// describe encodes what a reader needs of an object that has a spilled index and at most one page.
func describe(o *cachedObject) []byte {
	numbers := []int64{o.size, o.header.Size, o.page(0).at, o.spilled.body.at, o.spilled.body.size}
	for _, t := range []rowTable{o.spilled.blocks, o.spilled.reaches} {
		numbers = append(numbers, int64(t.at), int64(t.width), int64(t.rows), int64(t.first), int64(t.last))
	}
	b := append(make([]byte, 0, descriptionSize), o.header.Sync[:]...)
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, uint64(n))
	}
	return b
}

// described reverses describe. The caller sets the key and the codec.
func described(b []byte, in *ring) *cachedObject {
	o := &cachedObject{}
	b = b[copy(o.header.Sync[:], b):]
	var n [describedNumbers]int64
	for i := range n {
		n[i] = int64(binary.LittleEndian.Uint64(b[8*i:]))
	}
	table := func(n []int64) rowTable {
		return rowTable{at: int32(n[0]), width: int32(n[1]), rows: int32(n[2]), first: int32(n[3]), last: int32(n[4])}
	}
	o.size, o.header.Size = n[0], n[1]
	o.pages = []keptBody{{ring: in, at: n[2], size: o.bodySize()}}
	o.spilled = spilledIndex{body: keptBody{ring: in, at: n[3], size: n[4]}, blocks: table(n[5:]), reaches: table(n[10:])}
	return o
}

// shelve frees the memory of an object that is wholly in the file, and has at most one page. It leaves any other object
// as it is. The caller holds mu.
func (c *objectCache) shelve(o *cachedObject) {
	if o.pageCount() > 1 || !o.spilled.body.valid() || !o.hasBody() {
		return
	}
	oldest := o.spilled.body.at
	if o.pageCount() == 1 {
		oldest = min(oldest, o.page(0).at)
	}
	first, slot := o.key.shelfKey()
	s := c.shelves[first]
	if s == nil || !c.has(s.oldest) {
		s = &shelf{codec: o.header.Codec, oldest: oldest}
	}
	if s.codec != o.header.Codec {
		return
	}
	description := c.store(describe(o))
	if !description.valid() {
		return
	}
	c.remove(o)
	s.oldest, s.added = min(s.oldest, oldest), o.added
	s.positions[slot] = description.at
	c.shelves[first] = s
}

// shelved returns the description of an object and its codec, or zero values. The caller holds mu.
func (c *objectCache) shelved(key objectKey) (keptBody, avrofile.Codec) {
	first, slot := key.shelfKey()
	s := c.shelves[first]
	if s == nil || s.positions[slot] == 0 || !c.has(s.oldest) {
		return keptBody{}, nil
	}
	return keptBody{ring: &c.ring, at: s.positions[slot], size: int64(descriptionSize)}, s.codec
}

// fromShelf returns nil unless an object is shelved. The cache does not keep the result, because a fold reads all objects.
func (c *objectCache) fromShelf(key objectKey) *cachedObject {
	c.mu.Lock()
	description, codec := c.shelved(key)
	c.mu.Unlock()
	var b [descriptionSize]byte
	if !description.valid() || !description.readAt(b[:], 0) {
		return nil
	}
	o := described(b[:], &c.ring)
	o.key, o.header.Codec = key, codec
	return o
}

// unshelve makes the next reader fetch an object from the store. The caller holds mu.
func (c *objectCache) unshelve(key objectKey) {
	first, slot := key.shelfKey()
	if s := c.shelves[first]; s != nil {
		s.positions[slot] = 0
	}
}
