package parquetfile

import "slices"

// stack lends buffers to a walk over nested fields. Each field releases what it has taken, so the
// memory depends on the depth of the schema and not on its width.
type stack[T uint8 | int32] struct {
	buffers [][]T
	taken   int // the first buffers are in use
}

// take returns a buffer of n elements with arbitrary content.
func (s *stack[T]) take(n int) []T {
	if s.taken == len(s.buffers) {
		s.buffers = append(s.buffers, nil)
	}
	buffer := slices.Grow(s.buffers[s.taken][:0], n)[:n]
	s.buffers[s.taken] = buffer
	s.taken++
	return buffer
}

// mark returns the state that release restores.
func (s *stack[T]) mark() int { return s.taken }

// release takes back the buffers that were taken after a mark.
func (s *stack[T]) release(mark int) { s.taken = mark }
