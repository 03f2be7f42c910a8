package keyed

import (
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestMergesAreCountedInTheOrderOfVersions(t *testing.T) {
	// An event is a topic, a key or "-", and an operation. "!" means that it is stored.
	for history, want := range map[string]int64{
		"a1c a1u a1d":   0,
		"a1c a2c a3c":   2,
		"a1c! a2d":      1,
		"a1c! a1d a2c":  0,
		"a1c a1d! a2c!": 0,
		"a1c a2c!":      1,
		"a1c! a2d!":     0,
		"a1c! b1c":      1,
		"a-r a-r a-u":   1,
		"a-c a-d a-c":   0,
		"a-c a1u":       0,
	} {
		m := Merges{compareKeys: true}
		var events []Event
		for i, e := range slices.Backward(strings.Fields(history)) {
			v := VersionOf(record.Partition{Topic: e[:1]}).With(&record.Record{Offset: int64(i), Timestamp: int64(i), Key: []byte(strings.Trim(e[1:2], "-"))})
			if e[1] == '-' {
				m.NoteKeyless(&v, e[2], false)
			}
			events = append(events, Event{Version: v, Topic: e[:1], Deletes: e[2] == 'd', Stored: len(e) > 3})
		}
		if got := m.Count(slices.Repeat(events, 2)); got != want {
			t.Errorf("%s: %d merges, want %d", history, got, want)
		}
	}
}
