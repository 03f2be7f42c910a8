package dedupset

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"
)

// version is the version of the section that Snapshot writes and Restore reads; see
// docs/internals/formats/dedup.md.
const version = 1

// Version returns the version of the section.
func (t *Table) Version() uint16 { return version }

// maxTime is the maximum time in a section, so that adding a window does not overflow.
const maxTime = 1<<62 + MaxWindow

// Snapshot pins the chunks with current rows, and returns a function that writes them once. Equal
// tables write equal bytes. Chunks stay pinned until they are written. If that never happens, the
// garbage collector frees them.
func (t *Table) Snapshot() func(io.Writer) error {
	images := make([]image, 0, len(t.sets))
	for _, s := range t.sets {
		images = append(images, s.image())
	}
	var written atomic.Bool
	return func(w io.Writer) error {
		if !written.CompareAndSwap(false, true) {
			return errors.New("the dedup snapshot was already written")
		}
		return write(w, images)
	}
}

// image is a pinned set.
type image struct {
	head         []byte
	oldest, next uint64
	chunks       []*chunk
}

func (s *set) image() image {
	return image{head: s.appendHead(nil), oldest: s.oldest, next: s.next, chunks: s.chunks.pin(s.oldest, s.next)}
}

// appendHead appends everything of a set except its rows.
func (s *set) appendHead(to []byte) []byte {
	to = append(append(to, byte(len(s.stream))), s.stream...)
	to = append(to, s.check[:]...)
	for _, v := range []uint64{
		uint64(s.terms.Window), uint64(s.terms.Entries), uint64(s.used), uint64(s.lost),
		s.claimed, s.duplicates, s.evicted, s.oldest, s.next, s.settled,
	} {
		to = binary.BigEndian.AppendUint64(to, v)
	}
	to = appendMarks(to, s.marks, s.oldest)
	return appendMarks(to, s.young, s.settled)
}

// appendMarks appends the marks of the rows from first on. The first mark begins at first, because
// earlier rows are gone.
func appendMarks(to []byte, all marks, first uint64) []byte {
	to = binary.BigEndian.AppendUint16(to, uint16(len(all)))
	for _, m := range all {
		to = binary.BigEndian.AppendUint64(to, uint64(m.end))
		to = binary.BigEndian.AppendUint64(to, max(m.first, first))
	}
	return to
}

func write(w io.Writer, images []image) error {
	defer func() {
		for _, m := range images {
			m.release()
		}
	}()
	if _, err := w.Write(binary.BigEndian.AppendUint16(nil, uint16(len(images)))); err != nil {
		return err
	}
	for _, m := range images {
		if err := m.write(w); err != nil {
			return err
		}
	}
	return nil
}

func (m *image) release() {
	for _, c := range m.chunks {
		c.pins.Add(-1)
	}
}

func (m *image) write(w io.Writer) error {
	if _, err := w.Write(m.head); err != nil {
		return err
	}
	for at, i := m.oldest, 0; at < m.next; i++ {
		to := min(m.next, (at>>chunkBits+1)<<chunkBits)
		if _, err := w.Write(m.chunks[i].bytes(at, to)); err != nil {
			return err
		}
		at = to
	}
	runtime.KeepAlive(m.chunks)
	return nil
}

// bytes returns the rows [from, to) of the chunk as bytes. The caller must keep the chunk alive.
func (c *chunk) bytes(from, to uint64) []byte {
	first := int(from & (chunkRows - 1))
	return unsafe.Slice(&c.rows[first][0], int(to-from)*rowSize)
}

// Restore replaces the table by the content of a section. If the section is invalid, it returns an
// error and leaves the table unchanged. Its memory is limited by what it has read.
func (t *Table) Restore(v uint16, r io.Reader) error {
	if v != version {
		return fmt.Errorf("unsupported dedup snapshot version %d; expected %d", v, version)
	}
	in := bufio.NewReader(r)
	var fresh Table
	if err := fresh.restore(in); err != nil {
		return fmt.Errorf("reading the dedup snapshot: %w", err)
	}
	if _, err := in.ReadByte(); err != io.EOF {
		return errors.New("unexpected trailing data")
	}
	*t = fresh
	return nil
}

func (t *Table) restore(in *bufio.Reader) error {
	b, err := take(in, 2)
	if err != nil {
		return err
	}
	n := int(binary.BigEndian.Uint16(b))
	if n > MaxSets {
		return fmt.Errorf("%d sets", n)
	}
	for range n {
		s, err := readSet(in)
		if err != nil {
			return err
		}
		if last := len(t.sets) - 1; last >= 0 && t.sets[last].stream >= s.stream {
			return fmt.Errorf("the set of %q is out of order", s.stream)
		}
		t.sets = append(t.sets, s)
	}
	return nil
}

func take(in *bufio.Reader, n int) ([]byte, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, fmt.Errorf("truncated: %w", io.ErrUnexpectedEOF)
	}
	return b, nil
}

func readSet(in *bufio.Reader) (*set, error) {
	s, err := readHead(in)
	if err != nil {
		return nil, err
	}
	if s.marks, err = readMarks(in, s.oldest, s.next); err != nil {
		return nil, fmt.Errorf("the set of %q: %w", s.stream, err)
	}
	if s.young, err = readMarks(in, s.settled, s.next); err != nil {
		return nil, fmt.Errorf("recent rows of the set of %q: %w", s.stream, err)
	}
	if err := s.readRows(in); err != nil {
		return nil, fmt.Errorf("the set of %q: %w", s.stream, err)
	}
	return s, nil
}

func readHead(in *bufio.Reader) (*set, error) {
	b, err := take(in, 1)
	if err != nil {
		return nil, err
	}
	n := int(b[0])
	if b, err = take(in, n+8+10*8); err != nil {
		return nil, err
	}
	u := func(i int) uint64 { return binary.BigEndian.Uint64(b[n+8+8*i:]) }
	s := &set{
		stream: string(b[:n]), check: [8]byte(b[n:]),
		terms: Terms{Window: time.Duration(u(0)), Entries: int64(u(1))}, used: time.Duration(u(2)), lost: time.Duration(u(3)),
		claimed: u(4), duplicates: u(5), evicted: u(6), oldest: u(7), next: u(8), settled: u(9), swept: u(7),
	}
	if !s.plausible() {
		return nil, fmt.Errorf("the set of %q is corrupt", s.stream)
	}
	return s, nil
}

// plausible reports whether a set could have this head.
func (s *set) plausible() bool {
	within := func(d time.Duration) bool { return d >= 0 && d <= maxTime }
	return s.stream != "" && within(s.used) && within(s.lost) &&
		s.terms.Window >= MinWindow && s.terms.Window <= MaxWindow && s.terms.Entries >= MinEntries && s.terms.Entries <= MaxEntries &&
		s.oldest <= s.next && s.next < 1<<63 && s.known() <= MaxEntries && s.settled <= s.next
}

// readMarks reads the marks of rows [from, to).
func readMarks(in *bufio.Reader, from, to uint64) (out marks, err error) {
	b, err := take(in, 2)
	if err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(b))
	if n > maxMarks || (n == 0) != (from == to) {
		return nil, fmt.Errorf("%d marks", n)
	}
	if b, err = take(in, n*16); err != nil {
		return nil, err
	}
	for ; len(b) > 0; b = b[16:] {
		m := mark{end: time.Duration(binary.BigEndian.Uint64(b)), first: binary.BigEndian.Uint64(b[8:])}
		if !out.follows(m, from, to) {
			return nil, fmt.Errorf("mark %d is corrupt", len(out))
		}
		out = append(out, m)
	}
	return out, nil
}

// follows reports whether next is a valid next mark.
func (m marks) follows(next mark, from, to uint64) bool {
	if next.end < 0 || next.end > maxTime || next.first >= to {
		return false
	}
	if len(m) == 0 {
		return next.first == from
	}
	last := m[len(m)-1]
	return next.end > last.end && next.first > last.first
}

// readRows reads the rows and then creates the index, because the claimed number of rows cannot be
// trusted before.
func (s *set) readRows(in *bufio.Reader) error {
	s.chunks.reset(s.oldest)
	for at := s.oldest; at < s.next; {
		to := min(s.next, (at>>chunkBits+1)<<chunkBits)
		s.chunks.place(at)
		c := s.chunks.ring[int(at>>chunkBits)&(len(s.chunks.ring)-1)]
		if _, err := io.ReadFull(in, c.bytes(at, to)); err != nil {
			return fmt.Errorf("truncated: %w", io.ErrUnexpectedEOF)
		}
		at = to
	}
	s.index = newIndex(startLimit(s.known(), max(s.known(), s.terms.Entries)))
	return s.enter()
}

// enter fills the index, and checks that no content occurs twice.
func (s *set) enter() error {
	end := s.next
	for s.next = s.oldest; s.next < end; {
		piece := min(end, s.next+group)
		s.touchPlaces(s.next, piece)
		for ; s.next < piece; s.next++ {
			r := s.chunks.row(s.next)
			if s.find(r[:tailAt]) != nil {
				return errors.New("duplicate content hash")
			}
			s.index.add(r[:], uint32(s.next))
		}
	}
	return nil
}
