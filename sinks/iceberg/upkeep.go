package iceberg

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// tableUpkeep is guarded by the table's mutex.
type tableUpkeep struct {
	examined int64 // the table's sequence number at the last search for small files

}

// cleanupContext allows for deleting unused files when the work that made them was cancelled.
func cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 2*time.Second)
}

// schedule starts what is due after a load was committed. If the table has a committer, only that node does the work.
func (v *view) schedule() {
	v.sink.packIdleTables()
	t, due := v.table, v.expiryDue() || v.purgeDue()
	t.mu.Lock()
	defer t.mu.Unlock()
	compact := v.mayCompact() && tablesink.CompactionDue(v.meta.LastSequenceNumber-t.upkeep.examined, v.countFiles("added"), v.countFiles("total"))
	work := func(ctx context.Context) error {
		if t.sink.shared.Commits.Delegate(ctx, t.committedAs) {
			return nil
		}
		return t.maintain(ctx, compact)
	}
	if (due || compact) && t.sink.shared.Upkeep.Start(t, work) && compact {
		t.upkeep.examined = v.meta.LastSequenceNumber
	}
}

// countFiles returns the added or total data and delete files in the current snapshot's summary.
func (v *view) countFiles(which string) int {
	data, _ := strconv.Atoi(v.meta.Current().Summary[which+"-data-files"]) // a missing count is 0
	deletes, _ := strconv.Atoi(v.meta.Current().Summary[which+"-delete-files"])
	return data + deletes
}

// Maintain implements lakehouse.Table.
func (t *table) Maintain(ctx context.Context) (err error) {
	for ; t != nil && t.known() != nil; t = t.deletedKeys {
		err = errors.Join(err, lakehouse.Failure(t, "maintain", t.maintain(ctx, true)))
	}
	return err
}

// MaintainLatest implements lakehouse.Table.
func (t *table) MaintainLatest(ctx context.Context) (err error) {
	for ; t != nil; t = t.deletedKeys {
		err = errors.Join(err, t.maintain(ctx, true))
	}
	return err
}

// mayCompact is false if compaction is off, or the table's summary shows too few files and no hidden rows.
func (v *view) mayCompact() bool {
	current := v.meta.Current()
	if !v.sink.config.Compact || current == nil {
		return false
	}
	files, err := strconv.Atoi(current.Summary["total-data-files"])
	return err != nil || files >= compactAt || v.deletedKeys != nil && current.Summary["total-position-deletes"] != "0"
}

// expiryDue lets a tenth more snapshots accumulate than are kept, since expiry takes two commits of its own.
func (v *view) expiryDue() bool {
	if !v.mayExpire() {
		return false
	}
	ids, err := v.outdated()
	if err != nil {
		v.warn("cannot expire Iceberg snapshots", err)
	}
	return len(ids) >= max(1, v.sink.config.Snapshots.Keep/10)
}

func (v *view) purgeDue() bool {
	for key := range v.meta.Properties {
		if strings.HasPrefix(key, purgePrefix) {
			return v.mayExpire()
		}
	}
	return false
}

// maintain expires snapshots, and with compact merges small files. It loads the table again, since other writers may
// have deleted the files of the known version.
func (t *table) maintain(ctx context.Context, compact bool) error {
	v, err := t.load(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	expires := v.expiryDue()
	if expires {
		err = t.expire(ctx, (*view).outdated)
	}
	if expires || v.purgeDue() {
		err = errors.Join(err, t.purge(ctx))
	}
	if !compact || !v.mayCompact() {
		return err
	}
	// A compaction reads only the current snapshot, and loads the table again to commit.
	failed := t.known().compact(ctx)
	if errors.Is(failed, snapshots.ErrNotLive) { // another node was faster
		return err
	}
	return errors.Join(err, failed)
}

// warn logs a problem that does not stop the sink, at a limited rate.
func (t *table) warn(message string, err error) { t.sink.shared.Upkeep.Warn(t, message, err) }
