package rejectlog

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

type sinkPartition struct {
	sink      string
	partition record.Partition
}

// Replay says how Report treats the rejects that recovery or `twgd recover` has found.
type Replay struct {
	Hide  bool // keep them out of the quarantine
	Again bool // show them even if they were shown before

	Rejected unresolved.Offsets // if not nil, it collects them
}

type replayKey struct{}

// WithReplay returns a context for the loads of a replay.
func WithReplay(ctx context.Context, r Replay) context.Context {
	return context.WithValue(ctx, replayKey{}, r)
}

// Report stores the rejects of a sink in the log, then offers them to the quarantine. A load that is
// retried reports its rejects again: each process stores and shows a record once.
func (l *Log) Report(ctx context.Context, sink string, list []sinks.Reject) error {
	fresh := l.unreported(sink, list)
	entries := make([]rejects.Entry, len(fresh))
	now := time.Now()
	for i := range fresh {
		e := &fresh[i]
		entries[i] = rejects.Entry{Partition: e.Partition, Span: record.Span{From: e.Offset, To: e.Offset + 1}, Sink: sink,
			Reason: e.Reason, Detail: e.Detail, ID: e.ID, At: now}
	}
	if len(entries) > 0 {
		defer l.Announce()
	}
	if err := l.Append(ctx, entries...); err != nil {
		return err
	}
	l.open.Add(fresh)
	l.recent.Add(sink, fresh, now)
	l.remember(sink, fresh)
	for _, e := range l.unlogged(sink, list) {
		l.opt.Log.Warn("sink rejected a record; further rejects with this reason are not logged. They stay in "+l.opt.Origin+"; see `twgd quarantine causes`",
			"sink", sink, "partition", e.Partition.String(), "offset", e.Offset, "reason", e.Reason, "detail", e.Detail)
	}
	how, _ := ctx.Value(replayKey{}).(Replay)
	if how.Rejected != nil {
		how.Rejected.AddRejects(list)
	}
	if how.Again {
		fresh = list
	}
	if l.opt.HideReplayed {
		fresh = slices.DeleteFunc(slices.Clone(fresh), func(e sinks.Reject) bool { return l.opt.Replays(sink, e.Partition, e.Offset) })
	}
	if !how.Hide {
		l.opt.Quarantine.Offer(fresh, sink)
	}
	return nil
}

// maxLogged limits the reasons per sink that are logged, because a detail may contain what a
// producer has sent.
const maxLogged = 20

// unlogged returns the first record of each reason that was not logged yet.
func (l *Log) unlogged(sink string, list []sinks.Reject) (first []sinks.Reject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	logged := l.logged[sink]
	if logged == nil {
		logged = map[string]bool{}
		l.logged[sink] = logged
	}
	for _, e := range list {
		if why := e.Why(); !logged[why] && len(logged) < maxLogged {
			logged[why] = true
			first = append(first, e)
		}
	}
	return first
}

// unreported returns the rejects that this process does not remember to have stored.
func (l *Log) unreported(sink string, list []sinks.Reject) []sinks.Reject {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(list), func(e sinks.Reject) bool {
		stored := l.reported[sinkPartition{sink, e.Partition}]
		return stored != nil && stored.Covers(record.Span{From: e.Offset, To: e.Offset + 1})
	})
}

func (l *Log) remember(sink string, list []sinks.Reject) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range list {
		at := sinkPartition{sink, list[i].Partition}
		if l.reported[at] == nil {
			l.reported[at] = &record.SpanSet{}
		}
		l.reported[at].Add(record.Span{From: list[i].Offset, To: list[i].Offset + 1})
	}
}

// maxReported limits how many spans are remembered. Beyond it the log and the quarantine may get
// records twice.
const maxReported = 100_000

// forget removes from reported what the sinks cover, because no lane reports that again.
func (l *Log) forget(covered func(sink string, p record.Partition) record.SpanSet) {
	l.mu.Lock()
	defer l.mu.Unlock()
	spans := 0
	for at, stored := range l.reported {
		var rest record.SpanSet
		there := covered(at.sink, at.partition)
		for _, s := range stored.Spans() {
			for _, missing := range there.Missing(s) {
				rest.Add(missing)
			}
		}
		l.reported[at] = &rest
		if len(rest.Spans()) == 0 {
			delete(l.reported, at)
		}
		spans += len(rest.Spans())
	}
	if spans > maxReported {
		clear(l.reported)
	}
}
