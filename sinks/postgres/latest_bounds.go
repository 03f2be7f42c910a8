package postgres

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// snapshotBounds are the rows of a load that begin or end one of Debezium's snapshots.
type snapshotBounds struct {
	rows   []int
	bounds []keyed.Bound // for each of rows
}

// noteBound adds the placer's row, which is row i, if it is such a bound.
func (x *identifier) noteBound(i int) {
	if x.placer == nil || x.table.latest.IgnoreDeletes {
		return
	}
	mark, marked := x.placer.envelopeValue(x.placer.at.envelope.bound)
	if !marked {
		return
	}
	if b, ok := keyed.BoundOf(mark, x.load.topic(i), x.load.changes[i].Version); ok {
		x.snapshots.rows = append(x.snapshots.rows, i)
		x.snapshots.bounds = append(x.snapshots.bounds, b)
	}
}

// endSnapshots removes the rows that precede a complete snapshot, and stores the load's bounds. Like endCopies, it
// follows the other records.
func (u *upserter) endSnapshots(ctx context.Context, carried bool) error {
	loaded := u.keys.snapshots
	for n, b := range loaded.bounds {
		for _, begin := range u.truncated.Completed(b.Topic, loaded.bounds) {
			ends := b.Name == keyed.EndsOf(b.Topic) && b.Version.After(&begin)
			if !ends && begin != b.Version {
				continue
			}
			if err := u.endSnapshot(ctx, loaded.rows[n], begin, carried); err != nil {
				return err
			}
		}
	}
	for _, b := range loaded.bounds {
		if err := u.rememberEvent(ctx, b.Name, b.Version); err != nil {
			return err
		}
	}
	return nil
}

// endSnapshot removes the rows before a snapshot of which row i is a bound. Row i waits instead if the records between
// the snapshot's start and itself are still in a backlog.
func (u *upserter) endSnapshot(ctx context.Context, i int, begin keyed.Version, carried bool) error {
	if v := u.load.changes[i].Version; v.SharesLog(&begin) {
		early, err := u.overtakesCopy(ctx, i, begin.Offset())
		if err != nil {
			return err
		}
		if early {
			return u.wait(ctx, i, fault{cause: "the end of a snapshot needs the snapshot's earlier records"})
		}
	}
	return u.applyTruncate(ctx, i, begin, carried)
}

// rememberEvent stores an event among the table's truncates, under a name that is not that of a topic.
func (u *upserter) rememberEvent(ctx context.Context, name string, v keyed.Version) error {
	entry := fmt.Sprintf("VALUES (%s, '%x', decode('%x', 'hex'))", literal(u.table.name.table), keyed.TruncateKey(name, v), v[:])
	if err := u.exec(ctx, mergeSQL{table: u.table}.remember(entry)); err != nil {
		return err
	}
	u.truncated.Add(name, v)
	return nil
}
