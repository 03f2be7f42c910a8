package tablecopy

import "time"

// BoundColumn is added to the changes of a replica that follows Debezium's snapshots. It is SnapshotBegins in the first
// record of a table's snapshot, SnapshotEnds in the last one, and otherwise null. It is not stored.
const BoundColumn = "_twg_snapshot"

// The values of BoundColumn.
const (
	SnapshotBegins = "b"
	SnapshotEnds   = "e"
)

// SnapshotMargin is how much older than a snapshot's first record the record of another partition must be for the
// snapshot to remove its row. Only timestamps order the partitions, and their clocks may differ.
const SnapshotMargin = time.Minute
