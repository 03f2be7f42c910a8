package lane

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// TestRepeatedRejectsBlockATopic: when a topic is blocked, load by load.
func TestRepeatedRejectsBlockATopic(t *testing.T) {
	load := func(records, refused int, why string) *tally {
		n := &tally{records: records}
		for range 2 { // a commit that is tried again reports them again
			for i := range refused {
				n.refuse(&sinks.Reject{Partition: record.Partition{Number: int32(i % 2)}, Offset: int64(i), Reason: sinks.ReasonSink, Detail: why})
			}
		}
		return n
	}
	f := func(what string, want int, loads ...*tally) {
		t.Helper()
		var r refusal
		for i, n := range loads {
			if r.blocks(n) {
				if i != want {
					t.Errorf("%s: load %d blocks the topic, want %d", what, i, want)
				}
				return
			}
			r.note(n)
		}
		if want >= 0 {
			t.Errorf("%s: no load blocks the topic", what)
		}
	}
	f("the first 100", 0, load(100, 100, "a"))
	f("99", -1, load(99, 99, "a"))
	f("99 and another one", 1, load(99, 99, "a"), load(1, 1, "a"))
	f("for two reasons", -1, load(99, 99, "a"), load(99, 99, "b"))
	f("half of them", -1, load(200, 100, "a"))
	f("one was taken before", 2, load(1, 0, ""), load(999, 999, "a"), load(1, 1, "a"))
	f("one was taken between", -1, load(99, 99, "a"), load(2, 1, "a"), load(99, 99, "a"))
}

func TestFilteredRecordsDecideWhetherATopicIsBlocked(t *testing.T) {
	blocks := func(reason string, loads, refused, passed int) bool {
		var r refusal
		for range loads {
			n := &tally{records: refused, passed: passed}
			for i := range refused {
				n.refuse(&sinks.Reject{Offset: int64(i), Reason: reason})
			}
			if r.blocks(n) {
				return true
			}
			r.note(n)
		}
		return false
	}
	if blocks(sinks.ReasonDecode, 20, 100, 1) {
		t.Error("undecodable records block a topic whose other records are filtered out")
	}
	if !blocks(sinks.ReasonSink, 2, 50, 1000) {
		t.Error("a sink that refuses every row is not blocked, because other records are filtered out")
	}
}
