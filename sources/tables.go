package sources

import (
	"context"

	"github.com/stream-arrow/twgd/internal/datum"
)

// TableSource is implemented by a Config whose records are the change events of database tables, so that
// `twgd audit --end-to-end` can compare the tables themselves with raw and with the sinks. Each table is
// one topic with one partition. No method changes the stream's position, and store is read-only.
type TableSource interface {
	// CapturedTables describes the tables that the stream captures.
	CapturedTables(ctx context.Context, store Store) ([]Table, error)

	// ReadTables reads tables as of one position, which is after all records that raw has when it is called.
	// Its memory does not grow with the number of rows.
	ReadTables(ctx context.Context, store Store, reads []TableRead) (TablePosition, error)

	// StaleTables describes the tables whose rows may have changed without change events.
	StaleTables(ctx context.Context, store Store) ([]string, error)
}

// TableValue is a value of a source table. It is the same type as sinks.Value.
type TableValue = datum.Value

// Table describes the captured columns of a table.
type Table struct {
	Topic   string
	Columns []TableColumn
	// Unique has the columns of each unique index that covers all rows.
	Unique [][]string

	// Uncopied means that the stream started without the rows that the table had then.
	Uncopied bool
	// KeepsExpired means that replicas keep the rows of partitions that the table no longer has.
	KeepsExpired bool
	// Generated names the generated columns that Columns lacks, because the server does not publish them.
	Generated []string
}

// TableColumn is one column of a Table.
type TableColumn struct {
	Name   string     // of its field in the change events
	Kind   datum.Kind // of its values, as in sinks.ValueKind; values that the kind cannot hold are text
	Key    bool       // it is part of the records' key
	Padded bool       // trailing spaces do not tell two keys apart
	Items  datum.Kind // of the items, if Kind is a list
}

// TableRead is the request to read one table.
type TableRead struct {
	Table    Table
	WithKeys bool // Row needs its key argument

	// Row receives a value for each column, and the key that the row's records have. It retains neither.
	// The values must not come from the code that encodes the records.
	Row func(values []TableValue, key []byte) error

	// Failed says why the table could not be read completely, for example because its columns have changed.
	Failed func(error)
}

// TablePosition is the position in the source's log at which tables were read.
type TablePosition interface {
	String() string

	// Includes reports whether the tables had the change of a record. If so, they had all earlier ones.
	Includes(r *Record) bool

	// Await returns nil once raw has all changes of a topic before the position that it will ever receive. It
	// returns an error if raw is behind and does not catch up. cursor returns that of the topic's last batch
	// in raw, or "".
	Await(ctx context.Context, topic string, cursor func() (string, error)) error
}
