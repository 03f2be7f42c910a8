package sources

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/process/notice"
)

// Traits describe a source to packages that do not know its kind.
type Traits struct {
	Kind       string
	Replayable bool // offsets can be read again; if false, raw is required

	// Numbered means that twgd assigns the offsets, and Batch.Cursor holds the origin's position. An offset
	// then identifies a record only after it is stored. Package driver sets it.
	Numbered bool
	// Prompt means that a sender waits for each acknowledgement, so Commit follows every write to raw.
	Prompt bool
}

// Gate returns the position at which to start reading a partition. The position in raw takes precedence
// over any that the transport keeps.
//
// The source calls it before it fetches anything, once for every Assigned, including those after a Seek or
// a Rejoin. If the assignment is revoked before Gate returns, the source must not report it.
//
// genesis is called only if p is not in raw yet. It returns the offset of the configured start for p. Gate
// blocks until the position is known, and returns an error only if ctx is done.
type Gate func(ctx context.Context, p Partition, genesis func(context.Context) (int64, error)) (Start, error)

// Start is the position at which reading starts.
type Start struct {
	// Partition is the partition's name in raw, which all events must use. It has no topic id if raw stored
	// the partition before the topic had one. The zero value means the name that was passed to Gate.
	Partition Partition
	Next      int64 // the first offset to read
	// LeaderEpoch is that of the last stored record, or -1 if unknown. The source uses it to detect a
	// truncated log.
	LeaderEpoch int32
	// Stored is true if raw has records of the partition. A log that ends before Next has then diverged.
	Stored bool
	// Cursor is that of the last stored batch, for a Numbered source.
	Cursor string
	// Unconfirmed is true if records before Cursor may not be durable yet, as in a stream without raw. The source
	// must not acknowledge them until Commit names their offsets.
	Unconfirmed bool
}

// Source reads one stream. One goroutine calls Next. The other methods may be called from other
// goroutines at any time, and do not wait for Next.
type Source interface {
	Traits() Traits

	// Open starts connecting and reading. It may return before anything is assigned.
	Open(ctx context.Context, gate Gate) error

	// Next blocks until there is an event. It returns ctx.Err() if ctx is done, and any other error only if
	// the source has failed permanently.
	Next(ctx context.Context) (Event, error)

	// Pause stops the delivery of Polled events until Resume. Assignments and revocations continue.
	// The read-ahead stays within its limit.
	Pause()
	Resume()

	// Seek moves an assigned partition to offset next, because another writer has stored the earlier records.
	// The source reports the partition as Revoked, and then as Assigned with a new epoch.
	Seek(p Partition, next int64)

	// Rejoin leaves the group and joins it again, after this node was fenced.
	Rejoin()

	// Commit reports stored positions to the transport, for monitoring or to acknowledge records; the source
	// itself always resumes from raw. It is called only for assigned partitions. If the error is or wraps a
	// *CommitError, the transport has accepted all positions except those listed there. After any other error
	// it has accepted none.
	Commit(ctx context.Context, positions []Position) error

	// Buffered returns the memory used by the read-ahead, in bytes. It counts toward the stream's budget.
	Buffered() int64

	// Close leaves the group and stops the source.
	Close(ctx context.Context) error
}

// Position is the stored position of a partition. Next is the offset to read next, and First is the first
// offset of the last stored segment.
type Position struct {
	Partition   Partition
	Next        int64
	First       int64
	LeaderEpoch int32
}

// Event is one of Assigned, Revoked, Polled, Held, Ends, Notice, Exhausted.
type Event interface{ event() }

// Assigned reports that partitions are assigned to this node, each under a new epoch.
type Assigned struct{ Partitions []Assignment }

// Assignment describes one assigned partition.
type Assignment struct {
	Partition Partition
	Epoch     uint64
	Next      int64 // the first offset that will be delivered
}

// Revoked reports that partitions are no longer assigned to this node. The source delays the handover
// until Done is called or its own timeout expires, so that the receiver can flush and commit. If Lost is
// set, the partitions already have another owner, and it is too late to flush.
type Revoked struct {
	Partitions []Partition
	Lost       bool
	Done       func()
}

// Polled delivers batches. Within one epoch, the batches of a partition are contiguous; a range that the
// origin has deleted is delivered as a batch with Gap set. The receiver must release each batch.
type Polled struct{ Batches []*Batch }

// Held reports that a partition is not being read, and why. A Held with an empty Reason clears that state,
// as does a revocation. A Partition without a topic means the whole stream, and one with the number -1 a
// whole topic. Records that were already read may still be delivered.
type Held struct {
	Partition Partition
	Reason    string
	Passing   bool // the source resumes by itself when the cause is gone; otherwise an operator must act
	Reading   bool // the assigned partitions are still being read, so Ends stay up to date
}

// Advice separates the cause in Held.Reason from the suggested command.
const Advice = "; `twgd raw resume --skip-to "

// Cause returns a Held.Reason without the suggested command.
func Cause(reason string) string {
	cause, _, _ := strings.Cut(reason, Advice)
	return cause
}

// Ends reports the end offset of each log, from which the lag is computed. For Kafka, that is the last
// stable offset under read_committed, and the high watermark otherwise. A negative offset means that the
// end is no longer known.
type Ends struct {
	Ends map[Partition]int64
	// Topics has the number of partitions of each topic, including those assigned to other nodes. It is nil if
	// the configuration lists the partitions.
	Topics map[string]int
}

// Notice is an event for the operator, such as a topic that was created again or a group offset
// that was ignored. The receiver logs it.
type Notice struct {
	Partition Partition
	Kind      string // topic_recreated, offset_ignored, member_replaced, no_committed_offsets, tombstones_missed
	Text      string
	Span      Span // if it concerns a range of offsets
}

// Exhausted reports that a finite source has delivered everything.
type Exhausted struct{}

func (Assigned) event()  {}
func (Revoked) event()   {}
func (Polled) event()    {}
func (Held) event()      {}
func (Ends) event()      {}
func (Notice) event()    {}
func (Exhausted) event() {}

// Config is implemented by a pointer to the options struct of a source. Embed driver.Defaults to omit
// Check, Reads and Ranges.
type Config interface {
	// Check validates the options beyond their struct tags, without I/O. An option that its tags have already
	// rejected holds its default.
	Check(Report)

	// Reads describes what the source consumes, so that two streams cannot compete for the same records.
	// Server lists with a common entry denote the same cluster. group is empty if consumers do not compete.
	// pattern is a regular expression that may match anywhere in a topic's name.
	Reads() (servers []string, group string, topics []string, pattern string)

	// New creates the source. It must not connect.
	New(Deps) (Source, error)

	// Probe connects and verifies that the source can read everything that the options select. It must not
	// change or acknowledge anything. `twgd validate --connect` calls it.
	Probe(context.Context) error

	// Ranges returns the start and end offsets of every selected partition. It may return a partial result
	// together with an error. A source that is built on package driver returns errors.ErrUnsupported.
	Ranges(context.Context) (map[Partition]Span, error)
}

// Deps holds the services that a stream provides to its source.
type Deps struct {
	Client string       // the client id for the transport: <node id>~<instance>
	Log    *slog.Logger // the stream's logger, or nil; events from Next are logged by the receiver

	// Member identifies this stream and node across restarts, for static group membership. It consists of
	// letters, digits, dots, hyphens and underscores, and may be empty.
	Member string

	// Ahead returns the current limit of the read-ahead, in bytes. If it is nil, the source chooses one.
	Ahead func() int64

	// Linger returns how long a source that has read all records may pause, so that it gets the next ones in
	// fewer batches. If it is nil, the source does not pause.
	Linger func() time.Duration

	// Alone means that only this process writes raw, so another member of the group would store its partitions
	// elsewhere. The source reports such a member as a Held of the whole stream, and keeps reading.
	Alone bool

	// FirstStart stores the stream's start offsets durably. fixed has the configured start of every partition
	// that exists now. The result has the offsets that the stream's first run stored, which take precedence; a
	// partition that is missing from it starts at the beginning of its log.
	//
	// The source calls FirstStart after connecting and before reading. After an error it holds the whole
	// stream and retries with backoff. If FirstStart is nil, the offsets last only as long as the process.
	FirstStart func(ctx context.Context, cluster string, fixed map[Partition]int64) (stored map[Partition]int64, err error)

	// AdmitCluster returns an error if reading a cluster would repeat records that the stream has from another one.
	// A source calls it if an override hides the cluster's id from FirstStart. It may be nil.
	AdmitCluster func(context.Context, Cluster) error

	// MissedDeletes stores the suspicion that offsets which the source has removed had deletes among them. The source
	// delivers no record after them until it has succeeded, and retries after an error. It may be nil.
	MissedDeletes func(ctx context.Context, p Partition, removed Span) error

	// Stream is the stream's name.
	Stream string

	// XML means that the stream decodes its values as XML.
	XML bool

	// Slot is a partition number that no other node uses for this stream, and that stays the same
	// after a restart. A source that listens on every node uses it as the number of its log, and sets
	// Description.PerNode; otherwise nodes with the same ordinal get the same number.
	Slot int32

	// Leases is nil if this node reads all logs.
	Leases Leases

	// Peers tells which other nodes have failed or left, by their Client. Without a cluster it is nil,
	// and its methods report nothing.
	Peers *liveness.View

	// Notices tells when other nodes have changed something. It may be nil, and its methods then report that they may have.
	Notices *notice.Board

	// Store keeps the source's own state.
	Store Store

	// Schema stores an Avro schema beside raw, and returns the header that marks a value as written
	// with it. Call it once for each schema, before delivering such a value. Retry after any error
	// but ErrSchemaRefused. Built-in sources also pass other schemas, as record.Schema.Document encodes them.
	Schema func(ctx context.Context, avro string) (Header, error)

	// Recent calls f with the records among the last n offsets of a partition in raw, oldest first.
	Recent func(ctx context.Context, p Partition, n int64, f func(*Record)) error

	// Counters receives the calls of Count. nil discards them.
	Counters func(c Counter, label string, n int)

	// Gauges receives the calls of Measure. nil discards them.
	Gauges func(g Gauge, value float64)

	// Once asks the source to read only what exists now; see Finite.
	Once bool
}

// CommitError reports a Commit that succeeded only in part, for example because one topic was deleted. All
// positions that are not in Failed were accepted. Failed is not empty.
type CommitError struct{ Failed map[Partition]error }

// Error names the first partition that failed and the number of others. There may be thousands,
// usually for one reason.
func (e *CommitError) Error() string {
	order := e.order()
	if len(order) == 0 {
		return "no partition failed"
	}
	text := fmt.Sprintf("%s: %v", order[0], e.Failed[order[0]])
	if others := len(order) - 1; others > 0 {
		text += fmt.Sprintf(" (and %d other partitions)", others)
	}
	return text
}

// Unwrap returns the errors in the order of the partitions.
func (e *CommitError) Unwrap() []error {
	out := make([]error, 0, len(e.Failed))
	for _, p := range e.order() {
		out = append(out, e.Failed[p])
	}
	return out
}

func (e *CommitError) order() []Partition {
	return slices.SortedFunc(maps.Keys(e.Failed), Partition.Compare)
}
