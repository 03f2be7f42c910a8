package upsert

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// oldKeyHeader is on the create event that follows a delete if the source has updated a primary key.
const oldKeyHeader = "__debezium.oldkey"

// move is such a create event that leaves values unchanged, which only its old key has.
type move struct {
	at     keyed.Version
	from   key
	fields []string
}

type moves []move

// inheritance has the values that create events take from their old keys, by version and field.
type inheritance map[keyed.Version]map[string]value

// noteMove notes row i if it is a move.
func (a *adder) noteMove(i int, version *keyed.Version, unchanged lineage) {
	for _, h := range a.batch.Records[i].Headers {
		if h.Key != oldKeyHeader {
			continue
		}
		if from, ok := a.key.hashHeader(h.Value); ok {
			a.moves = append(a.moves, move{*version, from, slices.Sorted(maps.Keys(unchanged))})
			a.all = append(a.all, change{key: from, file: revisit}) // so that it is looked up
		}
	}
}

// hashHeader returns the key in a header, which is a JSON object with or without Connect's envelope.
func (k Key) hashHeader(header []byte) (_ key, ok bool) {
	var h hasher
	if k.isBytes() {
		h.addBytes(header)
		return h.sum(), true
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(header, &members) != nil {
		return key{}, false
	}
	if payload := members["payload"]; len(members) == 2 && members["schema"] != nil && payload != nil {
		if clear(members); json.Unmarshal(payload, &members) != nil {
			return key{}, false
		}
	}
	for _, column := range k.Columns {
		value := members[column]
		for name, other := range members { // a transformation may have replaced the record's key by its only field
			if value == nil && (strings.EqualFold(name, column) || len(members) == 1 && len(k.Columns) == 1 && !k.FromValue) {
				value = other
			}
		}
		var text string
		switch {
		case value == nil || bytes.Equal(value, []byte("null")):
			return key{}, false
		case json.Unmarshal(value, &text) == nil:
			h.addBytes([]byte(text))
		default:
			h.addBytes(trimFraction(value))
		}
	}
	return h.sum(), true
}

// oldKeys returns a map with an empty history for each old key.
func (ms moves) oldKeys() map[key]history {
	old := map[key]history{}
	for _, m := range ms {
		old[m.from] = history{}
	}
	return old
}

// inherit adds the values that each move finds under its old key. Earlier moves come first, since a key may change again.
func (ms moves) inherit(old map[key]history, to inheritance) {
	slices.SortStableFunc(ms, func(a, b move) int {
		switch {
		case a.at.After(&b.at):
			return 1
		case b.at.After(&a.at):
			return -1
		}
		return 0
	})
	for _, m := range ms {
		h := old[m.from].before(&m.at)
		h.applyDeletes()
		to[m.at] = map[string]value{}
		for _, field := range m.fields {
			if v, _ := h.valueOf(field); v.origin.known() {
				v.origin.via = m.at
				to[m.at][field] = v
			}
		}
	}
}

// before returns the history up to its last row before a version. That leaves out the delete of a move.
func (h history) before(v *keyed.Version) history {
	var last *keyed.Version
	if h.row != nil && v.After(&h.row.version) {
		last = &h.row.version
	} else {
		h.row = nil
	}
	for i := range h.changes {
		if c := &h.changes[i]; c.file >= 0 && v.After(&c.version) && (last == nil || c.version.After(last)) {
			last = &c.version
		}
	}
	h.changes = slices.DeleteFunc(slices.Clone(h.changes), func(c change) bool { return last == nil || c.version.After(last) })
	h.entries = slices.DeleteFunc(slices.Clone(h.entries), func(e stored) bool { return last == nil || e.version.After(last) })
	return h
}
