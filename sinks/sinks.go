// Package sinks defines what a destination must do (Sink, Writer), what it is given (Batch), and
// which errors and rejects it reports. sinks/sinktest is the suite that every implementation
// passes.
//
// The lane decides and the sink executes. When to close a file or transaction, how long to wait
// after a failure, when to give up, which range a file covers and what goes into quarantine is the
// lane's business and the same for all sinks. A sink only makes rows durable at its destination and
// classifies its errors.
package sinks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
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
}

// Sink is one destination. Begin, Coverage and Count may be called from several goroutines. Each
// Writer is used by one goroutine at a time.
type Sink interface {
	Traits() Traits

	// Open connects, creates what may be created, and checks what is there. It is called again
	// after it failed, and after a commit failed with Blocked. It returns an *Error.
	Open(ctx context.Context) error

	// Begin returns an empty Writer. It does no network I/O.
	Begin() (Writer, error)

	// Coverage returns the spans of p that the destination itself records as written: committed
	// together with the rows, or in the names of its files.
	Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error)

	// Count counts the rows of p that the destination holds within each span. It trusts no
	// bookkeeping: it reads the rows, or the footers of the files. It returns one number per span.
	Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error)

	Close() error
}

// Spot is implemented by all file sinks. Each answer takes one request.
type Spot interface {
	// Holds reports whether the file with exactly this span exists.
	Holds(ctx context.Context, p record.Partition, s record.Span) (bool, error)

	// First returns the span of the first file of a partition, empty if there is none.
	First(ctx context.Context, p record.Partition) (record.Span, error)
}

// Expirer is implemented by sinks that delete what is older than they have to keep.
type Expirer interface {
	// Keeps returns how long files are kept, or 0 for ever.
	Keeps() time.Duration

	// WrittenBefore returns the offset behind the oldest files of p that were written before a time, or 0
	// if there are none.
	WrittenBefore(ctx context.Context, p record.Partition, t time.Time) (next int64, err error)

	// Drop deletes the files of p below an offset.
	Drop(ctx context.Context, p record.Partition, below int64) error
}

// Linked is implemented by sinks that work over connections. A new connection may lead to another
// server, which may lack rows that the one before it had acknowledged.
type Linked interface {
	Connections() int64 // opened since the sink was created
}

// Selective is implemented by sinks that write decoded values into a table, which may lack a column
// for a field.
type Selective interface {
	LeftOut() []string // the fields that were written nowhere, sorted

	// Plan says where values of a shape would go, and with an error why they would block the sink. It
	// is asked after Open, also after ErrNotCreated.
	Plan(*column.Shape) ([]Place, error)
}

// Place is where the values of a field go.
type Place struct {
	Field  column.Field
	Column string // with its type, as the database calls it; empty if the field is left out
	New    bool   // the column does not exist yet
}

// Writer collects rows until they are committed together or discarded. It is used by one goroutine
// at a time.
type Writer interface {
	// Add copies the rows of b and keeps no reference to it. In a file sink, b must follow what was
	// added before. Rows that the sink can already reject are set aside and reported by Commit.
	Add(b *Batch) error

	// Size returns what the Writer holds now.
	Size() Size

	// Spans returns the offsets that the Writer covers, by partition.
	Spans() map[record.Partition]record.SpanSet

	// Commit makes the rows durable and returns what was committed. It passes rejected rows to
	// report before their offsets count as covered. If report fails, Commit fails too and nothing
	// is covered.
	//
	// After an error the Writer is unchanged, and Commit may be called again, even if the outcome
	// of the last call is unknown. It returns an *Error.
	//
	// A file sink writes no file if there are no rows. The lane notes the span as written all the
	// same.
	Commit(ctx context.Context, report Report) (Receipt, error)

	// Discard drops what is not committed and frees the memory. It is called exactly once, also
	// after a Commit.
	Discard()
}

// Size is what a Writer holds.
type Size struct {
	Rows int64 // rows that would be written
	Held int64 // bytes of memory held
	Out  int64 // bytes of output so far, as far as known; a file is closed by this size
}

// Report stores rejects in the reject log and shows them in the quarantine. A sink calls it before
// its coverage includes them.
type Report func(ctx context.Context, rejects []Reject) error

// Reject is one record that a sink will never take.
type Reject struct {
	Partition record.Partition
	Offset    int64
	ID        record.ID
	Reason    string // one of the reasons below
	Detail    string // SQLSTATE, column, what was found; never a value from the record
	// Record is for the quarantine and valid until Report returns. Key, value and headers may be
	// truncated.
	Record *record.Record
	Whole  Whole // sizes before Record was truncated; zero if it was not
	// Unparsed says that the source has marked the record as invalid, so no setting of a sink can help.
	Unparsed bool
}

// Why returns what tells the reason of a reject from others: if the sink itself has rejected the
// record, that is the detail, such as an SQLSTATE and a column.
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
	ReasonDecode   = "decode"   // the value is not what its schema says, or names none that is known
	ReasonContract = "contract" // the value is well formed, and a column cannot hold it exactly
	ReasonQuality  = "dq"       // a rule or an expression of a derived table fails for the record
)

// Receipt describes what a Commit made durable.
type Receipt struct {
	Spans    map[record.Partition]record.SpanSet
	Rows     int64
	Bytes    int64 // written to the destination
	Rejected int64 // records, however many rows each had

	// Holds is all that the destination covers of these partitions, Spans included, as read in the
	// commit itself. It is nil if the sink would need another request for it.
	Holds map[record.Partition]record.SpanSet

	// Misfits is filled by a Selective sink, which decides for itself where a value goes. It includes
	// the values that arrived in the column _extra and reached no other column.
	Misfits []Misfit
}

// Kind tells the lane how to react to an error.
type Kind uint8

const (
	Retry   Kind = iota + 1 // the destination is unreachable or busy: retry with backoff
	Blocked                 // needs an operator, for example to create a table: retry slowly
	Fenced                  // another writer owns the span: discard the Writer
)

func (k Kind) String() string {
	return map[Kind]string{Retry: "retry", Blocked: "blocked", Fenced: "fenced"}[k]
}

// Error is an error of a sink: the kind, one line for the status (Reason, without secrets), and the
// cause.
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

// KindOf returns the kind of err. An error without a kind is retried.
func KindOf(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	return Retry
}

// Config is implemented by the options of every sink.
type Config interface {
	// Check reports mistakes that no single key shows. Keys that are invalid by themselves hold
	// their defaults.
	Check(config.Report)

	// Target names the place that this sink alone writes for the stream, without secrets. Two sinks
	// with one target are refused. A location is returned unchanged.
	Target(stream string) string

	// Apart reports whether each node would write to its own machine. The nodes of a cluster cannot
	// fill such a sink together.
	Apart() bool

	// RollAge is the age at which the sink closes a file, or 0 if it keeps no file open.
	RollAge() time.Duration

	// CommitAt says at which size or age a load is committed.
	CommitAt() Roll

	// Typed reports whether the sink writes the decoded values of records, so that the stream has
	// to say how they are encoded.
	Typed() bool

	// New makes the sink. It does not connect.
	New(context.Context, Deps) (Sink, error)
}

// Roll says when a load is closed and committed: at the first limit it reaches.
type Roll struct {
	Rows  int64
	Bytes int64 // of output, as far as the sink knows it
	Age   time.Duration
}

// Deps is what a sink needs besides its options.
type Deps struct {
	Stream, Name string // of the stream and of the sink in it
	// StreamID tells the stream from others of its name, which have another raw store. It is zero until
	// the stream has begun; no sink has anything of it before.
	StreamID func(context.Context) (record.ID, error)
	SpoolDir string // for files on their way to object storage
	Queue    int64  // bytes of memory that the sink's lane may hold; 0 where no lane writes
	ReadOnly bool   // the sink is only looked at: it creates no table
	Log      *slog.Logger
	// NotDurable allows a Relaxable sink to return from Commit before the rows survive a crash.
	NotDurable bool
	// Indexed says that the sink gets several rows for a record; see Deriving.
	Indexed bool
	// Resumes, if not nil, reports whether the stream remembers earlier writes of the sink. A file sink
	// must then refuse a location that it has never used, because those rows would not be written again.
	Resumes func(context.Context) (bool, error)
}

// ErrNotCreated is what Open of a read-only sink wraps if the destination is not there yet and the
// sink would create it.
var ErrNotCreated = errors.New("the sink creates it at its first start")

// FileRanges says which offsets of a partition belong into which file, and which files are there. Files
// have no key, so two writers of overlapping spans would double rows for ever. Therefore the process
// that owns the partition in raw reserves the span of each file before it writes it, and everybody
// writes the files that are reserved, with the same rows.
//
// A range from Reserve is the span of exactly one file, which its lane writes. What HandOver leaves to all
// nodes is divided into cells [k·rows, (k+1)·rows), with one file per cell.
type FileRanges interface {
	// State returns what the sink has of p. If another process owns p, it may lag.
	State(ctx context.Context, p record.Partition) (FileState, error)

	// Reserve assigns the offsets of s to one file. If s begins behind all reserved offsets, those
	// between them are reserved as a gap first. It returns false if this process does not own p any
	// more, or part of s is reserved differently; the caller must then discard its file. Reserving the
	// same span again returns true.
	//
	// Reserve may wait as long as within, so that several reservations are stored together.
	Reserve(ctx context.Context, p record.Partition, s record.Span, within time.Duration) (bool, error)

	// HandOver leaves everything below to that is not written to all nodes. It does nothing if another
	// process owns p.
	HandOver(ctx context.Context, p record.Partition, to int64) error

	// GiveUp ends what is missing below an offset, because raw has it no longer. No file may be missing in
	// part. It does nothing if another process owns p.
	GiveUp(ctx context.Context, p record.Partition, below int64) error

	// Expire notes that the sink deletes its files below an offset, or below the first file that is still
	// to be written. It returns that offset, or 0 if another process owns p or the sink has never written it.
	Expire(ctx context.Context, p record.Partition, below int64) (first int64, err error)

	// Written notes that a reserved file or cell is stored, or has no rows.
	Written(ctx context.Context, p record.Partition, s record.Span) error
}

// FileState is what a file sink has of a partition.
type FileState struct {
	Reserved record.Span    // zero if the sink has never written p; what is in front of it has expired
	Covered  record.SpanSet // offsets whose files were stored, or that have no rows; expired ones too
	Missing  []record.Span  // files that are reserved and still to be written, ascending
	Shared   []record.Span  // those of them that any node may write
}

// Batch holds all rows of one partition's Span that a sink should have. It may have no rows, if all
// records of the span were rejected or it held only markers; the span counts as covered all the
// same. A sink only reads a Batch and keeps no reference to it after the call.
type Batch struct {
	Partition record.Partition
	Span      record.Span
	Records   []record.Record
	IDs       []record.ID // IDs[i] belongs to Records[i]
	Bytes     int64       // memory that the records take

	// Values is nil unless the sink is Typed. Then it has a row for each record, in the same order,
	// with a column for each field of its value. A record without a value has a row of nulls. All
	// batches of a topic that one Writer gets have the same Shape.
	Values *column.Batch

	// ExtraExpected is true if the configuration asks for undeclared fields to be stored in the column
	// _extra. A field that has no column is then no Misfit, provided that the sink stores _extra.
	ExtraExpected bool
}

// FromRecords makes a Batch of all records of b, with their ids.
func FromRecords(b *record.Batch, ids []record.ID) *Batch {
	return &Batch{Partition: b.Partition, Span: record.Span{From: b.First, To: b.Next}, Records: b.Records, IDs: ids, Bytes: b.Bytes}
}

// Filter returns the batch without the rows for which bad returns true, and the indices of those
// rows. If there are none, it returns b itself.
func (b *Batch) Filter(bad func(*record.Record) bool) (good *Batch, rejected []int) {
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
	out := &Batch{Partition: b.Partition, Span: b.Span, Records: make([]record.Record, 0, left), IDs: make([]record.ID, 0, left)}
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
type Rows func(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error)

// spansAtOnce limits the spans in one request to a sink.
const spansAtOnce = 1000

// Present returns the offsets of set that have a row. After an error it returns those that it has
// found so far.
func (rows Rows) Present(ctx context.Context, p record.Partition, set record.SpanSet) (found record.SpanSet, err error) {
	var ones []record.Span
	for _, s := range set.Spans() {
		for o := s.From; o < s.To; o++ {
			ones = append(ones, record.Span{From: o, To: o + 1})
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
