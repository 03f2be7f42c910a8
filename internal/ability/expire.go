package ability

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// RowRetainer is implemented by the options of table sinks that have the option retain. Their sinks are RowExpirers.
type RowRetainer interface {
	// RetainsRows returns the configured period, or 0 if rows are kept forever.
	RetainsRows() time.Duration
}

// RowRetention returns the result of RowRetainer.RetainsRows, or 0.
func RowRetention(c sinks.Config) time.Duration {
	if r := OfOptions(c).RowRetainer; r != nil {
		return r.RetainsRows()
	}
	return 0
}

// RowExpirer is implemented by a table sink that can delete its oldest rows. It is not used with keep: latest.
type RowExpirer interface {
	// ExpireRows deletes the sink's own rows below the given offsets. The partitions must all have the same table, which
	// need not exist. A row is the sink's own if the sink covers its offset and no other program has made up its id.
	// A row stays if it may also belong to another writer, or to a partition with the same topic name and number in which
	// its offset is not below the floor. The coverage does not change.
	//
	// With dryRun, it only counts the rows. After an error, the result counts the rows that were deleted.
	ExpireRows(ctx context.Context, floors map[sinks.Partition]int64, dryRun bool) (Expired, error)
}

// Expired is the result of ExpireRows.
type Expired struct {
	Rows int64
	// Notes says what deletions mean for the table's owner and readers. Only a dry run sets it.
	Notes []string
}

// RowExpirerOf returns nil for a sink whose rows cannot expire, which includes every replica.
func RowExpirerOf(s sinks.Sink) RowExpirer {
	if sinks.KeepsLatest(s) {
		return nil
	}
	return Of(s).RowExpirer
}
