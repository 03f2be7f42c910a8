package sql

import (
	"fmt"
	"sync/atomic"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// MaxWork is the usual Options.Work. A unit is about the time that it takes to scan one byte of text. The
// costs in this package are part of the meaning of a plan, because they decide which records are rejected.
const MaxWork = 2_000_000_000

// Costs beyond one unit for each byte of a function's arguments.
const (
	patternCost = 16 // for each byte that a regular expression is matched against
	elementCost = 8  // for each element of a list or a map that is searched
	// The text in a searched list costs one unit for this many bytes, because it is only compared.
	comparedBytes = 16
)

// pollWork is how much work may pass between two checks of the context.
const pollWork = 1 << 20

// afford counts the work that a row is about to cause, and reports whether its value should be computed.
// A record that exceeds its budget is rejected, also inside try_cast.
func (f *frame) afford(row int32, work int64) bool {
	if f.unpolled += work + pollWork/256; f.unpolled >= pollWork {
		f.poll(row, row)
	}
	if f.Work == 0 || f.err != nil {
		return f.err == nil
	}
	record := f.origin[row]
	if f.worked[record] += work; f.worked[record] > f.Work && !f.failed[record] {
		f.reject(row, fmt.Errorf("the record needs more than %d units of work; "+
			"an expression probably scans a long text or list once for each element", f.Work))
	}
	return !f.failed[record]
}

// poll checks the context, and publishes which rows are being computed.
func (f *frame) poll(first, last int32) {
	if f.unpolled = 0; f.err == nil {
		f.err = f.ctx.Err()
	}
	if f.progress != nil {
		f.progress.set(f.origin[first], f.origin[last])
	}
}

// progress is a range of records. It is safe for concurrent use.
type progress struct{ packed atomic.Uint64 }

func (p *progress) set(first, last int32) { p.packed.Store(uint64(first)<<32 | uint64(uint32(last))) }

// Position returns the first and the last of the records that Run was recently working on, as places in
// Rows.Records. They differ while a Function is called for several records. It may be called during Run.
func (p *Program) Position() (first, last int) {
	packed := p.progress.packed.Load()
	return int(packed >> 32), int(uint32(packed))
}

// textsOf returns the cells of a vector if they are text, and otherwise nil.
func textsOf[T cell](v *vector) []string {
	if _, ok := any(*new(T)).(string); ok {
		return v.texts
	}
	return nil
}

// length returns the length of a row's text, or 0 if texts is nil.
func length(texts []string, row int32) int64 {
	if texts == nil {
		return 0
	}
	return int64(len(texts[row]))
}

// costOf returns the work of a function, given the lengths of its text arguments.
type costOf func(a, b int64) int64

func scanning(a, b int64) int64  { return a + b }
func comparing(a, b int64) int64 { return min(a, b) }
func matching(a, b int64) int64  { return patternCost*a + b }

// searchCost is the work of visiting all elements of row i's list, or all keys of its map.
func searchCost(v *vector, i int32) int64 {
	bounds, elements := v.column.Offsets()[v.rows[i]:], v.column.Child(0)
	work := elementCost * int64(bounds[1]-bounds[0])
	if k := elements.Type().Kind; work > 0 && (k == column.Text || k == column.Bytes) {
		work += int64(elements.Offsets()[bounds[1]]-elements.Offsets()[bounds[0]]) / comparedBytes
	}
	return work
}
