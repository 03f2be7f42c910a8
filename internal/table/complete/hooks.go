package complete

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Version describes one version of a table.
type Version struct {
	Exists    bool
	Stored    time.Time               // zero if it has no time
	Withdrawn bool                    // it stores Unknown
	Coverage  Compact[record.SpanSet] // empty for a file sink, whose coverage is in raw
}

// Store is implemented by a sink that stores through what time its tables are complete. The sink must be open.
type Store interface {
	// ReadCompleteness reads the current version of the table that has all these partitions.
	ReadCompleteness(ctx context.Context, partitions []record.Partition) (Version, error)
	// StoreCompleteness stores the time of a cut without adding rows. It does nothing if the table does not exist. A table
	// that can be rolled back also ignores the call unless the version that it changes reaches the cut.
	StoreCompleteness(ctx context.Context, cut Cut) error
	// WithdrawCompleteness removes the time of the table that has all these partitions, if it shows one. The sink need not
	// be open, because a damaged table may keep it from opening.
	WithdrawCompleteness(ctx context.Context, partitions []record.Partition) error
}

// Carrier is implemented by a Store whose ordinary commits carry the time.
type Carrier interface {
	// CarryCompleteness is called at most once, before the sink is opened. It returns a function that gives the name by
	// which the sink tells w about a topic's table.
	CarryCompleteness(w Watcher) (tableOf func(topic string) string)
}

// Watcher follows the tables of a Carrier. Its methods are safe for concurrent use, and do no I/O.
type Watcher interface {
	// Saw takes a version that was current a moment ago. The caller must not change it afterwards.
	Saw(table string, v Version)
	// Committing is called for each attempt to commit. It returns the cut to pass to Next, which may be zero.
	Committing(table string) Cut
}

// Position says how far a source was at a time.
type Position struct {
	Time time.Time // zero if the source cannot vouch for any time yet
	// Ends has the end offset of each partition. It is nil if raw already has all records from before Time.
	Ends map[record.Partition]int64
	// Held has the topics that the position does not apply to, each with the reason.
	Held map[string]string
	// Listed means that the source has no topic with records besides those in Ends, Held and raw. A Time implies it.
	Listed bool
}

// Positions reports those of one source. One goroutine uses it.
type Positions interface {
	// Next returns the latest position that is certain. That may be one that an earlier call has noted.
	Next(context.Context) (Position, error)
	Close()
}

// Source is implemented by the options of a source that can tell what it had at a time.
type Source interface {
	// NewPositions does no I/O.
	NewPositions(Deps) Positions
}

// Deps has what a stream gives to the Positions of its source.
type Deps struct {
	Client string // the client id for the source's servers
	State  State
	// Cursor returns the last cursor that raw has of a topic with one partition, or "" if it has none.
	Cursor func(ctx context.Context, topic string) (string, error)
}

// State is the part of sources.Store that reads a source's own objects.
type State interface {
	List(ctx context.Context, prefix string) ([]string, error)
	Read(ctx context.Context, name string) ([]byte, error)
}
