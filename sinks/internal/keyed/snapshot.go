package keyed

import (
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// A table keeps the bounds of Debezium's snapshots among its truncates, where they have no effect by themselves. Once it
// has both bounds of a snapshot, in either order, the first one becomes a truncate.

// BeginsOf returns the name under which Truncates has the first records of a topic's snapshots. No topic has such a name.
func BeginsOf(topic string) string { return topic + "\x00begin" }

// EndsOf is BeginsOf for their last records.
func EndsOf(topic string) string { return topic + "\x00end" }

// Bound is the first or the last record of a snapshot.
type Bound struct {
	Topic   string
	Name    string  // BeginsOf or EndsOf the topic
	Version Version // that of a first record is earlier by tablecopy.SnapshotMargin
}

// BoundOf returns the bound that a value of tablecopy.BoundColumn marks in the record with a version.
func BoundOf(mark column.Value, topic string, v Version) (_ Bound, ok bool) {
	if mark.Null() {
		return Bound{}, false
	}
	if string(mark.Bytes()) == tablecopy.SnapshotEnds {
		return Bound{topic, EndsOf(topic), v}, true
	}
	binary.BigEndian.PutUint64(v[:], uint64(v.Timestamp()-tablecopy.SnapshotMargin.Milliseconds())^1<<63)
	return Bound{topic, BeginsOf(topic), v}, true
}

// Completed returns the first records of a topic's snapshots that have ended, according to the stored bounds and those
// of a load. Each removes the rows of earlier records, as a truncate does.
func (ts Truncates) Completed(topic string, loaded []Bound) Truncations {
	begins := ts.Of(BeginsOf(topic))
	ends := ts.Of(EndsOf(topic))
	for _, b := range loaded {
		switch b.Name {
		case BeginsOf(topic):
			begins = append(begins, b.Version)
		case EndsOf(topic):
			ends = append(ends, b.Version)
		}
	}
	return slices.DeleteFunc(begins, func(begin Version) bool { return !ends.Removes(&begin) })
}
