package raw

import (
	"encoding/binary"
	"sort"
)

// logIndex is the part of an object's header that readers need.
type logIndex struct {
	blocks  []logBlock // ascending by place; one of a partition at most
	reaches []reach    // ascending by place; all partitions that the log has ever had
}

// indexEntry is what an index has of one partition.
type indexEntry struct {
	block              logBlock
	reach              reach
	hasBlock, hasReach bool
}

// memory returns the bytes that the index takes in a cache.
func (x *logIndex) memory() int64 { return int64(48*len(x.blocks) + 16*len(x.reaches)) }

// reached returns how far the log has a partition.
func (x *logIndex) reached(place int32) (reach, bool) {
	return find(x.reaches, place, func(r reach) int32 { return r.place })
}

// block returns the block of a partition.
func (x *logIndex) block(place int32) (logBlock, bool) {
	return find(x.blocks, place, func(b logBlock) int32 { return b.place })
}

func (x *logIndex) entry(place int32) (e indexEntry) {
	e.block, e.hasBlock = x.block(place)
	e.reach, e.hasReach = x.reached(place)
	return e
}

// spilledIndex is a logIndex in the file of a cache. It consists of two tables, whose rows have a fixed
// width and start with the place, so that a reader can find a row without reading the others. Only
// the process that wrote the file reads it.
type spilledIndex struct {
	body            keptBody // the rows of blocks, and then those of reaches; zero before they are written
	blocks, reaches rowTable
}

// rowTable describes rows that ascend by place.
type rowTable struct {
	at          int32 // the position of the first row in the index
	width, rows int32
	first, last int32 // places
}

const (
	blockRowWidth = 40
	reachRowWidth = 16
	// searchBytes is how much a step of a search reads. That takes little longer than reading one row.
	searchBytes = 2 << 10
)

// spilledSize returns the bytes of a spilledIndex in the file.
func spilledSize(blocks, reaches int) int64 {
	return int64(blocks*blockRowWidth + reaches*reachRowWidth)
}

// encodeIndex returns the rows of an index, and their description without a body.
func encodeIndex(x *logIndex) (rows []byte, s spilledIndex) {
	le := binary.LittleEndian
	rows = make([]byte, 0, spilledSize(len(x.blocks), len(x.reaches)))
	s.blocks = rowTable{width: blockRowWidth}
	for _, b := range x.blocks {
		s.blocks.count(b.place)
		rows = le.AppendUint32(rows, uint32(b.place))
		rows = le.AppendUint32(rows, uint32(b.term))
		rows = le.AppendUint64(rows, uint64(b.first))
		rows = le.AppendUint64(rows, uint64(b.next))
		rows = le.AppendUint64(rows, uint64(b.written))
		rows = le.AppendUint32(rows, b.at)
		rows = le.AppendUint32(rows, b.size)
	}
	s.reaches = rowTable{at: int32(len(rows)), width: reachRowWidth}
	for _, r := range x.reaches {
		s.reaches.count(r.place)
		rows = le.AppendUint32(rows, uint32(r.place))
		rows = le.AppendUint32(rows, uint32(r.term))
		rows = le.AppendUint64(rows, uint64(r.next))
	}
	return rows, s
}

// count adds a row to the end of the table.
func (t *rowTable) count(place int32) {
	if t.rows == 0 {
		t.first = place
	}
	t.last = place
	t.rows++
}

// entry is logIndex.entry. It reports false if the file does not have the index.
func (s spilledIndex) entry(place int32) (e indexEntry, ok bool) {
	if !s.body.valid() {
		return e, false
	}
	le := binary.LittleEndian
	var buffer [searchBytes]byte
	row, ok := s.search(s.blocks, place, buffer[:])
	if !ok {
		return e, false
	}
	if row != nil {
		e.hasBlock = true
		e.block = logBlock{place: place, term: int32(le.Uint32(row[4:])), first: int64(le.Uint64(row[8:])), next: int64(le.Uint64(row[16:])),
			written: int64(le.Uint64(row[24:])), at: le.Uint32(row[32:]), size: le.Uint32(row[36:])}
	}
	row, ok = s.search(s.reaches, place, buffer[:])
	if row != nil {
		e.hasReach = true
		e.reach = reach{place: place, term: int32(le.Uint32(row[4:])), next: int64(le.Uint64(row[8:]))}
	}
	return e, ok
}

// search reads the row of a place into buffer and returns it, or nil if the table has none. It reports
// false if the file does not have the index.
func (s spilledIndex) search(t rowTable, place int32, buffer []byte) (row []byte, ok bool) {
	// Places are distinct, so the distances to the first and last one limit where the row can be. If the
	// table has every place between them, one row remains.
	low := max(0, int(t.rows)-1-(int(t.last)-int(place)))
	high := min(int(t.rows), int(place)-int(t.first)+1)
	width := int(t.width)
	placeOf := func(i int) int32 { return int32(binary.LittleEndian.Uint32(buffer[i*width:])) }
	for low < high {
		n := min(high-low, len(buffer)/width)
		from := (low + high - n) / 2
		if !s.body.readAt(buffer[:n*width], int64(t.at)+int64(from*width)) {
			return nil, false
		}
		i := sort.Search(n, func(i int) bool { return placeOf(i) >= place })
		switch {
		case i == n:
			low = from + n
		case placeOf(i) == place:
			return buffer[i*width:][:width], true
		case i == 0:
			high = from
		default:
			return nil, true
		}
	}
	return nil, true
}
