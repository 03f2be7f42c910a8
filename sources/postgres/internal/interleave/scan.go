package interleave

import (
	"fmt"
	"slices"
)

// TID is the address of a row in its file, as a number.
type TID int64

// PageRows exceeds the number of rows that the largest page can hold.
const PageRows = 2048

const firstSpan, maxSpan = 8 * PageRows, 4096 * PageRows

// String returns the address as PostgreSQL writes it.
func (t TID) String() string { return fmt.Sprintf("(%d,%d)", t/PageRows, t%PageRows) }

// Part is a table or a partition that stores rows.
type Part struct {
	OID, File uint32
	Pages     int64 // an estimate
}

// Place says that the parts with lower OIDs are copied, and the rows before Next while this one has the same file.
type Place struct {
	Part uint32 `json:"part"`
	File uint32 `json:"file"`
	Next TID    `json:"next"`
}

// Range has the rows of the part with an index, from one address to before another.
type Range struct {
	Part     int
	From, To TID
}

// scan divides the parts into ranges. It ends a part at the size that its first range has found, because later pages
// have only rows with events.
type scan struct {
	parts    []Part
	measured []bool // Pages is exact
	span     TID

	part    int // of the next range
	from    TID
	probing bool // a range of the part has started

	place    Place
	finished int // parts
}

func newScan(parts []Part, at Place) *scan {
	s := &scan{parts: slices.Clone(parts), measured: make([]bool, len(parts)), span: firstSpan, place: at}
	for s.part < len(parts) && parts[s.part].OID < at.Part {
		s.part++
	}
	// The last part is read in any case, so that the scan ends after the changes that are observed again.
	s.part = max(0, min(s.part, len(parts)-1))
	if len(parts) > 0 && parts[s.part].OID == at.Part && parts[s.part].File == at.File {
		s.from = at.Next
	}
	s.finished = s.part
	return s
}

func (s *scan) end(part int) TID { return TID(s.parts[part].Pages) * PageRows }

func (s *scan) next() *Range {
	if s.probing && s.measured[s.part] && s.from >= s.end(s.part) {
		s.part, s.from, s.probing = s.part+1, 0, false
	}
	if s.part == len(s.parts) || s.probing && !s.measured[s.part] {
		return nil
	}
	r := &Range{s.part, s.from, s.from + s.span}
	s.from, s.probing = r.To, true
	return r
}

func (s *scan) learn(r *Range, result *Result, wanted int) {
	if !s.measured[r.Part] {
		s.measured[r.Part], s.parts[r.Part].Pages = true, result.Pages
	}
	if r.To <= s.end(r.Part) {
		s.span = TID(resize(int64(r.To-r.From), result.Size, wanted, maxSpan))
	}
}

func (s *scan) repeat(r *Range, smaller bool) {
	s.part, s.from, s.probing = r.Part, r.From, false
	if smaller {
		s.span = max(1, (r.To-r.From)/8)
	}
}

func (s *scan) store(r *Range) {
	s.place = Place{s.parts[r.Part].OID, s.parts[r.Part].File, r.To}
	if r.To >= s.end(r.Part) {
		s.finished = r.Part + 1
	}
}

func (s *scan) done() bool { return s.finished == len(s.parts) }

func (s *scan) percent() int {
	var done, all TID
	for i, p := range s.parts {
		all += s.end(i)
		if i < s.finished {
			done += s.end(i)
		} else if p.OID == s.place.Part && p.File == s.place.File {
			done += min(s.place.Next, s.end(i))
		}
	}
	return int(min(99, 100*done/max(all, 1)))
}
