package parquetbatch

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Field ids and values of PageHeader in parquet.thrift.
const (
	pageType       = 1
	pagePlainSize  = 2
	pageStoredSize = 3
	pageChecksum   = 4
	pageData       = 5
	pageDictionary = 7
	pageDataV2     = 8

	pageValues = 1 // in each of the three headers

	v2DefinitionBytes = 5
	v2RepetitionBytes = 6
	v2Compressed      = 7

	dataPage       = 0
	dictionaryPage = 2
	dataPageV2     = 3
)

var headerOfKind = map[int64]int64{dataPage: pageData, dictionaryPage: pageDictionary, dataPageV2: pageDataV2}

// Limits of a page, in bytes.
const (
	maxPage       = 256 << 20
	maxPageHeader = 4 << 20 // as in arrow-go
)

// chunk is the pages of one column in one row group.
type chunk struct {
	column     string
	start, end int64
	values     int64
	valueBytes int64 // of a decoded dictionary entry

	alwaysCompressed bool // the writer has marked compressed pages of version 2 as uncompressed
}

// page is a parsed page header.
type page struct {
	header        object
	offset        int64 // in the file
	kind, values  int64
	plain, stored int64 // bytes of the body
}

func (p page) hasData() bool { return p.kind == dataPage || p.kind == dataPageV2 }

// encode returns the header for arrow-go. It would try to decompress the absent values of a page of nulls.
func (p page) encode(c chunk) []byte {
	if p.kind != dataPageV2 {
		return p.header.appendTo(nil)
	}
	v2 := p.header.child(pageDataV2)
	if p.plain == p.stored && p.stored == v2.number(v2DefinitionBytes)+v2.number(v2RepetitionBytes) {
		v2 = v2.with(member{id: v2Compressed, kind: typeFalse})
	} else if c.alwaysCompressed {
		v2 = v2.with(member{id: v2Compressed, kind: typeTrue})
	}
	return p.header.with(childMember(pageDataV2, v2)).appendTo(nil)
}

// footprint is the memory that arrow-go keeps for a chunk: one buffer of each kind, as large as it ever was.
type footprint struct{ stored, data, dictionary int64 }

func (f footprint) total() int64 { return f.stored + f.data + f.dictionary }

func (f footprint) with(p page, c chunk) footprint {
	f.stored = max(f.stored, p.stored)
	if p.kind == dictionaryPage {
		f.dictionary = max(f.dictionary, p.plain+p.values*c.valueBytes)
	} else {
		f.data = max(f.data, p.plain)
	}
	return f
}

// pager reads the pages of a chunk in order.
type pager struct {
	chunk    // start and values advance
	data     io.ReaderAt
	readSize int64
	buffer   []byte
	unread   []byte // the part of buffer that begins at start
}

// fill makes unread at least n bytes long, or as long as the rest of the chunk.
func (r *pager) fill(n int64) error {
	have := int64(len(r.unread))
	size := min(max(n, r.readSize), r.end-r.start)
	if have >= min(n, size) {
		return nil
	}
	if int64(len(r.buffer)) < size {
		r.buffer = make([]byte, size)
	}
	r.unread = r.buffer[:copy(r.buffer, r.unread)]
	if _, err := io.ReadFull(io.NewSectionReader(r.data, r.start+have, size-have), r.buffer[have:size]); err != nil {
		return err
	}
	r.unread = r.buffer[:size]
	return nil
}

func (r *pager) skip(n int64) {
	r.start, r.unread = r.start+n, r.unread[min(n, int64(len(r.unread))):]
}

// next returns the next page with data or a dictionary, whose body the caller must read or skip. The header is
// valid until then. It returns io.EOF after the last value.
func (r *pager) next() (page, error) {
	for r.values > 0 {
		p, err := r.readHeader()
		if err != nil {
			return p, err
		}
		p.values = p.header.child(headerOfKind[p.kind]).number(pageValues)
		switch {
		case p.plain < 0 || p.stored < 0 || p.stored > r.end-r.start:
			return p, r.corrupt(p, "has an invalid size")
		case !p.hasData() && p.kind != dictionaryPage:
			r.skip(p.stored)
			continue
		case p.values < 0 || p.kind == dictionaryPage && p.values > 8*p.plain:
			return p, r.corrupt(p, "has an invalid number of values")
		case max(p.plain, p.stored) > maxPage:
			return p, UnsupportedError{fmt.Errorf("a page of column %q has %d MiB, and the limit is %d MiB; write smaller pages", r.column, max(p.plain, p.stored)>>20, maxPage>>20)}
		case p.hasData():
			r.values -= p.values
		}
		return p, nil
	}
	return page{}, io.EOF
}

func (r *pager) readHeader() (page, error) {
	p := page{offset: r.start}
	for want := int64(256); ; want *= 4 {
		if err := r.fill(want); err != nil {
			return p, err
		}
		header, rest, err := parseObject(r.unread)
		if err == nil {
			r.skip(int64(len(r.unread) - len(rest)))
			p.header, p.kind, p.plain, p.stored = header, header.number(pageType), header.number(pagePlainSize), header.number(pageStoredSize)
			return p, nil
		}
		if !errors.Is(err, io.ErrUnexpectedEOF) || want >= min(maxPageHeader, r.end-r.start) {
			return p, r.corrupt(p, "has no valid header")
		}
	}
}

func (r *pager) corrupt(p page, fault string) error {
	return fmt.Errorf("the page of column %q at byte %d %s", r.column, p.offset, fault)
}

// pageStream is a chunk as arrow-go reads it. It withholds the end of a page whose checksum differs, so no value of
// that page is decoded.
type pageStream struct {
	pager
	grow func(bytes int64) error // is told about memory before arrow-go allocates it

	memory footprint
	page   page
	header []byte // the part that was not yet returned
	left   int64  // bytes of the body

	checked        bool // the page has a checksum
	want, checksum uint32
}

// Read implements io.Reader. It must not be called after an error other than io.EOF.
func (s *pageStream) Read(b []byte) (n int, err error) {
	if len(s.header) == 0 && s.left == 0 {
		if err := s.startPage(); err != nil {
			return 0, err
		}
	}
	if len(s.header) > 0 {
		n = copy(b, s.header)
		s.header = s.header[n:]
		return n, nil
	}
	if err := s.fill(1); err != nil {
		return 0, err
	}
	n = copy(b[:min(int64(len(b)), s.left)], s.unread)
	s.skip(int64(n))
	if s.left -= int64(n); !s.checked {
		return n, nil
	}
	if s.checksum = crc32.Update(s.checksum, crc32.IEEETable, b[:n]); s.left == 0 && s.checksum != s.want {
		return 0, s.corrupt(s.page, "does not match its checksum")
	}
	return n, nil
}

func (s *pageStream) startPage() error {
	p, err := s.next()
	if err != nil {
		return err
	}
	before := s.memory.total()
	s.page, s.header, s.left, s.memory = p, p.encode(s.chunk), p.stored, s.memory.with(p, s.chunk)
	s.checked, s.want, s.checksum = p.header.has(pageChecksum), uint32(p.header.number(pageChecksum)), 0
	return s.grow(s.memory.total() - before)
}
