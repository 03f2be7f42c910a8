package column

import "slices"

// MarkShortened notes that the last value is a time that has lost its digits beyond microseconds. Copies of the
// value keep the mark.
func (c *Column) MarkShortened() { c.shortened = append(c.shortened, c.rows-1) }

// HasShortened reports whether a value in or below the column has the mark of MarkShortened.
func (c *Column) HasShortened() bool {
	return len(c.shortened) > 0 || slices.ContainsFunc(c.children, (*Column).HasShortened)
}

// Shortened reports whether the value, or one nested in it, has the mark of MarkShortened.
func (v Value) Shortened() bool { return v.c.anyShortened(v.i, v.i+1) }

func (c *Column) anyShortened(i, j int) bool {
	if len(c.shortenedIn(i, j)) > 0 {
		return true
	}
	return slices.ContainsFunc(c.children, func(child *Column) bool { return child.anyShortened(c.span(i, j)) })
}

// shortenedIn returns the marked rows from i up to j.
func (c *Column) shortenedIn(i, j int) []int {
	if len(c.shortened) == 0 {
		return c.shortened
	}
	from, _ := slices.BinarySearch(c.shortened, i)
	to, _ := slices.BinarySearch(c.shortened, j)
	return c.shortened[from:to]
}

// copyShortened gives the rows of c, starting with at, the marks of another column's rows from i up to j.
func (c *Column) copyShortened(at int, from *Column, i, j int) {
	for _, row := range from.shortenedIn(i, j) {
		c.shortened = append(c.shortened, at+row-i)
	}
}
