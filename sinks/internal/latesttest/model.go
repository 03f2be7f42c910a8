package latesttest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// null is how a row shows a null value.
const null = "<nil>"

var (
	// large has the fields that an update may leave unchanged.
	large = []string{"Body", "doc", "loose"}
	// compared has the fields of a row after its id.
	compared = slices.Concat([]string{"n", "region"}, large)
)

type operation int

const (
	update   operation = iota
	rejected           // an update that the sink must reject
	filtered           // an update that a query has filtered out
	remove
	truncate
)

// event is a change of the source table.
type event struct {
	partition    int32
	offset, time int64
	op           operation
	id           int64             // 0 for a truncate
	other        int64             // in the two events of a changed key, the id of the other one
	values       map[string]string // a field that is neither here nor unchanged is null
	unchanged    []string
}

const partitions = 3

// history has events in the order in which the source made them.
type history struct {
	events []event
	next   [partitions]int64
}

// add gives an event the next offset of its partition.
func (h *history) add(e event) {
	e.offset = h.next[e.partition]
	h.next[e.partition]++
	h.events = append(h.events, e)
}

// where returns the events that meet a condition.
func (h *history) where(keep func(event) bool) []event {
	return slices.DeleteFunc(slices.Clone(h.events), func(e event) bool { return !keep(e) })
}

// hasSinceTruncate reports whether a partition has an event of a key after the last truncate.
func (h *history) hasSinceTruncate(partition int32, id int64) bool {
	for _, e := range slices.Backward(h.events) {
		if e.op == truncate || e.partition == partition && e.id == id {
			return e.op != truncate
		}
	}
	return false
}

// apply is the model. It returns the sorted rows that events leave if they are applied one by one.
func apply(events []event) []string {
	source, replica := map[int64]map[string]string{}, map[int64]string{}
	var moved map[string]string
	for _, e := range events {
		before := source[e.id]
		switch e.op {
		case truncate:
			clear(source)
			clear(replica)
			continue
		case remove:
			if before != nil { // otherwise it may be the tombstone after a delete
				moved = before
			}
			delete(source, e.id)
			delete(replica, e.id)
			continue
		}
		if e.other != 0 {
			before = moved
		}
		after := maps.Clone(e.values)
		for _, name := range e.unchanged {
			after[name] = before[name]
		}
		source[e.id] = after
		switch e.op {
		case update:
			replica[e.id] = formatRow(fmt.Sprint(e.id), after)
		case filtered:
			delete(replica, e.id)
		}
	}
	return slices.Sorted(maps.Values(replica))
}

func formatRow(id string, values map[string]string) string {
	row := id
	for _, name := range compared {
		row += "|" + cmp.Or(values[name], null)
	}
	return row
}
