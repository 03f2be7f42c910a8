package pipeline

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/pipeline/internal/completeness"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/intake"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcestore"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// This file connects a stream to package completeness, which finds the time through which each table is complete.

// The reasons for which a sink never has such a time.
const (
	noTimeForSource = "unknown for this source"
	noTimeForSink   = "unknown for this kind of sink"
	noTimeForSole   = "unknown for a stream without raw"
)

// timedSinks lists the kinds of sinks that implement complete.Store.
var timedSinks = []string{"iceberg", "delta", "postgres", "parquet", "files"}

// whyNoTimes returns "" if the stream can tell through what time its tables are complete.
func (s *Config) whyNoTimes() string {
	_, hasPositions := s.Source.Options.(complete.Source)
	listens := s.perNode() && (s.Source.Kind == "http" || s.Source.Kind == "flight")
	switch {
	case !hasPositions && !listens:
		return noTimeForSource
	case s.Sole():
		return noTimeForSole
	}
	return ""
}

// whyNoTime is whyNoTimes for one sink.
func (s *Config) whyNoTime(c *SinkConfig) string {
	if !slices.Contains(timedSinks, c.Kind) {
		return noTimeForSink
	}
	return s.whyNoTimes()
}

// minHeartbeat is the shortest heartbeat. Times are confirmed only twice a minute.
const minHeartbeat = time.Minute

func (s *Config) checkHeartbeat(d *config.File, path string, c *SinkConfig) {
	switch why := s.whyNoTime(c); {
	case c.Heartbeat == 0:
	case why != "":
		d.Problem(path, config.Problem{Text: "has no effect, because the time through which the sink is complete is " + why + "; remove it"})
	case time.Duration(c.Heartbeat) < minHeartbeat:
		d.Problem(path, config.Problem{Found: d.Shown(path, c.Heartbeat.String()), Text: "must be 0s, or at least 1m"})
	}
}

// gapStore returns nil if no time depends on the stream's gaps.
func (s *Config) gapStore(bucket objstore.Bucket) *gaps.Store {
	if s.whyNoTimes() != "" {
		return nil
	}
	return &gaps.Store{Bucket: bucket, Stream: s.Name}
}

// beforeGap marks offsets that raw is about to record as lost.
func (o *openStream) beforeGap(ctx context.Context, p record.Partition, lost record.Span) error {
	return o.gaps.Mark(ctx, gaps.Of(p, lost, ""))
}

// beginGaps spares a new stream the search for the losses of earlier releases. It precedes the stream's first start.
func (o *openStream) beginGaps(ctx context.Context) error {
	if o.gaps == nil {
		return nil
	}
	if _, err := o.raw.Cluster(ctx); !errors.Is(err, objstore.ErrNotFound) {
		return nil // the next request reports any other error
	}
	return o.gaps.SetSurveyed(ctx, true)
}

// trackerOptions returns the options that nodes and commands share.
func (s *Config) trackerOptions(bucket objstore.Bucket, store *raw.Store, client string) completeness.Options {
	marks := s.gapStore(bucket)
	opt := completeness.Options{Stream: s.DisplayName(), Raw: store, Gaps: marks, Survey: func(ctx context.Context) error { return marks.Survey(ctx, store) }}
	if source, ok := s.Source.Options.(complete.Source); ok {
		_, _, topics, pattern := s.Source.Options.Reads()
		opt.Split = s.split()
		opt.Topics, opt.Discovers = topics, pattern != "" || len(topics) == 0 || opt.Split != nil
		opt.Source = source.NewPositions(complete.Deps{Client: client, State: sourcestore.New(bucket, s.Name),
			Cursor: func(ctx context.Context, topic string) (string, error) { return cursorOf(ctx, store, topic) }})
	}
	return opt
}

// cursorOf implements complete.Deps.Cursor.
func cursorOf(ctx context.Context, store *raw.Store, topic string) (string, error) {
	chains, err := store.Chains(raw.Polling(ctx))
	i := slices.IndexFunc(chains, func(p record.Partition) bool { return p.Topic == topic })
	if err != nil || i < 0 {
		return "", err
	}
	return intake.Cursor(ctx, store, chains[i])
}

// tableNames returns the completeness.SinkOptions.TableOf of a sink. The folder of each topic counts as a table.
func tableNames(sink sinks.Sink) func(topic string) string {
	if sink.Traits().Files {
		return func(topic string) string { return topic }
	}
	return func(topic string) string { return ability.TableName(sink, topic) }
}

// timeTracker returns the value of openStream.times, and sets openStream.timed.
func (s *Stream) timeTracker(o *openStream) *completeness.Tracker {
	o.timed = make([]*completeness.Sink, len(o.lanes))
	var all []*completeness.Sink
	for i := range s.cfg.Sinks {
		if s.cfg.whyNoTime(&s.cfg.Sinks[i]) == "" && ability.Of(o.sinks[i]).TimeStore != nil && !s.opt.fillsOnly() {
			o.timed[i] = s.timedSink(o, i)
			all = append(all, o.timed[i])
		}
	}
	if len(all) == 0 {
		return nil
	}
	opt := s.cfg.trackerOptions(o.bucket, o.raw, s.opt.client())
	opt.Sinks, opt.Wake, opt.Log = all, o.changed, s.log
	opt.Surveys = func() bool { return s.keptTopics(o, oneTable) != nil }
	return completeness.New(opt)
}

func (s *Stream) timedSink(o *openStream, i int) *completeness.Sink {
	c, l, can := &s.cfg.Sinks[i], o.lanes[i], ability.Of(o.sinks[i])
	return completeness.NewSink(completeness.SinkOptions{
		Name: c.Name, Store: can.TimeStore, Ranges: l.Ranges(), TableOf: tableNames(o.sinks[i]),
		Heartbeat: time.Duration(c.Heartbeat), RollAge: c.Options.CommitAt().Age,
		Keeps: func(tableOf func(string) string) func(string) bool {
			if can.PerTopic == nil && l.Ranges() != nil { // the status has one time for all its folders
				tableOf = oneTable
			}
			return s.keptTopics(o, tableOf)
		},
		Unavailable: func() string {
			paused, _ := l.Paused()
			switch {
			case paused:
				return "the sink is paused"
			case o.session.Progress().Text != "":
				return "an apply or a rebuild has not finished"
			case !l.Reached():
				return "the sink has not been opened yet"
			}
			return o.findings.Unknown()
		},
		Outage:   l.Outage,
		Findings: func() []Finding { return s.describeFindings(o, i) },
		Paused: func() bool {
			paused, _ := l.Paused()
			return paused
		},
		Suspect: func(table string) { o.suspects.Add(findings.Table{Sink: c.Name, Name: table}) },
		Enter:   func(ctx context.Context) (func(bool), error) { return o.session.Enter(ctx, c.Name) },
	}, can.TimeCarrier)
}

func oneTable(string) string { return "" }

// keptTopics implements completeness.SinkOptions.Keeps. A table's keeper is the node that would be its committer. The
// keeper of the stream as a whole takes the tables whose partitions have no running owner. A standalone node cannot tell
// whether another owner runs, so it keeps all tables.
func (s *Stream) keptTopics(o *openStream, tableOf func(topic string) string) func(topic string) bool {
	if o.exclusive() || s.opt.standalone() {
		return func(string) bool { return true }
	}
	owners, _ := o.ownerNodes()
	gone := func(node string) bool { return node != s.opt.Node && s.opt.Peers.Of(node).Gone() }
	keepers := committer.Keepers(owners, tableOf, gone)
	fallback := committer.Keepers(owners, oneTable, gone)[""]
	if fallback != s.opt.Node && !slices.Contains(slices.Collect(maps.Values(keepers)), s.opt.Node) {
		return nil
	}
	return func(topic string) bool { return cmp.Or(keepers[tableOf(topic)], fallback) == s.opt.Node }
}
