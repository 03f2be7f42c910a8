package lakehouse

import (
	"context"

	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Table is a sink's connection to one table, and with keep: latest to the table of its deleted keys. It is safe for
// concurrent use.
type Table interface {
	tablesink.Table
	// LastSeen describes the latest version that was read, without a request. It returns nil if there is none.
	LastSeen() *Description
	// Maintain does the maintenance that is due. Unlike the other methods, it applies Failure to its errors.
	Maintain(context.Context) error
	Close() error
}

// Description is the metadata that decides whether rows fit a table.
type Description struct {
	Columns *mapping.Table
	Written bool   // twgd has committed to the table
	Key     string // the stored upsert.Key, if any
}

// Failure is Table.Failure for an error that may be nil.
func Failure(t Table, doing string, err error) error {
	if err == nil {
		return nil
	}
	return t.Failure(doing, err)
}
