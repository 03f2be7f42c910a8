package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/dedup"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/stall"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// LoadProgress describes a stream that runs with Options.Once.
type LoadProgress struct {
	Stream   string         `json:"stream"`
	Records  int64          `json:"records"` // stored in raw by this process
	Unread   Count          `json:"unread"`  // offsets that the source still has; null if unknown
	Sinks    []SinkProgress `json:"sinks"`
	Rejected int64          `json:"rejected"` // by all sinks, since the stream's first start
	Done     bool           `json:"done"`     // false if the load or its maintenance was cut short

	Gaps  int64          `json:"gaps"`            // recorded in raw by this process
	Files *sources.Tally `json:"files,omitempty"` // nil unless the source reads files
	Dedup *dedup.Summary `json:"dedup,omitempty"` // nil without dedup

	// Findings has what is known to be wrong with the tables, whichever run has found it.
	Findings []Finding `json:"findings,omitempty"`

	// ErasureOpen says that a forget request is unfinished, usually because raw's logs still hold the records.
	ErasureOpen bool `json:"erasure_open,omitempty"`
	// MaintenanceError says why maintenance that was due has failed. CheckLoad returns it as an error.
	MaintenanceError string `json:"maintenance_error,omitempty"`

	empty  bool  // raw has never had an offset
	stored bool  // raw has everything
	halted error // why the source cannot be read to its end; the load then finishes what precedes it
	sample stall.Sample
}

// SinkProgress is one sink of a LoadProgress.
type SinkProgress struct {
	Name    string `json:"name"`
	Pending int64  `json:"pending"` // offsets in raw that it lacks; after a finished load, of partitions that were not read

	// What this process has committed.
	Rows     int64 `json:"rows"`
	Rejected int64 `json:"rejected"`               // records
	Misfits  int64 `json:"misfits"`                // values that did not reach a column of their own
	Merged   int64 `json:"merged_rows,omitempty"`  // as in SinkStatus
	Removed  int64 `json:"removed_rows,omitempty"` // by truncates and new snapshots
	// Absent describes a field that the sink's queries name and that no record has had, or a pattern of theirs that matches no topic.
	Absent string `json:"absent,omitempty"`
}

const (
	loadEvery = 100 * time.Millisecond
	// finalRoll replaces a longer roll age once a lane has read everything, since no more rows will come.
	finalRoll = 500 * time.Millisecond
	// backlogRoll replaces it while raw has everything and the lane is still reading. Commits are then the only sign
	// of progress, so this must be shorter than the limits of package stall.
	backlogRoll = 5 * time.Second
)

// AwaitLoad waits until raw and all sinks have what the source had at the start, and then does the
// maintenance that is due. The stream must be running with Options.Once. AwaitLoad calls report often,
// and fails if the stream stops making progress. At Options.Until, it returns without Done.
func (s *Stream) AwaitLoad(ctx context.Context, report func(LoadProgress)) (LoadProgress, error) {
	p, err := s.awaitRecords(ctx, report)
	var unchecked error
	if o, _ := s.state(); o != nil && p.Done {
		unchecked = o.countLeftOut(ctx, &p)
	}
	if ctx.Err() == nil {
		s.maintainAfter(ctx, &p, err != nil)
	}
	if unchecked != nil {
		p.Done, err = false, unchecked
	}
	if s.Recount(&p); err == nil && !p.Done {
		err = ctx.Err()
	}
	if err != nil {
		return p, fmt.Errorf("stream %s: %w", s.cfg.Name, err)
	}
	return p, nil
}

// maxLoadEvery bounds the pause between two checks of a load. It grows with the time that a check takes, because that
// of thousands of partitions would otherwise take much of the CPU.
const maxLoadEvery = time.Second

func (s *Stream) awaitRecords(ctx context.Context, report func(LoadProgress)) (LoadProgress, error) {
	var ends map[record.Partition]int64
	var watch stall.Watch
	until, limited := s.opt.Until, ctx
	if !until.IsZero() {
		var cancel context.CancelFunc
		limited, cancel = context.WithDeadline(ctx, until)
		defer cancel()
		until = until.Add(-time.Until(until) / 10) // so that a lasting backlog does not prevent maintenance
	}
	for {
		began := time.Now()
		p := s.loadProgress(limited, &ends)
		pause := min(max(loadEvery, 10*time.Since(began)), maxLoadEvery)
		if o, why := s.state(); o == nil && why.state == "stopped" {
			return p, errors.New(why.reason)
		}
		if p.Done {
			p.Done = p.halted == nil
			return p, p.halted
		}
		report(p)
		p.sample.Records = p.Records
		if err := watch.Check(p.sample, time.Now()); err != nil {
			return p, err
		}
		if !until.IsZero() && !time.Now().Before(until) {
			return p, watch.Expired(time.Now())
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return p, err
		}
	}
}

// Recount updates the counts of what this process has stored and committed. It may be called after Run.
func (s *Stream) Recount(p *LoadProgress) {
	if o, _ := s.state(); o != nil {
		st := s.ask(o)
		p.Records, p.Gaps = max(p.Records, st.records), max(p.Gaps, st.gaps)
		if d := st.Dedup; d != nil {
			p.Dedup = dedup.Summarize(d.Checked, d.Duplicates, d.Dropped, d.Unavailable, d.Unkeyed)
		}
		p.Findings = nil
		for i := range p.Sinks {
			p.Findings = findings.Merge(p.Findings, s.describeFindings(o, i))
			k, totals := &p.Sinks[i], o.lanes[i].Totals()
			k.Rows, k.Rejected, k.Misfits, k.Merged = totals.Rows+o.replicas.Rewritten(o.lanes[i]), totals.Rejected, totals.Misfits, totals.Merged
			k.Removed = totals.Removed
			tap := o.tables.Tap(k.Name)
			if unmatched := tap.UnmatchedSoFar(); unmatched != nil {
				k.Absent = unmatched[0]
			} else if absent := tap.NeverArrived(); absent != nil {
				k.Absent = absent[0].String()
			}
		}
	}
}

// loadProgress compares raw and the lanes with the ends of the source's logs, which it learns first.
func (s *Stream) loadProgress(ctx context.Context, ends *map[record.Partition]int64) LoadProgress {
	st := s.Status()
	p := LoadProgress{Stream: s.cfg.Name, Records: st.records, Gaps: st.gaps, Unread: st.Behind, Sinks: []SinkProgress{}, Rejected: max(int64(st.Quarantine.Records), 0)}
	if st.State != "paused" { // a full budget is normal during a load
		p.note(st.State, st.Reason)
	}
	verified := st.Quarantine.Records != Unknown
	for _, k := range st.Sinks {
		if k.LastError != "" {
			verified = false // its coverage may be only what raw remembers
			p.note(k.State, "sink "+k.Name+": "+k.LastError)
		}
		if k.State == "paused" {
			p.sample.Blocked = "sink " + k.Name + " is " + k.LastError
		}
	}
	s.mu.Lock()
	o := s.open
	s.mu.Unlock()
	if o == nil {
		return p
	}
	if *ends == nil {
		var err error
		if *ends, err = s.finalEnds(ctx, o); err != nil {
			p.sample.Endless = err.Error()
		}
	}
	if halting, ok := o.source.(sources.Halting); ok && *ends == nil {
		if at, cause := halting.Halted(); cause != nil {
			ends, p.halted = &at, cause // only for this call, since the source still retries
		}
	}
	assigned := o.intake.Assigned(ctx)
	p.stored, p.empty = *ends != nil, true
	for id, end := range *ends {
		have, ok := assigned[id]
		if !ok {
			p.note("waiting", id.String()+" is not assigned to this node; stop other nodes that read this stream")
		}
		p.stored, p.empty = p.stored && ok && have.To >= end, p.empty && have.To == 0
	}
	if tallied, ok := o.source.(sources.Tallied); ok {
		if files, ok := tallied.Tally(); ok {
			p.Files = &files
		}
	}
	p.Done = p.stored && verified
	rule := s.cfg.split()
	finalAges := slices.Repeat([]time.Duration{finalRoll}, len(o.lanes))
	for i, l := range o.lanes {
		p.Done = p.Done && l.Reached() // a sink that is still opening has no error yet
		k := SinkProgress{Name: l.Name()}
		for id, have := range assigned {
			if end, ok := (*ends)[rule.Parent(id)]; ok {
				have.To = min(have.To, end)
			}
			missing, known := l.Lacks(id, have)
			held := record.NewSpanSet(l.Holding(id)...)
			for _, span := range missing {
				k.Pending += span.Len()
				if !held.Covers(span) {
					finalAges[i] = backlogRoll
				}
			}
			p.Done = p.Done && known && len(missing) == 0 && !held.Overlaps(have)
		}
		totals := l.Totals()
		k.Rows, k.Rejected, k.Misfits, k.Merged = totals.Rows, totals.Rejected, totals.Misfits, totals.Merged
		p.Sinks, p.sample.Pending = append(p.Sinks, k), p.sample.Pending+k.Pending
	}
	p.Done = p.Done && o.replicas.Current()
	p.sample.Working = o.replicas.Migrating()
	if p.stored {
		s.finishFiles(finalAges)
	} else if *ends != nil {
		o.intake.loop.FlushAt(ctx, *ends)
	}
	return p
}

func (p *LoadProgress) note(state, reason string) {
	switch {
	case reason == "":
	case state == "blocked" || state == "stopped":
		p.sample.Blocked = reason
	case p.sample.Waiting == "":
		p.sample.Waiting = reason
	}
}

// finalEnds returns the offsets at which the load ends, by raw's names of the partitions. It returns
// nil while they are unknown.
func (s *Stream) finalEnds(ctx context.Context, o *openStream) (map[record.Partition]int64, error) {
	if finite, ok := o.source.(sources.Finite); ok {
		if ends, finished := finite.Finished(); finished {
			return ends, nil
		}
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	logs, err := s.cfg.Source.Options.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	ctx = asof.Now(ctx) // one listing of raw's owners serves all partitions
	ends := make(map[record.Partition]int64, len(logs))
	for id, log := range logs {
		earlier, ok, err := o.raw.Earlier(ctx, id)
		if err != nil {
			return nil, err
		}
		if ok {
			id = earlier
		}
		ends[id] = log.To
	}
	return ends, nil
}

// finishFiles makes the lanes commit their last rows without waiting for the roll age.
func (s *Stream) finishFiles(ages []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.finalAges, ages) {
		s.finalAges = ages
		s.limitLanes()
	}
}

// resumes returns the sinks.Deps.Resumes of a sink. It is nil without Options.Once: a node may move on to
// another location, but a load must not call that location up to date.
func (s *Stream) resumes(o *openStream, sink string) func(context.Context) (bool, error) {
	if !s.opt.Once {
		return nil
	}
	return func(ctx context.Context) (bool, error) {
		partitions, err := o.raw.Chains(ctx)
		for _, l := range o.lanes {
			if l.Name() != sink || l.Ranges() == nil {
				continue
			}
			for _, p := range partitions {
				if state, err := l.Ranges().State(ctx, p); err != nil || state.Covered.Overlaps(state.Reserved) {
					return err == nil, err
				}
			}
		}
		return false, err
	}
}

// Clean reports whether this process has finished the load without a gap, a reject, a misfit, a merged row or an absent field,
// no sink lacks records, and no table has an open finding.
func (p *LoadProgress) Clean() bool {
	return p.Done && p.Gaps == 0 && len(p.Findings) == 0 && (p.Files == nil || p.Files.Skipped == 0) &&
		!slices.ContainsFunc(p.Sinks, func(k SinkProgress) bool { return k.Pending+k.Rejected+k.Misfits+k.Merged > 0 || k.Absent != "" })
}

// CheckLoad returns an error if a finished load has left a stream or a sink with nothing of what was
// there. Coverage cannot show that, because it includes rejects and outlasts deleted rows. It also returns
// the error of failed maintenance.
func CheckLoad(ctx context.Context, c *Config, p LoadProgress) error {
	err := p.loadedNothing()
	if err == nil && p.Done && !p.empty {
		err = checkIdleSinks(ctx, c, p.Sinks)
	}
	if p.MaintenanceError != "" {
		err = errors.Join(err, errors.New("maintenance failed, and the next run retries it: "+p.MaintenanceError))
	}
	if err != nil {
		return fmt.Errorf("stream %s: %w", c.Name, err)
	}
	return nil
}

func (p *LoadProgress) loadedNothing() error {
	switch f := p.Files; {
	case f == nil || p.Records > 0:
	case f.Skipped > 0:
		return fmt.Errorf("nothing was loaded, and %s skipped (%s)", plural.Phrase(f.Skipped, "file was", "files were"), termtext.Line(f.FirstSkipped))
	case p.empty && f.Selected == 0 && f.Ignored > 0:
		return fmt.Errorf("nothing was loaded: the source selects none of the %s there (%s); check from, include, exclude and format",
			plural.Count(f.Ignored, "file"), termtext.Line(f.FirstIgnored))
	}
	for _, k := range p.Sinks {
		if k.Rows == 0 && k.Rejected > 0 && k.Rejected >= p.Records {
			return rejectedAll(k.Name, k.Rejected)
		}
	}
	return nil
}

func rejectedAll(sink string, n int64) error {
	return fmt.Errorf("sink %s has rejected every record (%d); `twgd quarantine cat` shows the reasons", sink, n)
}

// checkIdleSinks examines the readable sinks that the load has written nothing to.
func checkIdleSinks(ctx context.Context, c *Config, progress []SinkProgress) (err error) {
	if !slices.ContainsFunc(progress, func(k SinkProgress) bool { return k.Rows == 0 }) {
		return nil
	}
	r, err := OpenRaw(ctx, c)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for _, k := range progress {
		if k.Rows > 0 {
			continue
		}
		i := slices.Index(c.SinkNames(), k.Name)
		var missing []change.Finding
		empty, failed := r.sinkIsEmpty(ctx, i)
		if failed != nil {
			failed = fmt.Errorf("cannot check that sink %s has its rows: %w", k.Name, failed)
		} else if empty {
			missing, failed = r.auditEmptySink(ctx, i)
		}
		err = errors.Join(err, failed, r.publish(ctx, missing))
	}
	return err
}

// sinkIsEmpty returns false for a sink that cannot be read back.
func (s *RawReader) sinkIsEmpty(ctx context.Context, i int) (bool, error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	if ability.Of(sink).RowReader == nil || sink.Traits().WriteOnly {
		return false, nil
	}
	if !sink.Traits().Files {
		if err := sink.Open(ctx); err != nil {
			return errors.Is(err, sinks.ErrNotCreated), apply.IgnoreNotCreated(err)
		}
	}
	return s.forApply().HasNoRows(ctx, sink)
}

var errEmptied = errors.New("has none of the rows that were written to it: they were deleted or moved, or its location has changed; " +
	"restore them, or run `twgd apply` to write them again")

// auditEmptySink decides whether a sink should have rows. Filters, deletes, erasure and retention can
// leave it empty for good reasons. With errEmptied, it returns the findings about the missing rows.
func (s *RawReader) auditEmptySink(ctx context.Context, i int) ([]change.Finding, error) {
	c := &s.Config.Sinks[i]
	count, err := s.countRows(ctx, i)
	if err != nil {
		return nil, fmt.Errorf("sink %s is empty, and cannot be compared with raw: %w", c.Name, err)
	}
	r := count.Report
	var records, rejected int64
	for _, p := range r.Partitions {
		if rejected += p.Sinks[0].Rejected(); p.Raw != nil {
			records += p.Raw.Records
		}
	}
	if rejected > 0 && rejected >= records {
		requests, err := forget.List(ctx, s.Bucket, s.Config.Name)
		if err != nil || slices.ContainsFunc(requests, func(r forget.Request) bool { return r.Totals.Rows[c.Name] > 0 }) {
			return nil, err // its rows were erased
		}
		return nil, rejectedAll(c.Name, rejected)
	}
	if slices.ContainsFunc(r.Findings, func(f audit.Finding) bool { return f.Kind == "lost" || f.Kind == "rows_missing" }) {
		return missingRows(count), fmt.Errorf("sink %s %w", c.Name, errEmptied)
	}
	return nil, nil
}
