package compare

import "github.com/stream-arrow/twgd/internal/datum"

// scratch is the memory that the decoders reuse from one record to the next. A nil scratch allocates everything separately.
type scratch struct {
	values datum.Arena
	slab   []field
}

const (
	slabFields  = 512
	spareFields = 3 // for those that are added to a value's own, such as its key
)

func (m *scratch) arena() *datum.Arena {
	if m == nil {
		return nil
	}
	return &m.values
}

// fields returns n empty fields.
func (m *scratch) fields(n int) []field {
	room := n + spareFields
	if m == nil || len(m.slab)+room > slabFields {
		return make([]field, n, room)
	}
	if m.slab == nil {
		m.slab = make([]field, 0, slabFields)
	}
	used := len(m.slab)
	m.slab = m.slab[:used+room]
	return m.slab[used : used+n : used+room]
}

// reuseMemory makes the decoder use the comparer's memory. What it decodes is valid until releaseMemory.
func (c *Comparer) reuseMemory() { c.decoder.memory = &c.memory }

func (c *Comparer) releaseMemory() {
	c.memory.values.Reset()
	clear(c.memory.slab)
	c.memory.slab, c.decoder.memory = c.memory.slab[:0], nil
}
