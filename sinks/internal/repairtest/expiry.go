package repairtest

import (
	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// expire counts and then deletes the rows below some floors, and expects a number of them.
func (x *Table) expire(floors map[record.Partition]int64, want int64) {
	x.t.Helper()
	for _, dryRun := range []bool{true, false} {
		got, err := ability.Of(x.open()).RowExpirer.ExpireRows(x.t.Context(), floors, dryRun)
		if got.Rows != want || err != nil {
			x.t.Fatalf("below %v, with dryRun %t: %d rows, %v; want %d", floors, dryRun, got.Rows, err, want)
		}
	}
}

func expiry(x *Table) {
	x.Load(9)
	x.expire(map[record.Partition]int64{orders: 4}, 4)
	x.expire(map[record.Partition]int64{orders: 4}, 0)
	x.Has(4)
	x.Raw.From = 4
	x.Inspect() // no other program has deleted rows
	x.expire(map[record.Partition]int64{orders: 100}, 5)
	x.Load(11)
	x.Has(9)
}

// recreated has the same positions as orders.
var recreated = record.Partition{Cluster: orders.Cluster, Topic: orders.Topic, TopicID: [16]byte{1}}

func expiryOfARecreatedTopic(x *Table) {
	x.Load(6)
	x.Goal.Partitions = []record.Partition{recreated}
	x.Load(3)
	x.expire(map[record.Partition]int64{orders: 6}, 3)
	x.expire(map[record.Partition]int64{orders: 6, recreated: 1}, 2)
	x.expire(map[record.Partition]int64{orders: 6, recreated: 3}, 4)
}

func expiryBesideAnotherSink(x *Table) {
	x.Load(6)
	x.Name = "other"
	x.Goal.Partitions = []record.Partition{recreated}
	x.Load(3)
	x.Name = "lake"
	x.expire(map[record.Partition]int64{orders: 5, recreated: 3}, 2)
}

// overdueRowsAreNoLoss replaces a table whose keeper has not deleted the rows below the floor yet.
func overdueRowsAreNoLoss(x *Table) {
	x.Load(6)
	x.Raw.From = 3
	x.Goal.Whole = true
	x.Goal.Expired = func(record.Partition) int64 { return 3 }
	x.Retype(column.Text)
	x.Rebuild(3, "long to string")
}
