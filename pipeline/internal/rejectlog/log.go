// Package rejectlog is a running stream's access to the records that its sinks lack. It stores the rejects that lanes
// report, offers them to the quarantine, and keeps the counts of rejects, repairs and duplicates for the status.
//
// The reject log beside raw is complete; package rejects has its format. The quarantine shows the records to people,
// and may leave some out.
package rejectlog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/missed"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Options has the dependencies of a Log.
type Options struct {
	Stream         string
	Node, Instance string   // identify this process in the objects that it writes
	Sinks          []string // the configured sinks

	Bucket     objstore.Bucket // raw's
	Duplicates *raw.DuplicateLog
	Quarantine *quarantine.Quarantine // the caller runs and flushes it
	Notices    *notice.Board          // nil if polls cost no request

	// HideReplayed keeps the rejects for which Replays returns true out of the quarantine.
	HideReplayed bool
	// Replays reports whether the lane of a sink writes an offset as a replay; see lane.Lane.Replays.
	Replays func(sink string, p record.Partition, offset int64) bool

	Origin string // tells in log lines where rejected records remain
	Log    *slog.Logger
}

// Log records the rejects of a stream's sinks. It is safe for concurrent use.
type Log struct {
	opt     Options
	topic   string // of notices about rejects, repairs and duplicates
	writer  *rejects.Writer
	index   *rejects.Index
	repairs rejects.Repairs
	open    unresolved.Counter
	recent  Recent

	mu       sync.Mutex
	logged   map[string]map[string]bool        // the reasons that were logged, by sink
	reported map[sinkPartition]*record.SpanSet // what this process has stored, and a lane may report again
	repaired map[rejects.Count]int64           // rejected records that were written later
	known    bool                              // the index has been loaded
	dropped  int64                             // duplicates, as the duplicate log has them
}

// New does no I/O.
func New(opt Options) *Log {
	return &Log{
		opt:      opt,
		topic:    opt.Stream + "/_trail/",
		writer:   rejects.NewWriter(rejects.Options{Bucket: opt.Bucket, Stream: opt.Stream, Node: opt.Node, Instance: opt.Instance}),
		index:    rejects.NewIndex(opt.Bucket, opt.Stream),
		repairs:  rejects.Repairs{Bucket: opt.Bucket, Stream: opt.Stream},
		logged:   map[string]map[string]bool{},
		reported: map[sinkPartition]*record.SpanSet{},
	}
}

// Index returns the index of the log, which includes the entries that this process has stored.
func (l *Log) Index() *rejects.Index { return l.index }

// Announce tells the running processes that the stored rejects, repairs or duplicates have changed.
func (l *Log) Announce() { l.opt.Notices.Post(l.topic) }

// Append stores entries, and adds them to the index. It is for offsets that a sink has lost. Use Report for rejects.
func (l *Log) Append(ctx context.Context, entries ...rejects.Entry) error {
	if err := l.writer.Append(ctx, entries); err != nil {
		return err
	}
	l.index.Add(entries...)
	return nil
}

// AppendMissed is missed.Log for this log.
func (l *Log) AppendMissed(ctx context.Context, sink string, p record.Partition, offsets record.SpanSet) (logged record.SpanSet, _ error) {
	return missed.Log(ctx, l.index, l.writer, sink, p, offsets)
}

// Run loads what other processes write to the logs, every minute unless notices show that there
// is nothing, and folds the reject log when there is enough. It returns when ctx ends.
// covered returns the offsets that a lane knows to be in its sink.
func (l *Log) Run(ctx context.Context, covered func(sink string, p record.Partition) record.SpanSet) {
	for read := (time.Time{}); ; {
		if began := time.Now(); !l.opt.Notices.Quiet(l.topic, read) {
			err := l.index.Load(ctx)
			if err == nil {
				err = errors.Join(l.LoadRepairs(ctx), l.loadDuplicates(ctx))
			}
			if err == nil {
				read = began
			} else if ctx.Err() == nil {
				l.opt.Log.Warn("the reject log cannot be read, so its counts are not shown", "error", err)
			}
		}
		full := l.index.Full()
		if err := l.index.Fold(ctx); err != nil && ctx.Err() == nil {
			l.opt.Log.Warn("reject log compaction failed; retrying in a minute", "error", err)
			full = nil
		}
		l.forget(covered)
		select {
		case <-ctx.Done():
			return
		case <-full:
		case <-time.After(time.Minute):
		}
	}
}

// Offsets reads the stored log, and returns the offsets that it has for a sink in one partition, whatever their reasons.
// It needs no running stream.
func Offsets(ctx context.Context, bucket objstore.Bucket, stream, sink string, p record.Partition) (set record.SpanSet, err error) {
	index := rejects.NewIndex(bucket, stream)
	if err := index.Load(ctx); err != nil {
		return set, err
	}
	err = index.Partitions(ctx, func(_ record.Partition, rejected *rejects.Set) {
		for _, spans := range rejected.Spans(p, sink) {
			set.Union(spans)
		}
	})
	return set, err
}
