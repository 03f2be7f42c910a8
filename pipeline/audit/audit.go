package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Raw is the part of the raw store that an audit reads.
type Raw interface {
	Partitions(ctx context.Context) ([]record.Partition, error)
	Earlier(ctx context.Context, p record.Partition) (record.Partition, bool, error)
	Head(ctx context.Context, p record.Partition) (sinks.Head, error)
	Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error
	Written(ctx context.Context, p record.Partition, offset int64) (time.Time, bool, error)
	Segments(ctx context.Context, p record.Partition) ([]raw.Segment, error)
	NotedCoverage(ctx context.Context, p record.Partition, sink string) (record.SpanSet, error)
	Duplicates() *raw.DuplicateLog
}

// Broker returns what the source has now.
type Broker interface {
	// Ranges returns the start and end of the log of every partition that the stream reads.
	Ranges(ctx context.Context) (map[record.Partition]record.Span, error)
}

// Sink is one sink of the stream.
type Sink struct {
	Name     string
	Deadline time.Duration
	Sink     sinks.Sink
	Ranges   sinks.FileRanges // nil if the sink writes no files

	WriteOnly bool   // see sinks.Traits
	Table     *Table // nil unless the sink takes a derived table

	ExpectRowsFor time.Duration // rows of older records may have been deleted; 0 if none may
	Retain        time.Duration // the configured period of a table sink's option retain, or 0
	Settings      string        // identifies all that determines its rows; another value invalidates the checkpoint
	Edited        bool          // it has rows that were written with other settings
	AwaitsApply   bool          // and an apply has yet to rewrite them
	HalfEdited    bool          // and it has begun, so that the recorded queries are ahead of some rows
}

// Options configures the audit of one stream.
type Options struct {
	Stream  string
	File    string // the configuration file, for commands in the report
	Program string // the name of the program, for the same; empty: twgd
	Raw     Raw
	Bucket  objstore.Bucket // raw's bucket, which also has the reject log and the checkpoints
	Broker  Broker
	Sinks   []Sink

	// Reread is nil unless the stream has no raw store. It reads the source as Raw.Read reads raw.
	Reread func(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error
	// Journal is nil unless twgd numbers the records of such a stream. It then has the offsets that Broker lacks.
	Journal Broker

	Retains    bool          // raw deletes old records, so that duplicates may have lost their originals
	RetainsFor time.Duration // raw deletes no younger record

	Full   bool // read all segments, even if an earlier audit has read them
	Rows   bool // count the rows in the sinks, which reads all of raw
	Rules  Rules
	Window int64 // offsets per count when missing rows are located

	SkipSource bool     // compare only raw and the sinks
	SkipSinks  []string // names of sinks that are not audited

	Values     bool           // compare the values in the sinks with raw
	Sample     Sample         // limits that comparison
	Decode     *schema.Values // how to decode records for typed rows
	HideValues bool           // keep values out of the report

	// Confirm takes a second look before it reports a difference in a sink, and updates the sinks' checkpoints.
	Confirm bool
	// Since limits Values to the records that raw got from then on.
	Since time.Time
	// Incremental limits Values to the offsets that the checkpoint lacks, and a rotating share of the others.
	Incremental bool
	// Budget makes an incremental audit fit into a node. It uses one core, and starts no further comparison after
	// this time. It reads only the parts of raw that it compares, and a backlog is no finding.
	Budget time.Duration

	EndToEnd bool   // also compare the source's records with raw; Sample limits that too
	Source   Source // how to read them
	// Open has the stream's open findings. For those about missed tombstones, EndToEnd compares replicas with the source.
	Open []change.Finding

	Now      func() time.Time
	Progress func(what string) // called with the current step

	// Replaced names, for each replica, the lists of package replaced whose records have no rows.
	Replaced map[string][]string
	// Unfilled names, for each sink of a derived table, the columns that are no longer decoded. Their values in
	// existing rows are not compared.
	Unfilled map[string][]string
}

// auditor is a running audit.
type auditor struct {
	definitions *tabledef.Catalog // may be nil

	Options
	facts Facts
	trail *rejects.Index
	notes *raw.DuplicateLog
	cores int
	began time.Time

	// While partitions are read at once, mu guards the facts that do not belong to one partition.
	mu       sync.Mutex
	counting *semaphore.Weighted // of countingMemory; held while a sink counts rows, which may scan a table

	first       *firstLook         // nil unless this is the second look
	checkpoints []proof.Checkpoint // in the order of Sinks
	erasures    rowstate.Erasures  // with their totals so far

	rejects  bool // the reject log has entries
	compared bool // compareValues has ended

	originals *originals // nil if raw is not read completely, or nothing was dropped
}

// Run gathers the facts and judges them. It returns an error only if raw cannot be read. All other
// problems are in the report.
func Run(ctx context.Context, o Options) (Report, error) {
	a := newAuditor(o)
	memos := a.loadMemos(ctx)
	defer a.saveMemos(ctx, memos)
	if err := a.gather(ctx); err != nil {
		return Report{}, err
	}
	report := Judge(a.facts, o.Rules)
	if !o.Confirm {
		return report, nil
	}
	if first := doubts(a.facts, report); first != nil {
		a = newAuditor(o)
		a.first = first
		a.Progress("taking a second look")
		if err := a.gather(ctx); err != nil {
			return Report{}, err
		}
		report = Judge(a.facts, o.Rules)
	}
	if err := a.saveCheckpoints(ctx, &report); err != nil && o.Incremental {
		report.Notes = append(report.Notes, "the checkpoint was not stored, so the next audit compares the same offsets: "+err.Error())
	}
	return report, nil
}

// Gather reads the source, raw, the sinks and the logs. The order makes the comparison valid while
// a node is running: first the end of raw's chains, which limits the audit; then the sinks; then
// the reject log and the duplicate log, which are always ahead of coverage; and again the end of
// the chains, which no sink can exceed.
func Gather(ctx context.Context, o Options) (Facts, error) {
	a := newAuditor(o)
	err := a.gather(ctx)
	return a.facts, err
}

func newAuditor(o Options) *auditor {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Progress = serialized(o.Progress)
	if o.Window <= 0 {
		o.Window = 100_000
	}
	a := &auditor{Options: o, definitions: definitionsOf(&o), cores: runtime.GOMAXPROCS(0), began: time.Now()}
	a.counting = semaphore.NewWeighted(countingMemory)
	if o.Budget > 0 {
		a.cores = 1
	}
	a.facts = Facts{Stream: o.Stream, File: o.File, Program: o.Program, At: o.Now(), Rows: o.Rows, Values: o.Values, inNode: o.Budget > 0, incremental: o.Incremental}
	a.Sinks = slices.DeleteFunc(slices.Clone(o.Sinks), func(s Sink) bool {
		skip := slices.Contains(o.SkipSinks, s.Name)
		if skip {
			a.facts.SinksSkipped = append(a.facts.SinksSkipped, s.Name)
		}
		return skip
	})
	a.trail, a.notes = rejects.NewIndex(o.Bucket, o.Stream), o.Raw.Duplicates()
	return a
}

// serialized returns a function for concurrent use that calls progress, which may be nil.
func serialized(progress func(string)) func(string) {
	var calling guard.LongLock
	return func(what string) {
		if progress != nil {
			calling.Lock()
			defer calling.Unlock()
			progress(what)
		}
	}
}

func (a *auditor) gather(ctx context.Context) error {
	a.readOriginals(ctx)
	if err := a.listRaw(ctx); err != nil {
		return err
	}
	a.askBroker(ctx)
	a.findStaleTables(ctx)
	a.findPossibleGaps(ctx)
	a.readForgotten(ctx)
	a.skipArchivedHeads()
	a.loadCheckpoints(ctx)
	a.askSinks(ctx)
	a.findEarlierRows(ctx)
	if err := a.holdings(ctx); err != nil {
		return err
	}
	a.readTrail(ctx)
	if err := a.readRestores(ctx); err != nil {
		return err
	}
	if a.Reread != nil {
		a.useSource(ctx)
	}
	a.countNotes(ctx)
	if err := a.readPartitions(ctx, a.finish); err != nil {
		return err
	}
	a.findOrphans()
	a.readDedupHistory(ctx)
	a.compareValues(ctx)
	if err := a.finishChains(ctx); err != nil {
		return err
	}
	a.countExpired(ctx)
	a.countOverdue(ctx)
	if a.first != nil {
		a.facts.source = a.first.facts.source
		for _, r := range a.first.facts.Archived {
			a.noteArchived(r)
		}
	} else if a.EndToEnd && !a.facts.Sole { // without raw, the values are compared with the source
		a.compareSource(ctx)
	}
	a.findUndeletedRows(ctx)
	if a.Rules.Strict && a.Source.Read != nil && !a.facts.Sole {
		a.dateUnread(ctx)
	}
	if a.Confirm {
		a.findRewrites(ctx)
	}
	return ctx.Err()
}

// readOriginals reads the originals of dropped duplicates, if all of raw will be read. Errors are
// reported later, when the duplicate log is counted.
func (a *auditor) readOriginals(ctx context.Context) {
	if !a.Rows && !a.Full || a.Retains {
		return
	}
	a.Progress("reading the duplicate log")
	if partitions, err := a.Raw.Partitions(ctx); err == nil {
		a.originals = gather(ctx, a.notes, partitions)
	}
}

// listRaw lists the partitions in raw and the ends of their chains.
func (a *auditor) listRaw(ctx context.Context) error {
	a.Progress("listing raw")
	partitions, err := a.Raw.Partitions(ctx)
	if errors.Is(err, avrofile.ErrDamaged) {
		a.facts.Damage = append(a.facts.Damage, err.Error())
	} else if err != nil {
		return fmt.Errorf("listing raw: %w", err)
	}
	for _, p := range partitions {
		a.facts.Partitions = append(a.facts.Partitions, PartitionFacts{Partition: p})
	}
	return a.eachPartition(ctx, func(ctx context.Context, f *PartitionFacts) error {
		head, err := a.Raw.Head(ctx, f.Partition)
		f.Chain = &Chain{Genesis: head.Genesis, Next: head.Next, End: head.Next}
		switch {
		case errors.Is(err, avrofile.ErrDamaged):
			f.Chain.Damage = []string{err.Error()}
		case errors.Is(err, objstore.ErrArchived):
			a.noteArchived(ArchivedRange{Partition: f.Partition, Reason: err.Error()})
		case err != nil:
			return err
		default:
			a.findRouteStart(ctx, f)
		}
		return nil
	})
}

// partition returns the entry of p, and adds one if there is none.
func (a *auditor) partition(p record.Partition) *PartitionFacts {
	i := slices.IndexFunc(a.facts.Partitions, func(f PartitionFacts) bool { return f.Partition == p })
	if i < 0 {
		i = len(a.facts.Partitions)
		a.facts.Partitions = append(a.facts.Partitions, PartitionFacts{Partition: p})
	}
	return &a.facts.Partitions[i]
}

// readForgotten notes which records were removed on request: raw has their offsets without them.
func (a *auditor) readForgotten(ctx context.Context) {
	erasures, err := rowstate.LoadErasures(ctx, a.Bucket, a.Stream)
	a.erasures = erasures
	var partitions []record.Partition
	for _, f := range a.facts.Partitions {
		partitions = append(partitions, f.Partition)
	}
	for i, r := range erasures.Requests {
		sum, steps, rerr := r.Status(ctx, a.Bucket, a.Stream, partitions)
		err = errors.Join(err, rerr)
		erasures.Requests[i].Totals = sum
		waits := r.Ended.IsZero() && len(steps[forget.Sinks])+len(steps[forget.Done]) < len(partitions)
		a.facts.Forgotten = append(a.facts.Forgotten, Forgotten{At: r.Created, Reason: r.Reason, Records: sum.Records, Rows: sum.AllRows(),
			Waits: waits, Incomplete: sum.Incomplete(), ended: !r.Ended.IsZero()})
	}
	for _, s := range a.Sinks {
		if text := forget.UntracedWarning(erasures.Requests, a.Replaced[s.Name]); text != "" {
			a.facts.untraced = append(a.facts.untraced, "sink "+s.Name+": "+text)
		}
	}
	if err != nil {
		a.facts.ForgetLog = err.Error()
	}
}

func (a *auditor) askBroker(ctx context.Context) {
	if a.facts.SourceSkipped = a.SkipSource; a.SkipSource {
		return
	}
	a.Progress("querying the source")
	ranges, err := a.sourceRanges(ctx)
	if a.facts.SourceSkipped = errors.Is(err, errors.ErrUnsupported); a.facts.SourceSkipped {
		a.probeSource(ctx)
		return
	}
	a.facts.Topics = sources.TopicErrors(err)
	if err != nil && !onlyTopicErrors(err) {
		a.facts.Broker = err.Error()
	} else if a.Source.CheckCluster != nil {
		if err := a.Source.CheckCluster(ctx); err != nil {
			a.facts.Broker = err.Error()
			return
		}
	}
	for _, p := range slices.SortedFunc(maps.Keys(ranges), record.Partition.Compare) {
		r := ranges[p]
		a.partition(a.chainOf(ctx, p)).Log = &r
	}
}

// probeSource handles a source without offsets to compare. Unless senders push to it, it must at
// least be readable, or raw may be far behind it.
func (a *auditor) probeSource(ctx context.Context) {
	a.facts.SourceWithoutOffsets = true
	if c, ok := a.Broker.(sources.Config); ok && sources.Describe(c).Position != sources.PositionInSender {
		if err := c.Probe(ctx); err != nil && !errors.Is(err, sources.ErrNothingSelected) {
			a.facts.Broker = err.Error()
		}
	}
}

// onlyTopicErrors reports whether missing or unauthorized topics are the only causes of err.
func onlyTopicErrors(err error) bool {
	switch e := err.(type) {
	case *sources.TopicError:
		return true
	case interface{ Unwrap() error }:
		return onlyTopicErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(err error) bool { return !onlyTopicErrors(err) })
	}
	return false
}

// chainOf returns what raw calls a partition of the source. They differ if the chain is older than
// the topic's id.
func (a *auditor) chainOf(ctx context.Context, p record.Partition) record.Partition {
	if slices.ContainsFunc(a.facts.Partitions, func(f PartitionFacts) bool { return f.Partition == p }) {
		return p
	}
	earlier, ok, err := a.Raw.Earlier(ctx, p)
	if err != nil {
		a.facts.Broker = err.Error()
	}
	if ok {
		return earlier
	}
	return p
}

// askSinks opens the sinks.
func (a *auditor) askSinks(ctx context.Context) {
	for i, s := range a.Sinks {
		a.Progress("connecting to sink " + s.Name)
		f := SinkFacts{Name: s.Name, Files: s.Ranges != nil, WriteOnly: s.WriteOnly, Derived: s.Table != nil,
			edited: s.Edited, awaitsApply: s.AwaitsApply, halfEdited: s.HalfEdited, soundAtFirst: a.first != nil && !a.suspect(i)}
		if s.Table != nil {
			f.tap = s.Table.Tap
		}
		if s.Sink != nil {
			f.Ordered, f.Unreadable = s.Sink.Traits().Ordered, s.Sink.Traits().Unreadable
			can := ability.Of(s.Sink)
			f.rewritable, f.replays = can.FileRewriter != nil || can.TableRewriter != nil, s.Sink.Traits().Replays
		}
		if !f.Files && !f.WriteOnly { // a file sink can be read without Open, which would write a probe
			f.fault(s.Sink.Open(ctx))
		}
		a.facts.Sinks = append(a.facts.Sinks, f)
	}
	slices.SortStableFunc(a.facts.Partitions, func(x, y PartitionFacts) int { return x.Partition.Compare(y.Partition) })
}

// fault records why a sink cannot be read. Damage in raw's store, such as in the sink's file
// ranges, counts as Refuse and not as Away, because it does not pass with time.
func (f *SinkFacts) fault(err error) {
	switch {
	case err == nil || f.Away != "" || f.Refuse != "":
	case errors.Is(err, sinks.ErrNotCreated):
		f.Fresh = reason(err)
	case sinks.KindOf(err) == sinks.Blocked, errors.Is(err, avrofile.ErrDamaged):
		f.Refuse, f.denied = reason(err), diagnosis.IsDenied(err)
		f.mendable = errors.Is(err, remedy.ErrApply)
		f.awaitsApply = f.awaitsApply || errors.Is(err, remedy.ErrConvert)
		f.damaged = errors.Is(err, avrofile.ErrDamaged) || isDropped(err)
	default:
		f.Away = reason(err)
	}
}

func reason(err error) string {
	var fault *sinks.Error
	if errors.As(err, &fault) {
		return fault.Reason
	}
	return err.Error()
}

// holdings reads what raw notes of the sinks, then their own coverage, which is never behind that, and then the ends of raw.
func (a *auditor) holdings(ctx context.Context) error {
	if err := a.eachPartition(asof.Now(ctx), a.expect); err != nil {
		return err
	}
	a.examine(ctx)
	for i := range a.Sinks {
		if err := a.readCoverage(ctx, i); err != nil {
			return err
		}
		if err := a.readFloors(ctx, i); err != nil {
			return err
		}
	}
	return a.eachPartition(asof.Now(ctx), func(ctx context.Context, f *PartitionFacts) error {
		if f.Chain == nil {
			return nil
		}
		for i := range a.Sinks {
			a.readDeleted(ctx, i, f)
		}
		head, err := a.Raw.Head(ctx, f.Partition)
		if errors.Is(err, avrofile.ErrDamaged) {
			return nil
		}
		f.Chain.End = max(f.Chain.Next, head.Next)
		return err
	})
}

// eachPartition calls f for several partitions at once, and stops at an error.
func (a *auditor) eachPartition(ctx context.Context, f func(context.Context, *PartitionFacts) error) error {
	return guard.ForEach(ctx, guard.Requests, a.allPartitions(), f)
}

func (a *auditor) allPartitions() []*PartitionFacts {
	all := make([]*PartitionFacts, len(a.facts.Partitions))
	for i := range all {
		all[i] = &a.facts.Partitions[i]
	}
	return all
}

// expect finds what each sink should have of a partition.
func (a *auditor) expect(ctx context.Context, f *PartitionFacts) (err error) {
	f.Sinks = make([]Holding, len(a.Sinks))
	for i, s := range a.Sinks {
		h := &f.Sinks[i]
		h.Young, h.progress = Never, a.checkpoints[i].Partitions[f.Partition.Path()]
		a.readNoted(ctx, i, f)
		if s.ExpectRowsFor > 0 && err == nil {
			h.unexpected, err = a.storedBefore(ctx, f, a.facts.At.Add(-s.ExpectRowsFor))
			h.Deleted.To = h.unexpected
		}
	}
	if !a.Since.IsZero() && err == nil {
		f.since, err = a.storedBefore(ctx, f, a.Since)
	}
	return err
}

// storedBefore returns the end of the offsets that raw got before t, or 0 if it has none of them.
func (a *auditor) storedBefore(ctx context.Context, f *PartitionFacts, t time.Time) (int64, error) {
	if f.Chain == nil {
		return 0, nil
	}
	end, err := sinks.StoredBefore(ctx, archivedIsOld{a.Raw}, f.Partition, record.Span{From: f.Chain.Genesis, To: f.Chain.Next}, t, a.Now())
	if errors.Is(err, avrofile.ErrDamaged) || err == nil && end == f.Chain.Genesis { // reading raw reports damage
		return 0, nil
	}
	return end, err
}

func (a *auditor) readTrail(ctx context.Context) {
	a.Progress("reading the reject log")
	at := map[record.Partition]*PartitionFacts{}
	for i := range a.facts.Partitions {
		f := &a.facts.Partitions[i]
		at[f.Partition] = f
		for n := range f.Sinks {
			h := &f.Sinks[n]
			h.Trail = rowstate.Excused{rowstate.Deleted: record.NewSpanSet(h.Coverage.Missing(h.Deleted)...)}
		}
	}
	a.trailFault(a.trail.Load(ctx))
	a.trailFault(a.trail.Partitions(ctx, func(p record.Partition, missing *rejects.Set) {
		a.rejects = true
		if f := at[p]; f != nil {
			for i, s := range a.Sinks {
				f.Sinks[i].misses(missing.Spans(p, s.Name))
				f.Sinks[i].misses(missing.Spans(p, ""))
			}
		}
	}))
}

// misses adds what the reject log names.
func (h *Holding) misses(spans map[string]record.SpanSet) {
	for reason, set := range spans {
		h.excused().Add(reason, set)
	}
}

// trailFault records an error of the reject log.
func (a *auditor) trailFault(err error) {
	if err == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.facts.Trail = err.Error()
	if errors.Is(err, avrofile.ErrDamaged) && !slices.Contains(a.facts.Damage, err.Error()) {
		a.facts.Damage = append(a.facts.Damage, err.Error())
	}
}

// readers returns the number of partitions whose records are read at once. An audit in a node uses one core, and a
// source is read again over one connection.
func (a *auditor) readers() int {
	if a.Budget > 0 || a.facts.Sole {
		return 1
	}
	return guard.Requests
}

// readPartitions calls a function that reads records for each partition, and sorts what it has found.
func (a *auditor) readPartitions(ctx context.Context, read func(context.Context, *PartitionFacts) error) error {
	damage, archived := len(a.facts.Damage), len(a.facts.Archived)
	err := guard.ForEach(asof.Now(ctx), a.readers(), a.allPartitions(), read)
	slices.Sort(a.facts.Damage[damage:])
	a.sortArchived(archived)
	return err
}

// finish calls compare. If that fails and retention has moved the beginning of the chain since the
// audit began, it compares what is left.
func (a *auditor) finish(ctx context.Context, f *PartitionFacts) error {
	c := f.Chain
	if c == nil {
		return nil
	}
	for {
		err := a.compare(ctx, f)
		if err == nil && len(c.Damage) == 0 {
			return nil
		}
		head, herr := a.Raw.Head(ctx, f.Partition)
		first := min(head.Genesis, c.Next)
		if herr != nil || first <= c.Genesis {
			return err
		}
		gaps := c.Gaps
		*c = Chain{Genesis: first, Next: c.Next, End: c.End}
		if a.facts.Sole { // they are not found by reading
			c.Gaps = gaps
		}
		for i := range f.Sinks {
			f.Sinks[i].Uncount, f.Sinks[i].corruptFrom = "", nil
		}
		f.Dropped, err = a.notes.Count(ctx, f.Partition, record.Span{From: first, To: c.Next})
		a.notesFault(err)
	}
}

// compare reads the chain, and the facts that need the reject log.
func (a *auditor) compare(ctx context.Context, f *PartitionFacts) error {
	for i := range f.Sinks {
		if a.readsAll() || a.Sample != (Sample{}) || a.Rules.Strict { // it may scan a table, which a plain audit avoids
			a.findRepaired(ctx, f, i)
		}
		if s := a.sinkFacts(i); s.Files && s.Away == "" && s.Refuse == "" {
			if err := a.addEmpty(ctx, f, i); err != nil {
				return err
			}
			if err := a.findWithoutRows(ctx, f, &f.Sinks[i]); err != nil {
				return err
			}
		}
		if a.Rules.Strict {
			if err := a.tryQueries(ctx, f, i); err != nil {
				return err
			}
		}
	}
	a.readNotes(ctx, f)
	counters := a.counters(ctx, f)
	if counters != nil || !a.facts.Sole && (a.Budget == 0 || a.EndToEnd) {
		if err := a.readChain(ctx, f, counters); err != nil {
			return err
		}
	}
	for i := range a.Sinks {
		if err := a.young(ctx, f, &f.Sinks[i], a.Sinks[i].Deadline); err != nil {
			return err
		}
		if counters != nil {
			a.countRows(ctx, f, i, counters[i])
		}
	}
	return nil
}
