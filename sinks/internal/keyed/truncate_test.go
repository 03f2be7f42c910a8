package keyed

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestTruncateRemovesEarlierRecordsOfItsTopic(t *testing.T) {
	at := func(partition int32, offset, time int64) Version {
		var p record.Partition
		p.Topic, p.Number = "a", partition
		return VersionOf(p).With(&record.Record{Offset: offset, Timestamp: time})
	}
	ts := Truncates{KeyHash{15: 1}: at(0, 99, 99)} // the delete of a key
	if !ts.Add("a", at(0, 5, 50)) || ts.Add("a", at(0, 5, 50)) || ts.Add("a", at(0, 4, 60)) || !ts.Add("a", at(1, 7, 20)) {
		t.Error("only a later truncate of a partition is new")
	}
	for _, c := range []struct {
		topic string
		v     Version
		want  bool
	}{
		{"a", at(0, 4, 70), true},
		{"a", at(0, 6, 30), false},
		{"a", at(1, 6, 70), true},
		{"a", at(2, 9, 49), true},
		{"a", at(2, 0, 50), false},
		{"b", at(0, 0, 0), false},
	} {
		if got := ts.Of(c.topic).Removes(&c.v); got != c.want {
			t.Errorf("record %x of topic %s: removed is %v", c.v, c.topic, got)
		}
	}
}
