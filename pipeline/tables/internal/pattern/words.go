package pattern

import (
	resyntax "regexp/syntax"
	"slices"
	"unicode/utf8"
)

// The word boundaries of package regexp know only ASCII letters. A pattern that has any therefore runs on the
// machine in this file, which follows all paths through the compiled pattern at once, in time linear in the text.

// RE2 has no assertions for the start and the end of a word. They are written as empty groups with these names.
const (
	wordStart = "twgd_word_start"
	wordEnd   = "twgd_word_end"
)

// markers has the numbers of these groups, which are above those of all others.
var markers = map[string]int{wordStart: maxGroups + 1, wordEnd: maxGroups + 2}

// numberGroups numbers the groups after last, and returns the highest number. With marked, it leaves out the markers.
func numberGroups(re *resyntax.Regexp, last int, marked bool) int {
	if re.Op == resyntax.OpCapture {
		if re.Cap = markers[re.Name]; re.Cap == 0 || !marked {
			last++
			re.Cap = last
		}
	}
	for _, sub := range re.Sub {
		last = numberGroups(sub, last, marked)
	}
	return last
}

// slotSize is the memory for the bounds of one group at one instruction, in both sets of threads.
const slotSize = 32

type machine struct {
	program   *resyntax.Prog
	longest   bool
	slots     int // of a match: two for each group, and two for all of it
	now, next threads
}

// threads are the instructions that have been reached at one position, in the order of their priority.
type threads struct {
	order   []uint32
	reached []bool // by instruction
	bounds  []int  // slots for each instruction
}

func (t *threads) reset() {
	for _, pc := range t.order {
		t.reached[pc] = false
	}
	t.order = t.order[:0]
}

func newMachine(pattern string, longest bool) (*machine, error) {
	tree, err := resyntax.Parse(pattern, resyntax.Perl)
	if err != nil {
		return nil, err
	}
	m := &machine{longest: longest, slots: 2 + 2*numberGroups(tree, 0, true)}
	if m.program, err = resyntax.Compile(tree.Simplify()); err != nil {
		return nil, err
	}
	for _, t := range []*threads{&m.now, &m.next} {
		t.reached, t.bounds = make([]bool, len(m.program.Inst)), make([]int, m.slots*len(m.program.Inst))
	}
	return m, nil
}

// position is a place between two characters.
type position struct {
	at     int
	holds  resyntax.EmptyOp
	inWord bool // the next character belongs to one
	next   rune // -1 at the end
	width  int  // of next
}

func isWord(r rune) bool {
	if r < utf8.RuneSelf {
		return resyntax.IsWordChar(r)
	}
	return IsAlnum(r)
}

func positionAt(s string, at int) position {
	p, previous := position{at: at, next: -1}, rune(-1)
	if at > 0 {
		previous, _ = utf8.DecodeLastRuneInString(s[:at])
	}
	if at < len(s) {
		p.next, p.width = utf8.DecodeRuneInString(s[at:])
	}
	p.holds = resyntax.EmptyOpContext(previous, p.next) &^ (resyntax.EmptyWordBoundary | resyntax.EmptyNoWordBoundary)
	if p.inWord = isWord(p.next); p.inWord != isWord(previous) {
		p.holds |= resyntax.EmptyWordBoundary
	} else {
		p.holds |= resyntax.EmptyNoWordBoundary
	}
	return p
}

// add follows an instruction up to those that match a character or end the pattern.
func (m *machine) add(t *threads, pc uint32, p position, bounds []int) {
	if t.reached[pc] {
		return
	}
	t.reached[pc], t.order = true, append(t.order, pc)
	switch inst := &m.program.Inst[pc]; inst.Op {
	case resyntax.InstAlt, resyntax.InstAltMatch:
		m.add(t, inst.Out, p, bounds)
		m.add(t, inst.Arg, p, bounds)
	case resyntax.InstNop:
		m.add(t, inst.Out, p, bounds)
	case resyntax.InstEmptyWidth:
		if resyntax.EmptyOp(inst.Arg)&^p.holds == 0 {
			m.add(t, inst.Out, p, bounds)
		}
	case resyntax.InstCapture:
		if slot := int(inst.Arg); slot < m.slots {
			before := bounds[slot]
			bounds[slot] = p.at
			m.add(t, inst.Out, p, bounds)
			bounds[slot] = before
		} else if p.holds&resyntax.EmptyWordBoundary != 0 && p.inWord == (slot/2 == markers[wordStart]) {
			m.add(t, inst.Out, p, bounds)
		}
	default:
		copy(t.bounds[int(pc)*m.slots:], bounds)
	}
}

// find returns the bounds of the first match that starts at or after a byte, or nil.
func (m *machine) find(s string, from int) (found []int) {
	start := slices.Repeat([]int{-1}, m.slots)
	defer m.now.reset()
	for p := positionAt(s, from); found == nil || len(m.now.order) > 0; {
		if start[0] = p.at; found == nil {
			m.add(&m.now, uint32(m.program.Start), p, start)
		}
		after := positionAt(s, p.at+p.width)
		found = m.step(p, after, found)
		m.now.reset()
		if m.now, m.next = m.next, m.now; p.width == 0 {
			break
		}
		p = after
	}
	return found
}

// step moves the threads past one character, and returns the best match so far.
func (m *machine) step(p, after position, found []int) []int {
	for _, pc := range m.now.order {
		inst, bounds := &m.program.Inst[pc], m.now.bounds[int(pc)*m.slots:][:m.slots]
		switch {
		case m.longest && found != nil && bounds[0] > found[0]: // it starts after the match
		case inst.Op == resyntax.InstMatch:
			found = append(found[:0], bounds...)
			if found[1] = p.at; !m.longest {
				return found
			}
		case p.width > 0 && accepts(inst, p.next):
			m.add(&m.next, inst.Out, after, bounds)
		}
	}
	return found
}

func accepts(inst *resyntax.Inst, r rune) bool {
	switch inst.Op {
	case resyntax.InstRune, resyntax.InstRune1, resyntax.InstRuneAny, resyntax.InstRuneAnyNotNL:
		return inst.MatchRune(r)
	}
	return false
}

// all is the function of Pattern.All.
func (m *machine) all(s string) (matches [][]int) {
	for from := 0; from <= len(s) && len(matches) <= MaxMatches; {
		found := m.find(s, from)
		if found == nil {
			break
		}
		if matches, from = append(matches, found), found[1]; found[0] == from {
			_, width := utf8.DecodeRuneInString(s[from:])
			from += max(width, 1)
		}
	}
	return matches
}
