package datum

// arenaValues is the number of values that an Arena keeps for reuse.
const arenaValues = 2048

// Arena reuses the memory of items from one record to the next. The zero value is empty. A nil Arena allocates
// all items separately, so that they stay valid.
type Arena struct {
	values []Value
	stack  []Value // for the parser
	member Value   // for EachMember
}

// Values returns an empty slice with room for n null values, which are valid until Reset.
func (a *Arena) Values(n int) []Value {
	if a == nil || len(a.values)+n > arenaValues {
		return make([]Value, 0, n)
	}
	if a.values == nil {
		a.values = make([]Value, 0, arenaValues)
	}
	used := len(a.values)
	a.values = a.values[:used+n]
	return a.values[used : used : used+n]
}

// Reset takes back all values.
func (a *Arena) Reset() {
	clear(a.values)
	a.member = Value{}
	if a.values = a.values[:0]; cap(a.stack) > arenaValues {
		a.stack = nil
	}
}
