package postgres

import (
	"bytes"
	"strings"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// Debezium turns an update of the primary key into a delete and a create, with these headers.
const (
	newKeyHeader = "__debezium.newkey"
	oldKeyHeader = "__debezium.oldkey"
)

// header returns the value of a header of row i, or nil.
func (l *load) header(i int, name string) []byte {
	all := unversioned(l.layout[colHeaders], l.metadata(i, colHeaders))
	if !bytes.Contains(all, []byte(name)) {
		return nil
	}
	for _, h := range decodeHeaders(all) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// hashHeader returns the key in a header, which Kafka Connect's SimpleHeaderConverter and JsonConverter
// write as a JSON object. It returns false if that does not fit the table's key.
func (t *table) hashHeader(header []byte) (_ keyed.KeyHash, ok bool) {
	var cells, scratch []byte
	if t.keyedByBytes() {
		return hashKey(&scratch, t.key, appendString(nil, header)), true
	}
	members := objectMembers(header)
	if len(members) == 2 && members["schema"] != nil && members["payload"] != nil {
		members = objectMembers(members["payload"])
	}
	var c converter
	for i := range t.key {
		value := members[t.key[i].name]
		for name, other := range members {
			// A transformation may have replaced the record's key by its only field.
			if value == nil && (strings.EqualFold(name, t.key[i].name) || len(members) == 1 && len(t.key) == 1 && !t.latest.FromValue) {
				value = other
			}
		}
		if value == nil || value[0] == 'n' {
			return keyed.KeyHash{}, false
		}
		var m mismatch
		if cells, m = c.fromJSON(cells, &t.key[i].typ, value); m != exact {
			return keyed.KeyHash{}, false
		}
	}
	return hashKey(&scratch, t.key, cells), true
}

// objectMembers returns the members of a JSON object, or nil for anything else.
func objectMembers(text []byte) map[string][]byte {
	if text = bytes.TrimSpace(text); !isObject(text) {
		return nil
	}
	members, items := map[string][]byte{}, itemsOf(text)
	var buffer []byte
	for key, value := items.pair(); value != nil; key, value = items.pair() {
		name, _ := unquoteJSON(&buffer, key)
		members[string(name)] = value
	}
	return members
}
