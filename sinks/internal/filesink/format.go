package filesink

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Format encodes and reads the files of one sink. An error that concerns a file, and not the store, must be
// a *sinks.Error of kind Blocked.
type Format interface {
	// Prepare is the format's part of Sink.Open. It calls Sink.Adopt or Sink.Claim.
	Prepare(ctx context.Context) error
	// NewLayout returns the layout of files with these columns, or with bytes if shape is nil. Calls do not overlap.
	NewLayout(shape *column.Shape, metadata metacol.Layout) (Layout, error)
	// Open opens a file, which another program may have written. Its methods use ctx.
	Open(ctx context.Context, e Entry) (File, error)
	// MayHave reports whether another program's file with this name may have the format.
	MayHave(name string) bool
	// MergeRows yields the wanted rows in the order of their offsets. own is ordered by first offset. The rows of
	// others are in any order, and one that is unreadable has none. If only is not nil, it selects the rows
	// with its topic name and number.
	MergeRows(ctx context.Context, own, others []Entry, only *record.Partition, wanted record.SpanSet, yield func(sinks.StoredRow) bool) error
}

// Layout is what files with the same columns have in common. It is safe for concurrent use.
type Layout interface {
	Shape() *column.Shape // nil for rows of bytes
	// Refusals lists the rows of b that no file can hold, in ascending order.
	Refusals(b *sinks.Batch) []Refusal
	NewEncoder(out *Spool) Encoder
	// Announce is called before files of this layout become visible in these periods.
	Announce(ctx context.Context, p record.Partition, periods []Period) error
}

// Refusal is the Reason and Detail of the sinks.Reject for a row.
type Refusal struct {
	Row            int
	Reason, Detail string
}

// Spool takes the bytes of one file.
type Spool = parquetfile.Spool

// Encoder writes one file. It is used by one goroutine at a time.
type Encoder interface {
	// Add copies rows that the layout does not refuse. Err and Finish return any error.
	Add(b *sinks.Batch, from, to int)
	Rows() int64
	// Size leaves out the memory of the spool.
	Size() sinks.Size
	// Buffered returns the bytes of the rows that are in memory, and the memory that is held for them.
	Buffered() (used, held int64)
	// Flush writes these rows to the spool, and frees their memory.
	Flush()
	Err() error
	// Finish ends the file, even if it has no rows. It returns the same result when called again.
	Finish(Footer) error
	// Discard frees the memory, and leaves the spool alone.
	Discard()
}

// File is a stored file.
type File interface {
	// Footer returns nil if the format has none. It fails for another program's file, as may Form and Copy.
	Footer() (*Footer, error)
	Form() (Form, error)
	// Groups visits the rows in order. If visit fails, the file is unreadable.
	Groups(visit func(Group) error) error
	// Rows yields all rows in order, with all their columns. Each must have an offset.
	Rows(ctx context.Context, yield func(sinks.StoredRow) bool) error
	// Copy writes the file without the rows to drop, which has an element for each row. Footer was called before.
	Copy(out *Spool, drop []bool, f Footer) error
}

// Form is what all files of a folder must have in common.
type Form struct {
	Typed, Indexed bool
	Empty          bool // the file has no rows
	Unknown        bool // it is Empty and has no schema
}

// Group is a run of rows. It finds columns by name, and is valid during its visit.
type Group interface {
	Len() int
	// Offsets returns the values of __kafka_offset that are not null.
	Offsets() ([]int64, error)
	// IDs returns the value of _twg_record_id for each row, or nil and no error if no row has that column. A null
	// is zero or left out.
	IDs() ([]record.ID, error)
	// Places returns the values of __kafka_topic and __kafka_partition that are readable and not null.
	Places() (topics [][]byte, numbers []int32)
	// Match reports for each row whether it passes f, and calls matched for those that do. It returns nil and
	// ErrNoColumn if f needs a column that the rows lack.
	Match(f sinks.Filter, matched func(row int, key []byte)) ([]bool, error)
}

// ErrNoColumn is returned for a column that is missing or has an unexpected type.
var ErrNoColumn = parquetfile.ErrNoColumn

// Unreadable reports whether an error concerns a file and not the store.
func Unreadable(err error) bool { return parquetfile.Unreadable(err) }
