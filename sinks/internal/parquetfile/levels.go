package parquetfile

import "bytes"

// levels are the definition and repetition levels of one place in the schema. An entry is what a
// leaf below that place writes: a value, or a null or an empty list on the way to it.
//
// The fields below the place have a slot for each entry whose definition level is most.
type levels struct {
	size int     // number of entries
	defs []uint8 // nil if all are most
	reps []uint8 // nil outside of lists
	most uint8   // the definition level of what is there
	deep uint8   // how many lists there are around the place
}

// optional steps into a field whose values may be null. valid has a byte for each slot, or is nil
// if no value is null.
func (l levels) optional(valid []uint8, memory *stack[uint8]) levels {
	out := l
	out.most++
	switch {
	case valid == nil && l.defs == nil:
		return out
	case l.defs == nil && l.most == 0:
		out.defs = valid
		return out
	}
	out.defs = memory.take(l.size)
	slot := 0
	for i := range out.defs {
		d := l.def(i)
		switch {
		case d < l.most:
		case valid == nil:
			d++
		default:
			d += valid[slot]
			slot++
		}
		out.defs[i] = d
	}
	return out
}

// def returns the definition level of entry i.
func (l levels) def(i int) uint8 {
	if l.defs == nil {
		return l.most
	}
	return l.defs[i]
}

// repeated steps into the elements of lists, or the entries of maps, given the length of each list that
// is not null. A list without elements stays one entry with the level it has: below most it says what
// is null, at most that the list is empty.
func (l levels) repeated(lengths []int32, memory *stack[uint8]) levels {
	elements := 0
	for _, n := range lengths {
		elements += int(n)
	}
	out := levels{most: l.most + 1, deep: l.deep + 1}
	defs, reps := memory.take(l.size+elements), memory.take(l.size+elements)
	at, slot := 0, 0
	for i := range l.size {
		d, n := l.def(i), 0
		if d == l.most {
			n = int(lengths[slot])
			slot++
		}
		if n > 0 {
			d = out.most
		}
		defs[at], reps[at] = d, 0
		if l.reps != nil {
			reps[at] = l.reps[i]
		}
		at++
		for range n - 1 {
			defs[at], reps[at] = out.most, out.deep
			at++
		}
	}
	out.size, out.reps = at, reps[:at]
	if at > elements { // there are lists without elements
		out.defs = defs[:at]
	}
	return out
}

// values counts the entries from one place up to another that have a value.
func (l levels) values(from, to int) int {
	if l.defs == nil {
		return to - from
	}
	return bytes.Count(l.defs[from:to], []byte{l.most})
}

// row returns the first entry at or behind i that begins a row, or the number of entries.
func (l levels) row(i int) int {
	for i < l.size && l.deep > 0 && l.reps[i] > 0 {
		i++
	}
	return min(i, l.size)
}

// append appends the levels of the entries of a page.
func (l levels) append(dst []byte, from, to int) []byte {
	if l.deep > 0 {
		dst = appendLevels(dst, l.reps[from:to], l.deep)
	}
	switch {
	case l.most == 0:
	case l.defs == nil:
		dst = appendSameLevels(dst, to-from, l.most)
	default:
		dst = appendLevels(dst, l.defs[from:to], l.most)
	}
	return dst
}
