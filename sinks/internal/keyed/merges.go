package keyed

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Merges counts the rows that a load loses to records of other source rows. The zero value compares only topics.
type Merges struct {
	// compareKeys is false while the table's key has all that the records' keys have. Their bytes then differ only
	// in spelling, such as a schema id.
	compareKeys bool
	arrivals    map[chain]record.SpanSet
}

// chain is the part of a version that identifies its partition and generation.
type chain [versionOffset - VersionLog]byte

func (v *Version) chain() chain { return chain(v[VersionLog:]) }

func (v *Version) span() record.Span { return record.Span{From: v.Offset(), To: v.Offset() + 1} }

// NoteKey examines a record that has a key. columns are those of the table's key, and key is the index of
// column.Key in values, or NoField.
func (m *Merges) NoteKey(columns []string, fromValue bool, values *column.Batch, key, row int) {
	switch {
	case m.compareKeys, !fromValue && (key == NoField || columns[0] == RecordKey):
		return
	case key == NoField:
		m.compareKeys = true
		return
	}
	decoded := values.Column(key).Value(row)
	for n, f := range values.Shape().Fields[key].Type.Fields {
		if decoded.Null() || decoded.At(n).Null() {
			continue
		}
		name := f.Name
		if name == WholeKey && len(columns) == 1 && isOnlyMember(decoded, n) {
			name = columns[0]
		}
		inKey := slices.ContainsFunc(columns, func(c string) bool { return strings.EqualFold(c, name) })
		if !inKey || decoded.At(n).Shortened() || fromValue && contradicts(values, row, name, decoded.At(n)) {
			m.compareKeys = true
		}
	}
}

func isOnlyMember(key column.Value, member int) bool {
	for n := range key.Len() {
		if n != member && !key.At(n).Null() {
			return false
		}
	}
	return true
}

// contradicts reports whether a field of a row differs from its namesake in the record's key.
func contradicts(values *column.Batch, row int, name string, member column.Value) bool {
	at := FieldFor(values.Shape().Fields, name)
	if at == NoField || values.Row(row).Null() {
		return at == NoField
	}
	var a, b [64]byte
	return !bytes.Equal(values.Column(at).Value(row).AppendJSON(a[:0]), member.AppendJSON(b[:0]))
}

// NoteKeyless examines a change event without a key, from a source with sinks.Deps.ExactCreates. A create, or an
// update that has moved its row to another key, must find no row in the table.
func (m *Merges) NoteKeyless(v *Version, operation byte, moved bool) {
	if operation != 'c' && operation != 'r' && !moved {
		return
	}
	if m.arrivals == nil {
		m.arrivals = map[chain]record.SpanSet{}
	}
	set := m.arrivals[v.chain()]
	set.Add(v.span())
	m.arrivals[v.chain()] = set
}

// WithinTopic reports whether Count can find anything among the records of a single topic.
func (m *Merges) WithinTopic() bool { return m.compareKeys || len(m.arrivals) > 0 }

// Event is a record that writes or deletes the row of a key.
type Event struct {
	Version Version
	Topic   string // empty if it is unknown
	Deletes bool
	Stored  bool // an earlier load had it
}

// Count returns how many rows of one key are replaced or deleted by a record of another source row. It modifies
// events, in which those of the load must precede the stored ones.
func (m *Merges) Count(events []Event) (n int64) {
	slices.SortStableFunc(events, func(a, b Event) int {
		switch {
		case a.Version.After(&b.Version):
			return 1
		case b.Version.After(&a.Version):
			return -1
		}
		return 0
	})
	events = slices.CompactFunc(events, func(a, b Event) bool { return a.Version == b.Version })
	for i := 1; i < len(events); i++ {
		row, next := &events[i-1], &events[i]
		if !row.Deletes && (!row.Stored || !next.Stored) && m.unrelated(row, next) {
			n++
		}
	}
	return n
}

var emptyKey = sha256.Sum256(nil)

func (m *Merges) unrelated(row, next *Event) bool {
	a, b := row.Version[VersionKey:], next.Version[VersionKey:]
	switch {
	case row.Topic != "" && next.Topic != "" && row.Topic != next.Topic:
		return true
	case bytes.HasPrefix(emptyKey[:], b):
		return !next.Deletes && row.Version.chain() == next.Version.chain() && m.arrivals[next.Version.chain()].Overlaps(next.Version.span())
	}
	return m.compareKeys && !bytes.HasPrefix(emptyKey[:], a) && !bytes.Equal(a, b)
}

// ShortenedDetail is the cause of a reject whose key has lost digits.
const ShortenedDetail = "the key has a time with digits beyond microseconds, which the decoder cuts"

// ShortenedAdvice says what to change if the values of a key column have lost digits.
func ShortenedAdvice(name string) string {
	return "key column " + name + " has times with digits beyond microseconds, and cutting them could merge rows; if that is intended, set allow_merges: true; " +
		"otherwise set decode.value.nanoseconds: extra, and run `twgd columns retype -c FILE --column " + name + " --type text`"
}

// RefusesShortened reports whether a key that has lost digits blocks its topic. The record's own key loses them
// only on request, and Merges compares its bytes.
func (o *Options) RefusesShortened() bool { return o.FromValue && !o.AllowMerges }
