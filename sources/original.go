package sources

import (
	"context"
	"log/slog"
	"time"
)

// Reviewable is implemented by a Config whose origin can be read a second time, so that
// `twgd audit --end-to-end` can compare it with raw. A Rereadable source does not need it.
//
// The audit looks for the content of every Original in raw, in any partition and at any offset.
// Records that only raw has are not reported, because origins delete and replace data.
type Reviewable interface {
	// Review passes to r.Found every record that the origin still has and that raw should have, given
	// r.Logs. It lists the origin independently of the stream's own bookkeeping, so that it also
	// finds records that the stream has skipped. It omits records that arrived or changed after the
	// stream's position, or that precede the configured start.
	//
	// Review acknowledges and stores nothing, and uses bounded memory. It calls the functions of r
	// from one goroutine at a time. It does not wait out an outage: an error makes the audit
	// incomplete, and the records passed so far are still compared.
	Review(ctx context.Context, r Review) error
}

// Review holds the arguments of Reviewable.Review.
type Review struct {
	Stream string
	Log    *slog.Logger

	// Logs has the newest generation of each partition in raw, as of the start of the audit.
	Logs []StoredLog

	// Store is Deps.Store without write access.
	Store Store

	// Raw calls f with every record in raw, for a source whose headers say how it has read them. It may be nil.
	Raw func(f func(*Record)) error

	// Schema is like Deps.Schema, but stores nothing.
	Schema func(ctx context.Context, avro string) (Header, error)

	// Found receives one record, which it does not retain. Review must stop if it returns an error.
	Found func(*Original) error

	// Unchecked reports a part of the origin that raw should have but that could not be read again.
	// It makes the audit incomplete. The text names the part and the cause, and has no user data.
	Unchecked func(text string)

	// Note adds a remark to the report, such as the number of files that have not been loaded yet.
	Note func(text string)

	// Ignored names a file that the configuration does not exclude, and that the stream will never read. It may be nil.
	Ignored func(name string)
}

// StoredLog is the state of one partition in raw.
type StoredLog struct {
	Partition Partition
	Cursor    string    // of the last stored batch; empty if there is none
	Written   time.Time // when that batch was stored
	Oldest    *Record   // the oldest record that raw still has; nil if there is none
}

// Original is a record as the origin has it now.
type Original struct {
	// Record is built as the source builds it for raw. If raw lacks its content, but has other
	// content with the same HeaderOrigin, or with the same key if there is no such header, the record
	// is reported as changed rather than missing.
	Record

	// Place names the record in the report, without user data. If it is empty, HeaderOrigin is used.
	Place string

	// Arrived is a time by which the origin had the record, or zero if unknown. It distinguishes lost
	// records from those that raw's retention has deleted.
	Arrived time.Time

	// Log is the partition of Review.Logs to which the record belongs, or nil if unknown. Retention in other
	// partitions then does not explain its absence.
	Log *Partition

	// Exact says that the key, the timestamp and all headers must match, and the value byte by byte.
	// Otherwise only the value is compared. An Avro value with a header from Review.Schema is then
	// compared by its fields that are not null, so it still matches after a column was added or widened.
	// All Originals of one Review must agree in Exact.
	Exact bool

	// MayRepeat says that one record in raw accounts for any number of Originals with this content.
	// Otherwise each needs its own.
	MayRepeat bool

	// Altered says that the stream has not read this version of the data, as with a file that was
	// edited afterwards. If raw lacks the record, neither erasure nor retention explains that.
	Altered bool
}
