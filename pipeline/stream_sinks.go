package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/migration"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/fileranges"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// newSink creates a sink of the stream, whose raw store is in bucket. It does not connect. The caller sets the fields of
// deps that depend on who opens the sink: a lane, a rebuild, or a command that only reads.
func (s *Config) newSink(ctx context.Context, bucket objstore.Bucket, c *SinkConfig, deps sinks.Deps) (sinks.Sink, error) {
	deps.Stream = s.Name
	deps.Name = c.Name
	deps.StreamID = streamID(bucket, s.Name)
	deps.Indexed = s.traitsOf(c).Indexed
	deps.Schema = schema.FindEmbedded(bucket, s.Name)
	deps.ExactCreates = sources.Describe(s.Source.Options).Changes
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler)).With("sink", c.Name)
	return c.Options.New(ctx, deps)
}

// streamID returns what tells the stream from others of its name.
func streamID(bucket objstore.Bucket, stream string) func(context.Context) (record.ID, error) {
	return func(ctx context.Context) (id record.ID, err error) {
		hash, err := raw.Identity(ctx, bucket, stream)
		if errors.Is(err, objstore.ErrNotFound) {
			return id, nil
		}
		copy(id[:], hash[:])
		return id, err
	}
}

// openLane makes a sink and its lane. It does not connect, so a sink that is down delays nothing
// else.
func (s *Stream) openLane(ctx context.Context, o *openStream, c *SinkConfig) error {
	use := sinks.Deps{SpoolDir: s.opt.SpoolDir, Queue: s.queueOf(c), Log: s.log, NotDurable: c.relaxed, Resumes: s.resumes(o, c.Name),
		Notes: sinknotes.Notes{Bucket: o.bucket, Raw: o.raw, Stream: s.cfg.Name, Sink: c.Name}, Noted: sinknotes.Noted(o.raw, c.Name), First: sinknotes.First(o.raw)}
	if o.shared && s.opt.Peers != nil {
		use.Client, use.Peers = s.opt.client(), s.opt.Peers
	}
	sink, err := s.cfg.newSink(ctx, o.bucket, c, use)
	if err != nil {
		return fmt.Errorf("sink %s: %w", c.Name, err)
	}
	o.sinks = append(o.sinks, sink)
	suspect := func(table string) { o.suspects.Add(findings.Table{Sink: c.Name, Name: table}) }
	if reporter := ability.Of(sink).SuspectReporter; reporter != nil {
		reporter.ReportSuspects(suspect)
	}
	for _, note := range s.cfg.omissionNotes(c) {
		s.log.Warn("a query may need values that changes omit", "sink", c.Name, "reason", note)
	}
	if s.cfg.filtersSharedTable(c, sink) {
		s.log.Warn("other topics may delete the rows of a replica", "sink", c.Name, "reason", topicFilterAdvice)
	}
	count := sinks.Rows(sink.Count)
	ranges := s.cfg.ranges(o.bucket, o.raw, sink, c.Name)
	traits, shared := sink.Traits(), s.sharing(o)
	if ranges != nil || !traits.Readable() {
		count = nil
	}
	var values *schema.Values
	if c.Options.Typed() {
		values = apply.Following(s.cfg.valuesFor(o.bucket, c), sink, o.catalog)
		values.Log, values.Tables = s.log, func() []sinks.Typer { return s.cfg.typers(o.sinks) }
		values.DerivedTables = func() []sinks.Typer { return s.cfg.derivedTypers(o.sinks) }
	}
	o.tables.Tap(c.Name).WatchRenames(o.catalog)
	gate := migration.NewGate(values.Definitions())
	if traits.InOrder() || gate != nil { // only the owner of a partition feeds it
		shared = nil
	}
	options := lane.Options{
		Parent: s.cfg.parentOf(),
		Stream: s.cfg.Name, Name: c.Name, Sink: sink, Raw: o.records(), Ranges: ranges, Roll: c.Options.CommitAt(),
		Deadline: time.Duration(c.Deadline), Shared: shared, WriteOnly: traits.WriteOnly, Ordered: traits.Ordered, Queue: s.queueOf(c), MaxRecord: int64(c.MaxRecord),
		Report:       func(ctx context.Context, list []sinks.Reject) error { return o.rejects.Report(ctx, c.Name, list) },
		Accepts:      s.cfg.acceptRejects(o.bucket, c, sink),
		Admit:        s.cfg.admits(o.bucket, c.Name, sink),
		AdmitTopic:   s.cfg.admitsTopics(o, c, sink),
		Missed:       s.recordsMissed(o, c),
		Suspect:      suspect,
		Covered:      func(p record.Partition, set record.SpanSet) { o.raw.NoteCoverage(p, c.Name, set) },
		Noted:        use.Noted,
		BeforeCommit: func(ctx context.Context) bool { return o.pauses.BeforeCommit(ctx) },
		Duplicates:   s.cfg.rowFilter(o.bucket, c, sink).LeaveOut(recovery.LeaveOut(o.raw.Duplicates(), o.rejects.Index(), c.Name, count, s.log)),
		Values:       values, Table: o.tables.Tap(c.Name), NotDurable: c.relaxed, Misfits: o.misfits, Traces: s.opt.Traces,
		SkipsIDs: sync.OnceValue(func() bool { return skipsIDs(o.sinks, values) }), Gate: gate, Session: o.session, Metrics: s.opt.Metrics.Lanes, Log: s.log,
	}
	if options.Missed != nil {
		options.Dropped = func(ctx context.Context, p record.Partition, known record.SpanSet) error {
			return s.recordDropped(ctx, o, c, p, known)
		}
	}
	if slices.Contains(s.cfg.replicasWithDeletes(), c.Name) {
		options.SnapshotBegins = func(ctx context.Context, p record.Partition, offset int64) error {
			return o.findings.ReportSnapshot(ctx, c.Name, p, offset)
		}
	}
	if traits.Ordered {
		i := len(o.lanes)
		options.Lent = func(ctx context.Context, p record.Partition) bool {
			return o.lendsBacklog(i) && o.agents[i].Borrowed(ctx, p)
		}
	}
	options.Commits = s.shareCommits(ctx, o, c.Name, sink)
	if err := s.holdFormerTable(ctx, o.bucket, c, &options); err != nil {
		return err
	}
	if o.relay != nil {
		options.Moved, options.Prompt = o.relay.Notify, s.cfg.perRecord()
	} else {
		lane.AllowRereads(sink, o.raw, values, options.Table, options.MaxRecord)
		if resender := ability.Of(sink).Resender; resender != nil {
			resender.WatchRejects(func(ctx context.Context) (map[record.Partition]record.SpanSet, error) {
				return unresolved.EverRejected(ctx, o.rejects.Index(), c.Name)
			})
		}
	}
	l := s.newLane(o, c, options)
	o.replicas.Add(l, options)
	if o.lanes = append(o.lanes, l); o.relay != nil {
		o.relay.Attach(l)
	}
	return nil
}

// rowFilter returns the filter for the records that the lane of a sink reads from raw.
func (s *Config) rowFilter(bucket objstore.Bucket, c *SinkConfig, sink sinks.Sink) *rowstate.Filter {
	return rowstate.Sink{Bucket: bucket, Stream: s.Name, Name: c.Name}.Filter(rowstate.FilterOptions{
		Replaced:  s.replacedLists(c),
		HasFloors: ability.RowExpirerOf(sink) != nil && !s.Sole(),
		Retains:   ability.RowRetention(c.Options) > 0,
	})
}

// covered returns what a lane knows to be in its sink.
func (o *openStream) covered(sink string, p record.Partition) (set record.SpanSet) {
	for _, l := range o.lanes {
		if l.Name() == sink {
			set, _ = l.Coverage(p)
		}
	}
	return set
}

// ranges returns the reservations of offsets for the files of a sink, or nil if it writes no files.
func (c *Config) ranges(bucket objstore.Bucket, r *raw.Store, sink sinks.Sink, name string) sinks.FileRanges {
	if !sink.Traits().Files {
		return nil
	}
	return fileranges.New(fileranges.Options{Raw: r, Bucket: bucket, Stream: c.Name, Sink: name, Cell: int64(c.Recovery.Window)})
}

// skipsIDs returns lane.Options.SkipsIDs. If one sink needs ids, the others share its rows. Unwrapping and the
// queries of replicas make tombstones.
func skipsIDs(all []sinks.Sink, values *schema.Values) bool {
	needed := slices.ContainsFunc(all, func(s sinks.Sink) bool { return !ability.OmitsIDs(s) || sinks.KeepsLatest(s) })
	return !needed && !values.Unwrap.Debezium && !values.Unwrap.Connect
}

// valuesFor returns how values are decoded for a typed sink.
func (s *Config) valuesFor(raw objstore.Bucket, c *SinkConfig) *schema.Values {
	v := s.Decode.Values(raw, s.Name)
	switch {
	case !sinks.KeepsLatest(c.Options):
		return v
	case ability.DeletesByValue(c.Options) && ability.OverridesOf(c.Options).ReplacesKeys(): // checkOverrides rules out a query
		return v.ForReplicaByTopic(func(topic string) []string {
			if k := ability.KeyingFor(c.Options, topic); k.FromValue {
				return k.Columns
			}
			return nil
		})
	}
	return v.ForReplica(s.deletesBy(c))
}

// deletesBy is sinks.DeletesBy with the names of the stream's fields, which a query may change.
func (s *Config) deletesBy(c *SinkConfig) []string {
	columns := sinks.DeletesBy(c.Options)
	if len(columns) == 0 || s.TableOf(c) == "" {
		return columns
	}
	traits, _ := s.Definitions().TraitsOf(c.From) // Check has reported any error
	return traits.Sources(columns)
}

// acceptRejects returns what looks up the topics of `twgd sink accept-rejects`, and gives it to a sink
// that blocks topics itself.
func (s *Config) acceptRejects(raw objstore.Bucket, c *SinkConfig, sink sinks.Sink) sinks.Accepts {
	accepts := func(ctx context.Context, topic string) (bool, error) {
		return rejects.Accepted(ctx, raw, s.Name, c.Name, topic)
	}
	if blocker := ability.Of(sink).TopicBlocker; blocker != nil {
		blocker.AcceptRejects(accepts)
	}
	return accepts
}

// admits returns the lane.Options.Admit of a sink, which refuses rows of an earlier raw store.
func (c *Config) admits(raw objstore.Bucket, name string, sink sinks.Sink) func(context.Context, record.Partition) error {
	if check := earlier.For(raw, c.Name, c.Source.Options, name, sink); check != nil {
		return check.Admit
	}
	return nil
}

// handOverTime limits how long the next owner of a partition waits for a sink that is fed in order.
const handOverTime = 3 * time.Second

// handOver returns the IntakeOptions.HandOver of a stream, or nil if it has no sink that is fed in order. It
// waits for the last rows of those sinks and stores their coverage, so that the next owner does not
// send the rows again.
func (o *openStream) handOver() func(context.Context, []record.Partition) {
	if !slices.ContainsFunc(o.lanes, (*lane.Lane).InOrder) {
		return nil
	}
	return func(ctx context.Context, partitions []record.Partition) {
		ctx, cancel := context.WithTimeout(ctx, handOverTime)
		defer cancel()
		sending, stop := context.WithTimeout(ctx, handOverTime*2/3)
		defer stop()
		for _, l := range o.lanes {
			for _, p := range partitions {
				for l.InOrder() && len(l.Holding(p)) > 0 && retry.Sleep(sending, 5*time.Millisecond) == nil {
				}
			}
		}
		o.raw.FlushNotes(ctx)
	}
}
