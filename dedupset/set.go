package dedupset

import (
	"encoding/binary"
	"math/bits"
	"time"
	"unsafe"
)

// set holds the claims of one stream: rows in the order of their arrival, and an index to find them
// by content.
//
// A row's place in the sequence of all rows is its age. Rows before oldest have expired and count
// as absent at once. The index removes them gradually (growth.go), so an Apply stays fast even if
// many expire at the same time.
//
// The sequence has 64 bits and never restarts; the index keeps the low 32. They are unique within
// the index, because an index holds only rows of [swept, next), and next-swept is at most
// MaxEntries and a quarter.
type set struct {
	stream string
	check  [8]byte
	terms  Terms
	used   time.Duration // time of the last declaration or claim

	// Rows in [oldest, next) are current. There are at most as many as the cap, except after the
	// cap was lowered while rows were young.
	oldest, next uint64
	marks        marks
	settled      uint64        // rows before it are no longer young and may be evicted
	young        marks         // marks of the rows from settled on
	lost         time.Duration // all claims that were evicted early are older
	claimed      uint64        // rows claimed so far
	duplicates   uint64        // of these, rows held by another record
	evicted      uint64

	// The following fields concern only memory, and affect no reply.

	swept  uint64 // rows before it are in no index; never after oldest
	chunks chunks // rows from swept on

	index *index // index for new rows
	// old still has the rows of [drained, split) while they are moved; otherwise it is nil.
	old     *index
	drained uint64
	split   uint64
	// coming replaces index as soon as its memory is prepared. It is nil if no replacement is
	// needed.
	coming  *index
	tidied  time.Duration // last time that Expire moved or removed rows
	touched uint32        // unused; keeps the compiler from removing touch
}

// group is how many rows are looked up together. Their buckets are fetched from memory in parallel,
// which is much faster than one after another. More than the processor can fetch at once has no
// benefit.
const group = 128

// A young claim is never evicted, whatever the cap. A call may repeat a claim until its timeout,
// which is shorter than youth. If the claim were evicted in between, another record could claim the
// content, and each of the two would be called a duplicate of the other. Filter.confirm covers
// calls that take longer.
const (
	youth      = MaxTimeout + MaxTimeout/4
	youthGrain = youth / 8
)

func newSet(stream string, check [8]byte, terms Terms, first uint64) *set {
	s := &set{stream: stream, check: check, terms: terms, oldest: first, next: first, settled: first, swept: first}
	s.chunks.reset(first)
	s.index = newIndex(startLimit(0, terms.Entries))
	return s
}

func (s *set) known() int64 { return int64(s.next - s.oldest) }

// claim executes the claims of complete rows in order, and appends those that another record holds
// to reply.
func (s *set) claim(now time.Duration, rows, reply []byte) []byte {
	s.used = now
	s.trim(now)
	s.claimed += uint64(len(rows) / rowSize)
	for row := 0; len(rows) > 0; row += group {
		n := min(len(rows), group*rowSize)
		s.makeRoom(n / rowSize)
		s.touch(rows[:n])
		reply = s.claimGroup(now, rows[:n], row, reply)
		rows = rows[n:]
	}
	return reply
}

func (s *set) claimGroup(now time.Duration, rows []byte, row int, reply []byte) []byte {
	for ; len(rows) > 0; rows = rows[rowSize:] {
		content, tail := rows[:tailAt], rows[tailAt:rowSize]
		holder := s.find(content)
		switch {
		case holder == nil:
			s.insert(now, rows[:rowSize])
		case string(holder[tailAt:]) != string(tail):
			s.duplicates++
			reply = appendHeld(reply, row, holder[tailAt:])
		}
		row++
	}
	return reply
}

// touch reads the buckets of the next contents, and then the rows to which they point.
func (s *set) touch(rows []byte) {
	sum := uint32(0)
	for b := rows; len(b) > 0; b = b[rowSize:] {
		sum |= s.index.buckets[s.index.home(b)].over
	}
	for b := rows; len(b) > 0; b = b[rowSize:] {
		sum |= s.touchRow(s.index, b)
	}
	if s.old != nil {
		for b := rows; len(b) > 0; b = b[rowSize:] {
			sum |= s.old.buckets[s.old.home(b)].over
		}
		for b := rows; len(b) > 0; b = b[rowSize:] {
			sum |= s.touchRow(s.old, b)
		}
	}
	s.touched |= sum
}

// touchRow reads the first row that may have the content. If it is the wrong one, the lookup is
// slower.
func (s *set) touchRow(x *index, content []byte) uint32 {
	b := &x.buckets[x.home(content)]
	slot := b.first(tagOf(content))
	if slot == slots {
		return 0
	}
	at := s.swept + uint64(b.rows[slot]-uint32(s.swept))
	if at >= s.next {
		return 0
	}
	return uint32(s.chunks.row(at)[0])
}

// find returns the row that holds a content, or nil.
func (s *set) find(content []byte) *[rowSize]byte {
	if r := s.search(s.index, s.oldest, content); r != nil || s.old == nil {
		return r
	}
	return s.search(s.old, max(s.oldest, s.drained), content)
}

// search looks up a content in an index, among the rows from place from on.
func (s *set) search(x *index, from uint64, content []byte) *[rowSize]byte {
	tag := tagOf(content)
	for i, n := x.home(content), len(x.buckets); n > 0; i, n = x.after(i), n-1 {
		b := &x.buckets[i]
		lo, hi := b.equal(tag)
		for ; lo != 0; lo &= lo - 1 {
			if r := s.row(b.rows[bits.TrailingZeros64(lo)>>3], from, content); r != nil {
				return r
			}
		}
		for ; hi != 0; hi &= hi - 1 {
			if r := s.row(b.rows[8+bits.TrailingZeros32(hi)>>3], from, content); r != nil {
				return r
			}
		}
		if b.over == 0 {
			return nil
		}
	}
	return nil
}

// row returns the row with this number if it is in [from, next) and has the content. A number means
// the only place with these low 32 bits from swept on. So the old index's entries for earlier rows
// are out of range.
func (s *set) row(number uint32, from uint64, content []byte) *[rowSize]byte {
	at := s.swept + uint64(number-uint32(s.swept))
	if at < from || at >= s.next {
		return nil
	}
	r := s.chunks.row(at)
	if binary.LittleEndian.Uint64(r[:]) != binary.LittleEndian.Uint64(content) ||
		binary.LittleEndian.Uint64(r[8:]) != binary.LittleEndian.Uint64(content[8:]) {
		return nil
	}
	return r
}

// insert adds a row with a free content. If the cap is reached, the oldest claim is evicted. If
// that one is still young, the new row is not added, so its record passes without holding the
// content.
func (s *set) insert(now time.Duration, row []byte) {
	switch {
	case s.known() < s.terms.Entries:
	case s.oldest < s.settled:
		s.evict(now, 1)
	default:
		s.evicted++
		s.lost = now
		return
	}
	s.marks.note(now, s.next, s.terms.Window/grain)
	s.young.note(now, s.next, youthGrain)
	*s.chunks.place(s.next) = [rowSize]byte(row)
	s.index.add(row, uint32(s.next))
	s.next++
}

// trim updates which rows are no longer young, and evicts those beyond the cap.
func (s *set) trim(now time.Duration) {
	s.settled = s.young.expire(now, youth, s.settled, s.next)
	if more := s.known() - s.terms.Entries; more > 0 && s.settled > s.oldest {
		s.evict(now, min(uint64(more), s.settled-s.oldest))
	}
}

// evict removes the n oldest claims before their window has ended.
func (s *set) evict(now time.Duration, n uint64) {
	s.oldest += n
	s.evicted += n
	s.lost = max(s.lost, min(now, s.marks.drop(s.oldest)))
	if s.oldest == s.next {
		s.marks.clear()
	}
}

// expire removes the claims whose window has ended.
func (s *set) expire(now time.Duration) {
	s.oldest = s.marks.expire(now, s.terms.Window, s.oldest, s.next)
}

// over returns when the first claim expires, or, if there is none, the set itself.
func (s *set) over() time.Duration {
	if at, ok := s.marks.over(s.terms.Window); ok {
		return at
	}
	return s.used + max(s.terms.Window, idle)
}

// idle is how long a set without claims is kept. If its window is longer, it is kept for the
// window.
const idle = time.Hour

// stats returns the statistics at now, the time of the last command or expiry.
func (s *set) stats(now time.Duration) Stats {
	held := s.terms.Window
	if s.evicted > 0 {
		held = min(held, max(0, now-s.lost))
	}
	return Stats{
		Stream: s.stream, Window: s.terms.Window, Held: held, Cap: s.terms.Entries, Entries: s.known(), Bytes: s.bytes(),
		Claimed: s.claimed, Duplicates: s.duplicates, Evicted: s.evicted,
	}
}

// index finds rows by content. It is a hash table with a fixed array of buckets. If a set needs a
// larger one, its rows move to a new index; see growth.go.
//
// An entry is in its home bucket, or in the next one with a free slot. Each full bucket that an
// entry has skipped counts it in over. A search ends at the first bucket that no entry has skipped,
// and removal leaves no tombstone.
//
// An entry has 5 bytes: a tag and the row's number. The row itself shows if the content is the
// same.
type index struct {
	buckets []bucket // stored in mem
	mem     *region
	limit   int64 // intended number of entries; there are two fifths more slots
}

// bucket is one cache line.
type bucket struct {
	tags [slots]byte   // 0 means a free slot
	over uint32        // number of entries that skipped this bucket
	rows [slots]uint32 // low 32 bits of the row's place
}

const (
	slots      = 12
	bucketSize = 64
)

// bucketsFor returns the number of buckets for that many entries, with 8.5 of 12 slots used. A
// fuller index is smaller but slower: with 8.5 every tenth bucket is full, with 10 every fourth.
func bucketsFor(entries int64) int { return int((entries*2 + 16) / 17) }

// newIndex returns an empty index. Unless it is small, its memory is prepared in the background.
func newIndex(limit int64) *index {
	n := bucketsFor(limit)
	mem := newRegion(n * bucketSize)
	if limit <= firstLimit {
		mem.ready.Store(true) // too small to need preparation
	}
	mem.prepare()
	return &index{buckets: unsafe.Slice((*bucket)(unsafe.Pointer(unsafe.SliceData(mem.mem))), n), mem: mem, limit: limit}
}

// home returns the home bucket of a content. Contents are keyed hashes, so any 64 bits of them are
// as good as random.
func (x *index) home(content []byte) int {
	hi, _ := bits.Mul64(binary.LittleEndian.Uint64(content), uint64(len(x.buckets)))
	return int(hi)
}

// tagOf returns the entry's tag, from other bits than home uses.
func tagOf(content []byte) byte { return max(content[8], 1) }

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// equal marks the slots with a tag in the high bits of their bytes: slots 0–7 in lo, 8–11 in hi.
// After a marked slot it may also mark one with tag^1, so the caller must compare the row.
func (b *bucket) equal(tag byte) (lo uint64, hi uint32) {
	x := binary.LittleEndian.Uint64(b.tags[:8]) ^ (ones * uint64(tag))
	y := binary.LittleEndian.Uint32(b.tags[8:]) ^ (ones & 0xffffffff * uint32(tag))
	return (x - ones) &^ x & highs, (y - ones&0xffffffff) &^ y & (highs & 0xffffffff)
}

// first returns the first slot with a tag, or slots if there is none.
func (b *bucket) first(tag byte) int {
	lo, hi := b.equal(tag)
	if lo != 0 {
		return bits.TrailingZeros64(lo) >> 3
	}
	return min(8+bits.TrailingZeros32(hi)>>3, slots)
}

// add adds an entry. There must be a free slot.
func (x *index) add(content []byte, row uint32) {
	for i := x.home(content); ; i = x.after(i) {
		b := &x.buckets[i]
		if slot := b.first(0); slot < slots {
			b.tags[slot], b.rows[slot] = tagOf(content), row
			return
		}
		b.over++
	}
}

// remove removes an existing entry.
func (x *index) remove(content []byte, row uint32) {
	tag := tagOf(content)
	for i := x.home(content); ; i = x.after(i) {
		b := &x.buckets[i]
		if slot := b.slotOf(tag, row); slot < slots {
			b.tags[slot] = 0
			return
		}
		if b.over == 0 {
			panic("dedupset: a row has no entry in the index")
		}
		b.over--
	}
}

func (b *bucket) slotOf(tag byte, row uint32) int {
	lo, hi := b.equal(tag)
	for ; lo != 0; lo &= lo - 1 {
		if slot := bits.TrailingZeros64(lo) >> 3; b.tags[slot] == tag && b.rows[slot] == row {
			return slot
		}
	}
	for ; hi != 0; hi &= hi - 1 {
		if slot := 8 + bits.TrailingZeros32(hi)>>3; b.tags[slot] == tag && b.rows[slot] == row {
			return slot
		}
	}
	return slots
}

func (x *index) after(i int) int {
	if i++; i < len(x.buckets) {
		return i
	}
	return 0
}
