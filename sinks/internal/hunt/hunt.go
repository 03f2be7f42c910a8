// Package hunt finds the rows of a load that a database refuses, in few tries.
package hunt

// Hunt finds the bad ones among n rows by writing ranges of them in ascending order. The caller
// writes the range that Next returns and reports the result. Each row ends up in a range that was
// written, or in bad.
//
// A failed COPY names the row at which it stopped. Hunt then tries the rows before it (which should
// be good), that row alone (which should fail), and the rest. That makes three tries per bad row,
// for any number of rows, plus log4(n/16) while the ranges grow again. If the server names no row,
// or has named a wrong one, ranges are halved, which takes 2·log2(n) tries per bad row.
//
// A row is rejected only after it has failed alone. There are always fewer than 2·n tries, because
// each failure splits a range in two or three until single rows are left.
type Hunt struct {
	n    int
	rest []Stretch // ranges still to try, the next one last
	// limit is the maximum length of the next range. It is short after an early failure, so that a
	// load with many bad rows is not sent over and over.
	limit int
	deaf  bool // the server has named a wrong row: halve from now on
	tries int
	bad   []int
}

// Stretch is the range [From, To) of rows. cleared means that the server's hint says they are good,
// suspects that it says this single row is bad.
type Stretch struct {
	From, To          int
	cleared, suspects bool
}

// minLimit is the minimum value of limit after a failure.
const minLimit = 16

// New begins a hunt among n rows.
func New(n int) *Hunt {
	h := &Hunt{n: n, limit: n}
	h.push(Stretch{From: 0, To: n})
	return h
}

func (h *Hunt) push(s Stretch) {
	if s.From < s.To {
		h.rest = append(h.rest, s)
	}
}

// Next returns the next range to try, or false if there is none.
func (h *Hunt) Next() (Stretch, bool) {
	last := len(h.rest) - 1
	if last < 0 {
		return Stretch{}, false
	}
	s := h.rest[last]
	h.rest = h.rest[:last]
	if s.To-s.From > h.limit {
		h.push(Stretch{From: s.From + h.limit, To: s.To, cleared: s.cleared})
		s.To = s.From + h.limit
	}
	h.tries++
	return s, true
}

// Again puts back a range that must be tried in another way.
func (h *Hunt) Again(s Stretch) { h.push(s) }

// Good reports that the rows of s are written.
func (h *Hunt) Good(s Stretch) {
	h.deaf = h.deaf || s.suspects
	h.limit = min(max(4*h.limit, minLimit), h.n)
}

// Failed reports that a row of s is bad. line is its index within s according to the server, or
// negative. It returns true if s is that single row.
func (h *Hunt) Failed(s Stretch, line int) bool {
	if s.To-s.From == 1 {
		h.bad = append(h.bad, s.From)
		return true
	}
	h.deaf = h.deaf || s.cleared || line >= s.To-s.From
	if h.deaf || line < 0 {
		mid := s.From + (s.To-s.From)/2
		h.push(Stretch{From: mid, To: s.To})
		h.push(Stretch{From: s.From, To: mid})
		return false
	}
	at := s.From + line
	h.push(Stretch{From: at + 1, To: s.To})
	h.push(Stretch{From: at, To: at + 1, suspects: true})
	h.push(Stretch{From: s.From, To: at, cleared: true})
	h.limit = max(minLimit, 4*line)
	return false
}
