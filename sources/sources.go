// Package sources defines what a source must do (Source), and which events it delivers.
// sources/sourcetest is the suite that every source passes.
package sources

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
)

// Traits describe a source to packages that do not know its kind.
type Traits struct {
	Kind       string
	Replayable bool // offsets can be read again; if false, raw is required

	// Numbered says that twgd assigns the offsets, and Batch.Cursor has the real position. An offset
	// then identifies a record only once it is stored. Package driver sets it.
	Numbered bool
	// Prompt says that a sender waits for each acknowledgement, so Commit follows every write to raw.
	Prompt bool
}

// Gate returns where reading of a partition begins. What raw has stored takes precedence over any
// position that the transport keeps.
//
// The source calls it before it fetches anything, once for every Assigned, including those after a
// Seek or a Rejoin. If the assignment is revoked before Gate returns, it is never reported.
//
// genesis is called only if raw has nothing of p. It returns the offset that the configured start
// means for p. Gate blocks until there is an answer, and returns an error only if ctx has ended.
type Gate func(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (Start, error)

// Start is where reading begins.
type Start struct {
	// Partition is what the chain in raw calls the partition, and so do all events. It has no topic
	// id if the chain is older than the topic's id. The zero value means the name that was asked for.
	Partition record.Partition
	Next      int64 // the first offset to read
	// LeaderEpoch belongs to the last stored record, or is -1 if unknown. The source uses it to
	// check that the log is still the same.
	LeaderEpoch int32
	// Stored is true if raw has records of the partition. A log that ends below Next has then
	// diverged.
	Stored bool
	// Cursor is that of the last stored batch, for a Numbered source.
	Cursor string
}

// Source reads one stream. One goroutine calls Next. The other methods may be called from other
// goroutines at any time, and do not wait for Next.
type Source interface {
	Traits() Traits

	// Open starts connecting and reading. It may return before anything is assigned.
	Open(ctx context.Context, gate Gate) error

	// Next returns the next event. It returns ctx.Err() if ctx ends, and another error only if the
	// source cannot continue at all.
	Next(ctx context.Context) (Event, error)

	// Pause stops the delivery of Polled events until Resume. Assignments and revocations continue.
	// The read-ahead stays within its limit.
	Pause()
	Resume()

	// Seek continues an assigned partition at offset next, because another writer has stored what
	// lies before. The source reports the partition as Revoked and then as Assigned with a new
	// epoch.
	Seek(p record.Partition, next int64)

	// Rejoin leaves the group and joins it again, after this node was fenced.
	Rejoin()

	// Commit sends the stored positions to the transport, as information for others; the source
	// itself continues at raw's position. It must not be called for partitions that are not
	// assigned. If the error is or wraps a *CommitError, the transport has taken all positions
	// except those that it names. After any other error it has taken none.
	Commit(ctx context.Context, positions []Position) error

	// Buffered returns the bytes of memory that the read-ahead takes, compressed or decoded. They
	// count in the stream's budget.
	Buffered() int64

	// Close leaves the group and stops the source.
	Close(ctx context.Context) error
}

// Position of a partition: Next is the offset to read next, First the name of the last stored
// segment.
type Position struct {
	Partition   record.Partition
	Next        int64
	First       int64
	LeaderEpoch int32
}

// Event is one of Assigned, Revoked, Polled, Held, Ends, Notice, Exhausted.
type Event interface{ event() }

// Assigned reports that partitions are assigned to this node, each under a new epoch.
type Assigned struct{ Partitions []Assignment }

// Assignment of one partition.
type Assignment struct {
	Partition record.Partition
	Epoch     uint64
	Next      int64 // the first offset that will be delivered
}

// Revoked reports that partitions are no longer assigned to this node. The source delays their next
// owner until Done is called or its own timeout has passed, so that the receiver can flush and
// commit. If Lost is set, they have another owner already, and nothing can be flushed any more.
type Revoked struct {
	Partitions []record.Partition
	Lost       bool
	Done       func()
}

// Polled delivers batches. Under one epoch the batches of a partition follow each other without a
// hole; a range that retention has deleted comes as a batch with Gap set. The receiver must release
// each batch.
type Polled struct{ Batches []*record.Batch }

// Held reports that a partition is not read, and why. A Held with an empty Reason ends that, and so
// does a revocation. A Partition without a topic means the whole stream, and one with the number -1 a
// whole topic. Records that were read before may still be delivered afterwards.
type Held struct {
	Partition record.Partition
	Reason    string
	Passing   bool // the source goes on by itself when the reason has ended; otherwise an operator must act
	Reading   bool // the assigned partitions are still being read, so Ends stay up to date
}

// Advice begins what the Reason of a Held tells an operator to do. In front of it stands the cause.
const Advice = "; `twgd raw resume --skip-to "

// Cause is the reason for holding a partition, without the advice.
func Cause(reason string) string {
	cause, _, _ := strings.Cut(reason, Advice)
	return cause
}

// Ends reports the ends of the logs as the transport sees them, for lag: the last stable offset
// under read_committed, the high watermark otherwise.
type Ends struct {
	Ends map[record.Partition]int64
	// Topics has the number of partitions of each topic that the stream reads, whoever has them. It is
	// nil if the configuration names the partitions.
	Topics map[string]int
}

// Notice is an event for the operator, such as a topic that was created again or a group offset
// that was ignored. The receiver logs it.
type Notice struct {
	Partition record.Partition
	Kind      string // topic_recreated, offset_ignored, member_replaced, no_committed_offsets
	Text      string
	Span      record.Span // if it concerns a range of offsets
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

// Config is implemented by the options of every source.
type Config interface {
	// Check reports mistakes that no single key shows. Keys that are invalid by themselves hold
	// their defaults.
	Check(config.Report)

	// Reads returns what the source consumes, to find two streams that would take each other's
	// records. Two lists of servers with a common entry mean the same cluster. group is empty if
	// nothing is shared. pattern is a regular expression that may match anywhere in a topic's name.
	Reads() (servers []string, group string, topics []string, pattern string)

	// New makes the source. It does not connect.
	New(Deps) (Source, error)

	// Probe connects and tries whether the source could read all that these options name. It
	// changes nothing.
	Probe(context.Context) error

	// Ranges asks for the start and the end of the log of every partition that a stream of these
	// options reads. What could be learned is returned also beside an error.
	Ranges(context.Context) (map[record.Partition]record.Span, error)
}

// Deps is what a source needs besides its options.
type Deps struct {
	Client string       // the name that the transport sees: <node id>~<instance>
	Log    *slog.Logger // the stream's; what Next tells is not logged here. nil discards

	// Member names this stream on this node in the same way after a restart, so that a group knows
	// its member again: letters, digits, dots, hyphens and underscores. It may be empty.
	Member string

	// Ahead returns how many bytes the source may read ahead now. nil leaves it to the source.
	Ahead func() int64

	// Alone says that raw belongs to this process, so that another member of the group would take
	// partitions elsewhere: it is reported as a Held of the whole stream, while both go on.
	Alone bool

	// FirstStart makes the stream's beginning durable: it is handed where reading would begin for
	// every partition that exists now, and returns what the stream's first start found, which wins.
	// A partition that is absent from that begins at its log's start. It is called once a
	// connection stands and before anything is read, and again, slowly, while it returns an error:
	// that holds the whole stream. nil keeps the beginning for the life of the process only.
	FirstStart func(ctx context.Context, cluster string, fixed map[record.Partition]int64) (stored map[record.Partition]int64, err error)

	// Stream is the stream's name.
	Stream string

	// Slot is a partition number that no other node uses for this stream, and that stays the same
	// after a restart. A source that listens on every node uses it as the number of its log.
	Slot int32

	// Leases is nil if this node reads all logs.
	Leases Leases

	// Store keeps the source's own state.
	Store Store

	// Schema stores an Avro schema beside raw, and returns the header that marks a value as written
	// with it. Call it once for each schema, before delivering such a value. Retry after any error
	// but ErrSchemaRefused.
	Schema func(ctx context.Context, avro string) (Header, error)

	// Recent calls f with the records among the last n offsets of a partition in raw, oldest first.
	Recent func(ctx context.Context, p Partition, n int64, f func(*Record)) error

	// Counters receives the calls of Count. nil discards them.
	Counters func(c Counter, label string, n int)

	// Once asks the source to read only what exists now; see Finite.
	Once bool
}

// CommitError is the error of a Commit that was taken only in part: one refused partition, for
// example of a deleted topic, does not affect the others. All positions that are not in Failed were
// taken. Failed is not empty.
type CommitError struct{ Failed map[record.Partition]error }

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

func (e *CommitError) order() []record.Partition {
	return slices.SortedFunc(maps.Keys(e.Failed), record.Partition.Compare)
}
