package sinks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Traits describe a sink to packages that do not know its kind.
type Traits struct {
	Kind string // as in the configuration: parquet, postgres

	// Files marks a sink that writes files. One Writer holds one contiguous span of one partition and
	// becomes one file, whose span must be reserved in FileRanges before it is committed. Such a sink
	// implements Spot. If Files is false, a Writer may hold spans of many partitions.
	Files bool

	// Target names the destination without secrets. It is shown in the status, and two sinks with
	// one target are refused.
	Target string
	// WriteOnly marks a sink that cannot read its destination, and so delivers at least once. Its
	// Coverage and Count return errors.ErrUnsupported; the stream remembers its receipts beside raw.
	// Its Commit returns only after the destination has acknowledged every row.
	WriteOnly bool

	// Ordered marks a sink whose coverage of a partition is always [0, next), and whose Commit moves next
	// together with the rows. Only a partition's owner feeds it, and the batches of a partition in one Writer
	// are contiguous. Commit drops rows before next, and returns Fenced if a span starts after it; see
	// Continues. Coverage must not disturb another writer. Ordered excludes Files and WriteOnly.
	Ordered bool

	// Replays marks an Ordered sink whose Commit, if IsReplay is true, writes the rows before next that the
	// destination lacks. Without it, an Ordered sink cannot recover a range.
	Replays bool

	// Sequenced marks a WriteOnly sink whose destination drops any offset that is not after the last one that it
	// has. A hole could not be filled later, so corrupt raw blocks a partition, as for an Ordered sink.
	Sequenced bool

	// Unreadable marks a sink that can read its coverage but not its rows. Its Count returns
	// errors.ErrUnsupported. WriteOnly implies it.
	Unreadable bool

	// Forwards marks a sink that sends records on as messages with their headers. The header traceparent of a
	// traced record then names twgd's span instead of the producer's. Every sink also gets the span of a Writer's
	// first traced record in the context of Commit.
	Forwards bool
}

// Sink is one destination. Begin, Coverage and Count may be called from several goroutines. Each
// Writer is used by one goroutine at a time.
type Sink interface {
	Traits() Traits

	// Open connects, creates the destination if necessary and allowed, and validates it. It is called again
	// after it has failed, and after a commit has failed with Blocked. Errors are of type *Error.
	Open(ctx context.Context) error

	// Begin returns an empty Writer. It does no network I/O.
	Begin() (Writer, error)

	// Coverage returns the offsets of p that the destination records as written, either in the transaction
	// with the rows or in the names of its files. It must never include an offset whose row is not durable.
	Coverage(ctx context.Context, p Partition) (SpanSet, error)

	// Count returns the number of stored rows of p in each span. It must count the rows themselves, or read
	// file footers, and not rely on the coverage: the audit compares the two.
	Count(ctx context.Context, p Partition, spans []Span) ([]int64, error)

	Close() error
}

// Spot looks up single files. Every sink with Traits.Files must implement it. Each method should need only
// one request.
type Spot interface {
	// Holds reports whether the file with exactly this span exists.
	Holds(ctx context.Context, p Partition, s Span) (bool, error)

	// First returns the span of the first file of p, or an empty span if there is none.
	First(ctx context.Context, p Partition) (Span, error)
}

// Expirer is implemented by file sinks that delete files after a retention period.
type Expirer interface {
	// Keeps returns the retention period, or 0 if files are kept forever.
	Keeps() time.Duration

	// WrittenBefore returns the end offset of the leading files of p that were written before t, or 0 if there
	// are none.
	WrittenBefore(ctx context.Context, p Partition, t time.Time) (next int64, err error)

	// Drop deletes the files of p below an offset.
	Drop(ctx context.Context, p Partition, below int64) error
}

// Linked is implemented by sinks whose destination can fail over. A new connection may reach a server that
// lacks acknowledged rows, so the coverage is read again when the count changes.
type Linked interface {
	Connections() int64 // opened since the sink was created
}

// Selective is implemented by sinks that write decoded values into a table, which may lack a column
// for a field.
type Selective interface {
	LeftOut() []string // the fields that were not stored, sorted

	// Plan returns the column for each field of a shape, and an error if such values would block the sink. It
	// is called after Open, even if that returned ErrNotCreated.
	Plan(*column.Shape) ([]Place, error)
}

// Place describes the column that stores a field.
type Place struct {
	Field  column.Field
	Column string // with its type, as the database calls it; empty if the field is left out
	New    bool   // the column does not exist yet
}

// Writer collects rows until they are committed together or discarded. It is used by one goroutine
// at a time.
type Writer interface {
	// Add copies the rows of b, and must not retain it. In a file sink, b must start where the previous batch
	// ended. Rows that are already known to be unacceptable are set aside and reported by Commit.
	Add(b *Batch) error

	// Size returns the current size of the Writer.
	Size() Size

	// Spans returns the offsets that the Writer covers, by partition.
	Spans() map[Partition]SpanSet

	// Commit makes the rows durable, adds their spans to the coverage, and returns a receipt. It must pass
	// rejected rows to report before it covers their offsets. If report fails, Commit fails and covers
	// nothing.
	//
	// After an error, which is of type *Error, the Writer is unchanged. Commit may then be called again, even
	// if the outcome of the previous call is unknown. Other Writers may commit the same records; unless the
	// sink is write-only, each must still be stored once.
	//
	// A file sink writes no file if there are no rows. The caller records such a span as written.
	Commit(ctx context.Context, report Report) (Receipt, error)

	// Discard drops uncommitted rows and frees the Writer's memory. It is called exactly once, even after a
	// successful Commit.
	Discard()
}

// Size describes the content of a Writer.
type Size struct {
	Rows int64 // rows that would be written
	Held int64 // bytes of memory held
	Out  int64 // bytes of output so far, as far as known; a file is closed by this size
}

// Report stores rejects in the reject log and shows them in the quarantine. A sink calls it before
// its coverage includes them.
type Report func(ctx context.Context, rejects []Reject) error

// Reject describes a record that a sink has refused permanently.
type Reject struct {
	Partition Partition
	Offset    int64
	ID        RecordID
	Reason    string // one of the reasons below
	Detail    string // such as an SQLSTATE and a column; never a value from the record
	// Record is for the quarantine and valid until Report returns. Key, value and headers may be
	// truncated.
	Record *Record
	Whole  Whole // sizes before Record was truncated; zero if it was not
	// Unparsed means that the source has marked the record as invalid, so no setting of a sink can help.
	Unparsed bool
}

// Why returns the text by which rejects are grouped: the detail, such as an SQLSTATE and a column, if the
// destination refused the row, and the reason otherwise.
func (r *Reject) Why() string {
	if r.Reason == ReasonSink {
		return r.Detail
	}
	return r.Reason
}

// Cause returns the reason with its detail.
func (r *Reject) Cause() string {
	if r.Detail == "" {
		return r.Reason
	}
	return r.Reason + ": " + r.Detail
}

// Whole holds the sizes of a record before it was truncated for a reject: bytes of key and value,
// number of headers.
type Whole struct{ Key, Value, Headers int }

// Reasons of rejects.
const (
	ReasonSink     = "sink"     // the destination does not accept the row
	ReasonOversize = "oversize" // larger than the sink's max_record
	ReasonDecode   = "decode"   // the value does not match its schema, or the schema is unknown
	ReasonContract = "contract" // the value is well formed, and a column cannot hold it exactly
	ReasonQuality  = "dq"       // a rule or an expression of a derived table fails for the record
)

// Receipt describes what a Commit made durable.
type Receipt struct {
	Spans    map[Partition]SpanSet
	Rows     int64
	Bytes    int64 // written to the destination
	Rejected int64 // records, however many rows each had
	// Merged counts the rows that a Folder has replaced or deleted with a record of another source row. It is 0
	// with Keying.AllowMerges, and in replays and rebuilds.
	Merged int64
	// Removed counts the stored rows that a Folder has removed because of truncates, such as the one that begins a snapshot.
	Removed int64

	// Holds is the complete coverage of these partitions, including Spans, as read during the commit. It is
	// nil if that would take another request.
	Holds map[Partition]SpanSet

	// Waiting has the records of the load that are not in Spans, because they need rows that the destination
	// does not have yet. The caller offers them again later. Only a Waiter that is not ordered may set it.
	Waiting map[Partition]Wait

	// Misfits is filled by a Selective sink, which decides for itself where a value goes. It includes
	// the values that arrived in the column _extra and reached no other column.
	Misfits []Misfit
}

// Kind classifies an Error, and determines how the caller reacts.
type Kind uint8

// The kinds of errors.
const (
	Retry   Kind = iota + 1 // the destination is unreachable or busy: retry with backoff
	Blocked                 // needs an operator, for example to create a table: retry slowly
	Fenced                  // another writer owns the span: discard the Writer
)

func (k Kind) String() string {
	return map[Kind]string{Retry: "retry", Blocked: "blocked", Fenced: "fenced"}[k]
}

// Error is a classified error of a sink. Reason is one line for the status, and must not contain secrets
// or record data. Err is the cause, and may be nil.
type Error struct {
	Kind   Kind
	Reason string
	Err    error
}

func (e *Error) Error() string {
	if e.Err == nil || e.Err.Error() == e.Reason {
		return e.Reason
	}
	return fmt.Sprintf("%s: %v", e.Reason, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// KindOf returns the kind of the *Error that err wraps, or Retry if there is none.
func KindOf(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	return Retry
}

// Config is implemented by a pointer to the options struct of a sink. Embed Defaults to omit all methods
// except Target and New.
type Config interface {
	// Check validates the options beyond their struct tags, without I/O. An option that its tags have already
	// rejected holds its default.
	Check(ConfigReport)

	// Target identifies the destination that this sink writes for the stream, without secrets. Two sinks with
	// the same non-empty target are refused. If the destination is a Location, return it unchanged.
	Target(stream string) string

	// Apart reports whether the destination is local to each machine. A cluster refuses such a sink.
	Apart() bool

	// RollAge is the age at which the sink closes a file, or 0 if it keeps no file open.
	RollAge() time.Duration

	// CommitAt returns the size and age at which a Writer is committed.
	CommitAt() Roll

	// Typed reports whether the sink writes decoded values, which it receives in Batch.Values. The stream must
	// then be able to decode its records.
	Typed() bool

	// New creates the sink. It must not connect.
	New(context.Context, Deps) (Sink, error)
}

// Roll holds the limits of a Writer, which is committed when it reaches any of them. Zero Rows or Bytes
// means no limit.
type Roll struct {
	Rows  int64
	Bytes int64 // of output, as far as the sink knows it
	Age   time.Duration
}

// Deps holds the settings and services that a stream provides to a sink.
type Deps struct {
	Stream, Name string // of the stream and of the sink in it
	// StreamID distinguishes the stream from others with the same name and another raw store. It returns zero
	// until the stream has started for the first time.
	StreamID func(context.Context) (RecordID, error)
	SpoolDir string // for temporary files that await upload
	Queue    int64  // memory limit of the sink's queue, in bytes; 0 if the sink has none
	ReadOnly bool   // the sink is only inspected, and must not create its destination
	Log      *slog.Logger
	// NotDurable allows a Relaxable sink to return from Commit before the rows survive a crash.
	NotDurable bool
	// Indexed means that a record may have several rows; see Deriving.
	Indexed bool
	// ExactCreates means that the source's change events create or copy a row only once, until it is deleted or truncated.
	ExactCreates bool
	// Resumes, if not nil, reports whether the stream remembers earlier writes of the sink. A file sink
	// must then refuse a location that it has never used, because those rows would not be written again.
	Resumes func(context.Context) (bool, error)
	// Client names this process, and Peers tells which others have failed, so that the sink can release
	// their locks. Both are unset outside a cluster.
	Client string
	Peers  *liveness.View
	// Notes is nil unless the sink is opened for a running stream or an audit. With ReadOnly, Add has no effect.
	Notes Notes
	// Noted, if not nil, returns the coverage that the stream has noted beside raw. It can lag behind the sink.
	Noted func(context.Context, Partition) (SpanSet, error)
	// First, if not nil, returns the offset at which raw begins for a partition.
	First func(context.Context, Partition) (int64, error)
	// Schema, if not nil, returns a schema that the source has stored beside raw, given the value of the header
	// that names it. The result is zero if there is none.
	Schema func(ctx context.Context, id []byte) (Schema, error)
}

// ErrNotCreated is wrapped by the error of Open if Deps.ReadOnly is set and the destination, which the
// sink would otherwise create, does not exist.
var ErrNotCreated = errors.New("the sink creates it at its first start")

// FileRanges assigns the offsets of a partition to files, and tracks which files exist. twgd implements
// it; a sink does not call it. Files have no key, so two writers of overlapping spans would duplicate rows
// permanently. The process that owns the partition in raw therefore reserves the span of each file first,
// and any process that writes the file produces the same rows.
//
// A span from Reserve belongs to exactly one file, which the owner writes. The offsets that HandOver
// releases to all nodes are divided into cells [k·rows, (k+1)·rows), with one file per cell.
type FileRanges interface {
	// State returns the sink's state for p. It may be stale if another process owns p.
	State(ctx context.Context, p Partition) (FileState, error)

	// Reserve assigns the offsets of s to one file. If s begins after all reserved offsets, those
	// between them are reserved as a gap first. It returns false if this process does not own p any
	// more, or part of s is reserved differently; the caller must then discard its file. Reserving the
	// same span again returns true.
	//
	// Reserve may wait as long as within, so that several reservations are stored together.
	Reserve(ctx context.Context, p Partition, s Span, within time.Duration) (bool, error)

	// HandOver lets any node write the missing offsets before to. It does nothing if another process owns p.
	HandOver(ctx context.Context, p Partition, to int64) error

	// GiveUp abandons the missing files before an offset, because raw no longer has their records. The offset
	// must not be inside a missing file. It does nothing if another process owns p.
	GiveUp(ctx context.Context, p Partition, below int64) error

	// Expire records that the sink deletes its files below an offset, or below the first file that is still
	// to be written. It returns that offset, or 0 if another process owns p or the sink has never written it.
	Expire(ctx context.Context, p Partition, below int64) (first int64, err error)

	// Written records that a reserved file or cell is stored, or has no rows.
	Written(ctx context.Context, p Partition, s Span) error
}

// FileState describes the files of one partition in a file sink.
type FileState struct {
	Reserved Span    // zero if the sink has never written p; earlier offsets have expired
	Covered  SpanSet // offsets whose files were stored, or that have no rows; expired ones too
	Missing  []Span  // files that are reserved and still to be written, ascending
	Shared   []Span  // those of them that any node may write
	Begun    []Span  // those of them that were reserved with Reserve, whose first writer may still be storing them
}

// Batch holds the rows for one span of one partition. It may have none, for example if all records of the
// span were rejected; the sink must still cover the span. A sink must not modify a Batch, or retain it
// after the call.
type Batch struct {
	Partition Partition
	Span      Span
	Records   []Record
	IDs       []RecordID // IDs[i] belongs to Records[i]
	Bytes     int64      // memory that the records take

	// Values is nil unless the sink is Typed. Then it has a row for each record, in the same order,
	// with a column for each field of its value. A record without a value has a row of nulls. All
	// batches of a topic that one Writer gets have the same Shape.
	Values *column.Batch

	// ExtraExpected is true if the configuration asks for undeclared fields to be stored in the column
	// _extra. A field that has no column is then no Misfit, provided that the sink stores _extra.
	ExtraExpected bool
}

// FromRecords returns a Batch with all records of b and their ids. It does not copy them.
func FromRecords(b *RecordBatch, ids []RecordID) *Batch {
	return &Batch{Partition: b.Partition, Span: Span{From: b.First, To: b.Next}, Records: b.Records, IDs: ids, Bytes: b.Bytes}
}

// Filter returns the batch without the rows for which bad returns true, and the indices of those
// rows. If there are none, it returns b itself.
func (b *Batch) Filter(bad func(*Record) bool) (good *Batch, rejected []int) {
	for i := range b.Records {
		if bad(&b.Records[i]) {
			rejected = append(rejected, i)
		}
	}
	return b.Without(rejected), rejected
}

// Without returns the batch without the rows at indices, which must ascend. The span stays. If
// indices is empty, it returns b itself.
func (b *Batch) Without(indices []int) *Batch {
	if len(indices) == 0 {
		return b
	}
	left := max(0, len(b.Records)-len(indices))
	out := &Batch{Partition: b.Partition, Span: b.Span, Records: make([]Record, 0, left), IDs: make([]RecordID, 0, left)}
	if b.Values != nil {
		out.Values, out.ExtraExpected = b.Values.Without(indices), b.ExtraExpected
	}
	for i := range b.Records {
		if len(indices) > 0 && indices[0] == i {
			indices = indices[1:]
			continue
		}
		out.Records = append(out.Records, b.Records[i])
		out.IDs = append(out.IDs, b.IDs[i])
		out.Bytes += b.Records[i].Size()
	}
	return out
}

// Rows counts the rows of a partition within each span, like Sink.Count.
type Rows func(ctx context.Context, p Partition, spans []Span) ([]int64, error)

// spansAtOnce limits the spans in one request to a sink.
const spansAtOnce = 1000

// Present returns the offsets of set that have a row. After an error it returns those that it has
// found so far.
func (rows Rows) Present(ctx context.Context, p Partition, set SpanSet) (found SpanSet, err error) {
	var ones []Span
	for _, s := range set.Spans() {
		for o := s.From; o < s.To; o++ {
			ones = append(ones, Span{From: o, To: o + 1})
		}
	}
	for some := range slices.Chunk(ones, spansAtOnce) {
		counts, err := rows(ctx, p, some)
		if err != nil {
			return found, err
		}
		for i, one := range some {
			if counts[i] > 0 {
				found.Add(one)
			}
		}
	}
	return found, nil
}
