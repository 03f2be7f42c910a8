package sinks

import "context"

// Folder is implemented by sinks, and by their options, that can keep one row per key instead of one
// per record. Count of such a sink returns errors.ErrUnsupported.
type Folder interface {
	KeepsLatest() bool
}

// KeepsLatest reports whether a sink or its options keep only the latest record of each key.
func KeepsLatest[T any](sinkOrOptions T) bool {
	f, ok := any(sinkOrOptions).(Folder)
	return ok && f.KeepsLatest()
}

// Snapshotter is implemented by sinks that keep the latest record of each key and can be audited.
type Snapshotter interface {
	// Snapshot calls f with a view that later commits do not change. It returns the error of f unchanged.
	Snapshot(ctx context.Context, f func(Snapshot) error) error
}

// Snapshot is a table of latest rows and its coverage at one moment. It serves one call at a time.
type Snapshot interface {
	RowReader
	Coverage(ctx context.Context, p Partition) (SpanSet, error)
	Keying() Keying

	// DeletedAfter reports whether the table remembers a deletion or erasure of the record's key at a
	// later position. With Keying.FromValue, fields has the record's value for each of Keying.Columns,
	// as text, or as the bytes of a binary field.
	//
	// It is called for few records, and not while rows are read. If it does I/O and that fails, it returns
	// false, and Snapshot returns the error.
	DeletedAfter(p Partition, r *Record, fields ...string) bool
}

// Keying describes which records share a row.
type Keying struct {
	// Columns identify a row. They are named like fields of the decoded key, except that a single column
	// holds the whole key if that has no fields. Empty means the bytes of the key.
	Columns       []string
	FromValue     bool // Columns are named like fields of the value instead
	IgnoreDeletes bool
	Typed         bool // the sink gets decoded and unwrapped values
	Rereads       bool // it is a Rereader
	AllowMerges   bool // records of different source rows are meant to share a row
	ExactCreates  bool // as in Deps
	// Shortened has those of Columns whose times may be cut to microseconds before keys are compared.
	Shortened []string
}

// ValueKeyed is implemented by the options of a Folder that can take a row's key from the record's value.
type ValueKeyed interface {
	// DeletesBy returns the fields of the value that identify the row to delete. It is empty if the
	// record's key does, or if deletes are ignored.
	DeletesBy() []string
}

// DeletesBy returns the result of ValueKeyed.DeletesBy, or nil.
func DeletesBy(c Config) []string {
	if k, ok := c.(ValueKeyed); ok {
		return k.DeletesBy()
	}
	return nil
}

// KeyChecker is implemented by a Folder that can validate the keys of records without writing them.
type KeyChecker interface {
	// CheckKeys returns the error with which the keys of a batch would block its topic, if the batch
	// were all of that topic. It may be called after a read-only Open, even one that ErrNotCreated ended.
	CheckKeys(ctx context.Context, b *Batch) error
}

// Accepts reports whether an operator has decided that a sink may reject all records of a topic.
type Accepts func(ctx context.Context, topic string) (bool, error)

// TopicBlocker is implemented by a sink that blocks a topic with a TopicError instead of rejecting its records.
type TopicBlocker interface {
	// AcceptRejects tells the sink when to reject them after all. It is called before Open.
	AcceptRejects(Accepts)
}

// RepeatedRewriter is implemented by a TableRewriter whose rows take values from earlier records.
type RepeatedRewriter interface {
	// RewriteAgain reports whether the rewrites since its last call have found rows that need records which
	// those rewrites may have passed already. One more pass over all records then completes the rows.
	RewriteAgain() bool
}
