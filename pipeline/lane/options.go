package lane

import (
	"context"
	"log/slog"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/pipeline/internal/migration"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
)

// Options of the lane of one sink.
type Options struct {
	Stream, Name string
	Sink         sinks.Sink
	Raw          Raw              // where the lane reads its backlog
	Ranges       sinks.FileRanges // of a file sink, else nil
	Roll         sinks.Roll
	Queue        int64                                                           // bytes that the lane may hold, open loads included
	MaxRecord    int64                                                           // larger records are rejected as oversize; 0 means no limit
	Report       sinks.Report                                                    // makes rejects durable
	Duplicates   Duplicates                                                      // the records to skip in a span that is read from raw; may be nil
	Values       *schema.Values                                                  // how values become columns; nil if the sink takes them as bytes
	Covered      func(record.Partition, record.SpanSet)                          // called with a table's whole coverage of a partition; may be nil
	Accepts      func(ctx context.Context, topic string) (bool, error)           // whether an operator has decided that the sink may refuse a topic entirely; may be nil
	Noted        func(context.Context, record.Partition) (record.SpanSet, error) // returns the last argument of Covered on any node; may be nil

	// Deadline is how long memory is held for a sink that does not answer. While Shared returns true,
	// it is also how old a record may be that the lane reads from raw: older ones are left to
	// recovery, in which all nodes take part. Shared may be nil.
	Deadline time.Duration
	Shared   func(context.Context) bool

	// Workers is how many slices are decoded and encoded at a time. 0 derives it from Queue and
	// GOMAXPROCS.
	Workers int

	// WriteOnly says that Noted replaces the sink's coverage, and that the rows of a partition must
	// arrive in order.
	WriteOnly bool
	// Ordered says that the sink has sinks.Traits.Ordered. Shared must then be nil.
	Ordered bool
	// Lent, if not nil, reports whether a recovery node is writing the backlog of a partition to an ordered sink.
	Lent func(context.Context, record.Partition) bool

	// Admit, if not nil, is asked before the sink gets its first rows of a partition. An error keeps them in raw.
	Admit func(context.Context, record.Partition) error
	// Missed, if set, gets the coverage that a table has reported, so that it can log the offsets before raw that the table lacks.
	Missed func(ctx context.Context, p record.Partition, covered record.SpanSet, firstInRaw int64) error
	// Dropped, if set, gets the offsets that a table was known to cover, and that precede all of its present coverage.
	Dropped func(ctx context.Context, p record.Partition, known record.SpanSet) error
	// SnapshotBegins, if set, is called before a replica gets the first record of a snapshot that follows earlier offsets.
	SnapshotBegins func(ctx context.Context, p record.Partition, offset int64) error
	// Suspect, if set, is told of a table that may be damaged, or of the whole sink by the empty name. It must not block.
	Suspect func(table string)
	// Gate holds the topics whose tables must first follow a migration of the source. It may be nil.
	Gate *migration.Gate
	// Session, if not nil, refuses the commits of a node that has missed a change.
	Session *control.Session

	// Commits, if not nil, tells when to close the loads of tables that other nodes write too. It takes the offers
	// of these nodes while the lane runs.
	Commits *committer.Group

	// AdmitTopic, if not nil, is asked before each commit. A sinks.TopicError blocks only that topic.
	AdmitTopic func(context.Context, record.Partition) error

	// Reconcile, if not nil, compares the sink with a raw store that may have been restored. It must succeed before the
	// lane reads the coverage of a partition that it fills, and before Backfill writes a span.
	Reconcile func(context.Context, record.Partition, record.Span) error

	// Prompt commits rows as soon as no other commit is under way, whatever Roll.Age is.
	Prompt bool
	// Moved is nil unless the stream has no raw. It is called after the known coverage may have changed.
	Moved func()

	// SkipsIDs reports whether the ids of rows may stay zero. Those of rejects are then computed from their records,
	// which decoding must not have turned into tombstones. It may be nil.
	SkipsIDs func() bool

	// NotDurable means that a crash of the destination can lose committed rows.
	NotDurable bool

	// Table is nil unless the stream has derived tables and the sink is typed.
	Table *tables.Tap

	Misfits MisfitCounter // may be nil
	Metrics *Metrics
	Traces  *tracing.Tracer // may be nil
	Log     *slog.Logger

	// BeforeCommit may be nil. If it returns true, the commit does not start unless the sink is still unpaused.
	BeforeCommit func(context.Context) bool

	// Parent returns the partition from which another one is split, or else that partition itself. The status counts their
	// shared offsets once. It is nil if the stream splits no topic.
	Parent func(record.Partition) record.Partition
}

// Limits are the options that may change while a lane runs. Options describes them.
type Limits struct {
	Roll             sinks.Roll
	Queue, MaxRecord int64
	Deadline         time.Duration
}

// Raw is the part of the raw store that a lane uses; sinks.Raw describes it.
type Raw interface {
	Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error
	Written(ctx context.Context, p record.Partition, offset int64) (time.Time, bool, error)
}
