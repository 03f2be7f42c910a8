package pipeline

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Status is the state of a stream, as /status and `twgd status` show it.
type Status struct {
	Name       string            `json:"name"`
	ID         string            `json:"id,omitempty"`     // if it differs from the name
	Verdict    Verdict           `json:"verdict"`          // how the stream is, in one sentence
	State      string            `json:"state"`            // one of States
	Reason     string            `json:"reason,omitempty"` // why it is not running
	For        *float64          `json:"for_s,omitempty"`  // seconds since that reason began; nil if unknown
	Behind     Count             `json:"behind_records"`   // offsets that the source has and raw has not
	Delay      *float64          `json:"behind_s"`         // age of the oldest of them, in seconds; nil if unknown
	Rate       float64           `json:"rate"`             // offsets stored in raw per second, in the last minute
	Done       *float64          `json:"done_s"`           // seconds until raw has caught up with the source; nil if it does not at this rate
	Topics     map[string]int    `json:"topics,omitempty"` // partitions of each topic, whoever reads them
	Partitions []PartitionStatus `json:"partitions"`
	Unread     []UnreadPartition `json:"unread,omitempty"` // that no node reads, if the nodes were asked
	Sinks      []SinkStatus      `json:"sinks"`
	Quarantine QuarantineStatus  `json:"quarantine"`
	Drops      map[string]int64  `json:"drops"`           // records by reason, since the stream's first start; nil if unknown
	Dedup      *DedupStatus      `json:"dedup,omitempty"` // nil without dedup
	Flow       *FlowStatus       `json:"flow,omitempty"`  // nil unless a source is open

	Tables []tables.Status `json:"tables,omitempty"` // derived tables
	Audit  *AuditStatus    `json:"audit,omitempty"`  // of raw and the source; nil if audits are off and none was run

	// Summary gives the place, the cause and the next step if Reason is an ordinary incident. The verdict then has it instead.
	Summary string `json:"summary,omitempty"`
	// Pending describes the steps that waited for `twgd apply` when the stream was opened or a command last changed it.
	Pending []string `json:"pending_steps,omitempty"`
	// Apply describes a confirmed apply or a rebuild that is not finished.
	Apply string `json:"apply,omitempty"`
	// ApplyStalled means that it has stopped, keeps failing, or cannot be run by the node that describes it.
	ApplyStalled bool `json:"apply_stalled,omitempty"`
	// Applying means that a confirmed apply is running, waits for its turn, or is expected to continue within minutes.
	Applying bool `json:"applying,omitempty"`

	// SourceWarnings describes problems of the source that stop nothing, such as replicas whose table is gone.
	SourceWarnings []string `json:"source_warnings,omitempty"`

	// Unchecked is true if raw could not be checked for partitions that no reachable node accounts for.
	Unchecked bool `json:"unchecked,omitempty"`

	// Settling is true in the first seconds of a stream, while its partitions are spread and its rate is unknown.
	Settling bool `json:"settling,omitempty"`

	// Sole is true for a stream without raw. What is said of raw then applies to the sink's queue.
	Sole bool `json:"sole_sink,omitempty"`

	// Buffered counts the offsets of Behind that were read, and only wait for raw.flush.age.
	Buffered int64 `json:"buffered_records,omitempty"`

	flushAge time.Duration // raw.flush.age
	absent   absentOwners  // of the unread partitions

	Held     string `json:"-"` // why the whole source is not read
	fills    bool   // this node reads no source and only recovers
	reads    int    // partitions that are read
	stored   int64  // offsets stored in raw since the process has begun
	records  int64  // the records among them
	gaps     int64  // and the gaps
	InFlight int64  `json:"-"` // bytes of the budget in use
	Budget   int64  `json:"-"` // bytes, the current value
}

// States lists the states of a stream by their number in metrics. While it is waiting, the stream goes
// on by itself when the reason has ended; while it is blocked, an operator must act.
var States = []string{"running", "starting", "paused", "waiting", "blocked", "stopped"}

// PartitionStatus is the state of one partition.
type PartitionStatus struct {
	Topic     string   `json:"topic"`
	Number    int32    `json:"partition"`
	Position  Count    `json:"position"`          // end of the records that were read
	Committed Count    `json:"committed"`         // last position committed to the source
	RawNext   Count    `json:"raw_next"`          // end of the chain in raw
	End       Count    `json:"end"`               // end of the source's log
	Lag       Count    `json:"lag"`               // offsets between raw_next and end
	Delay     *float64 `json:"lag_s"`             // age of the oldest of them, in seconds; nil if unknown
	Held      string   `json:"held,omitempty"`    // why it is not read until an operator or the source changes something
	Node      string   `json:"node,omitempty"`    // that reads it, in the overview of a cluster
	Adopted   bool     `json:"adopted,omitempty"` // no source reads it, and the node only writes its backlog to the sinks
	Pending   bool     `json:"pending,omitempty"` // it is adopted, and a sink lacks some of it

	Copy *tablecopy.Progress `json:"copy,omitempty"` // nil unless the source is copying the table

	Partition record.Partition `json:"-"`
	Genesis   int64            `json:"-"` // start of the chain in raw
}

// SinkStatus is the state of one sink. It counts offsets over the partitions that this node fills. A
// node that reads no source counts what recovery has left to do.
type SinkStatus struct {
	Name      string   `json:"name"`
	ID        string   `json:"id,omitempty"` // if it differs from the name
	State     string   `json:"state"`        // live, behind, waiting, blocked, paused
	Covered   Count    `json:"covered"`
	Behind    Count    `json:"behind_records"` // offsets that raw has and the sink does not cover yet
	Delay     *float64 `json:"behind_s"`       // age of the oldest of them, in seconds; nil if unknown
	Rate      float64  `json:"rate"`           // offsets covered per second, in the last minute
	Done      *float64 `json:"done_s"`         // seconds until the sink has caught up; nil if it does not at this rate
	LastError string   `json:"last_error"`
	For       *float64 `json:"for_s,omitempty"`    // seconds since the sink takes no rows
	Backoff   float64  `json:"backoff_s"`          // seconds until the next attempt; 0 if none is planned
	LeftOut   []string `json:"left_out,omitempty"` // fields of decoded values that the table has no column for
	Warnings  []string `json:"warnings,omitempty"` // settings of the destination that weaken the guarantee

	// Summary is to LastError what Status.Summary is to Reason.
	Summary string `json:"summary,omitempty"`
	// Rejecting is nil unless the sink has rejected records in the last minutes.
	Rejecting *Rejecting `json:"rejecting,omitempty"`
	// Lost counts offsets of other nodes' partitions that the sink had and has lost. Their owners may not know yet.
	Lost int64 `json:"lost_records,omitempty"`

	// Merged counts the rows that keep: latest has replaced or deleted with a record of another source row, since the stream was started or reloaded.
	Merged int64 `json:"merged_rows,omitempty"`

	Misfits []MisfitStatus `json:"misfits,omitempty"` // totals of the whole stream, largest first
	Audit   *AuditStatus   `json:"audit,omitempty"`   // nil if audits are off and none was run
	Tables  *SinkTables    `json:"tables,omitempty"`  // nil unless the sink has a table for each topic, and fills some

	// Findings has what is known to be wrong with its tables, the worst first.
	Findings []Finding `json:"findings,omitempty"`

	Completeness // the earliest of its tables
	// OthersThrough is the earliest time of the topics without a finding. Only a file sink with findings has it.
	OthersThrough time.Time `json:"others_complete_through,omitzero"`

	*SinkGaps // nil in the status of a node of a release without these fields
}

// QuarantineStatus counts records since the stream's first start.
type QuarantineStatus struct {
	Records Count         `json:"records"` // that a sink has rejected and still lacks, each once
	Shed    Count         `json:"shed"`
	Rejects []RejectCount `json:"rejects,omitempty"` // the records by sink and reason
}

// RejectCount says how many records a sink has rejected for a reason.
type RejectCount struct {
	Sink    string `json:"sink"`
	Reason  string `json:"reason"`
	Records int64  `json:"records"`
}

// DedupStatus counts the duplicates of a stream. It counts records, since the start of this
// process.
type DedupStatus struct {
	Mode        string           `json:"mode"` // measure, drop
	Checked     int64            `json:"checked"`
	Duplicates  int64            `json:"duplicates"`
	Dropped     int64            `json:"dropped"`
	Unavailable map[string]int64 `json:"unavailable"`   // passed on without a check, by reason
	Unkeyed     map[string]int64 `json:"unkeyed"`       // without content to compare, by reason
	Entries     Count            `json:"entries"`       // contents in the cluster's dedup set
	Window      float64          `json:"window_s"`      // seconds, as configured
	Held        *float64         `json:"window_held_s"` // seconds that the set covers; less than the window if max_entries is reached
	Circuit     string           `json:"circuit"`       // closed, probing, open; while it is open, records pass unchecked
	Reason      string           `json:"reason,omitempty"`
	Passing     bool             `json:"passing,omitempty"` // with mode drop, records have just passed unchecked

	Waiting int64 `json:"-"` // bytes that are stored and not yet checked
}

// passingFor is how long the status warns after records have passed unchecked.
const passingFor = 30 * time.Second

// raw returns the range that raw has of the partition.
func (p *PartitionStatus) raw() record.Span {
	return record.Span{From: p.Genesis, To: int64(p.RawNext)}
}

func (p *PartitionStatus) name() partitionName { return partitionName{p.Topic, p.Number} }

func (st *Status) partitionNames() map[partitionName]bool {
	names := make(map[partitionName]bool, len(st.Partitions))
	for i := range st.Partitions {
		names[st.Partitions[i].name()] = true
	}
	return names
}

// Count is an offset or a number of records. It can be Unknown, which is null in JSON.
type Count int64

// Unknown is the value of a Count that is not known.
const Unknown Count = -1

// MarshalJSON implements json.Marshaler.
func (c Count) MarshalJSON() ([]byte, error) {
	if c < 0 {
		return []byte("null"), nil
	}
	return strconv.AppendInt(nil, int64(c), 10), nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Count) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		*c = Unknown
		return nil
	}
	return json.Unmarshal(b, (*int64)(c))
}

func (c Count) String() string {
	if c < 0 {
		return "?"
	}
	return strconv.FormatInt(int64(c), 10)
}

// cause is why a stream or a part of it does not run.
type cause struct {
	state, reason string
	diagnosis     string    // see package diagnosis; may be empty
	since         time.Time // zero if unknown
}

// hinder notes a reason for which the stream does not run as it should. The first one is shown, but
// one for which an operator must act goes before others.
func (st *Status) hinder(by cause, now time.Time) {
	if by.reason == "" || st.Reason != "" && slices.Index(States, by.state) <= slices.Index(States, st.State) {
		return
	}
	st.State, st.Reason, st.For = by.state, by.reason, nil
	st.Summary = by.diagnosis
	if !by.since.IsZero() {
		st.For = seconds(now.Sub(by.since))
	}
}

func seconds(d time.Duration) *float64 {
	s := d.Seconds()
	return &s
}

// newPartitionStatus returns the status of a chain in raw. The values of the source are unknown.
func newPartitionStatus(p record.Partition, genesis, next int64) PartitionStatus {
	return PartitionStatus{Topic: p.Topic, Number: p.Number, Position: Unknown, Committed: Unknown, RawNext: Count(next), End: Unknown, Lag: Unknown,
		Partition: p, Genesis: genesis}
}

// Status returns the state of the stream.
func (s *Stream) Status() Status {
	o, why := s.state()
	st := s.reading(o, why)
	if o != nil {
		s.addSinks(&st, o)
		if pending := o.pending.Load(); pending != nil {
			st.Pending = *pending
		}
		progress := o.session.Progress()
		st.Apply, st.ApplyStalled, st.Applying = progress.Text, progress.Stalled, progress.Applying
		st.Flow, st.Tables = s.flowStatus(o), o.tables.status()
		st.Audit = s.auditStatus(o, verdicts.Raw, nil)
	} else {
		state := "live"
		if why.reason != "" {
			state = "waiting" // for its stream
		}
		for _, c := range s.cfg.Sinks {
			k := newSinkStatus(lane.Status{Name: c.Name, State: state})
			k.Findings = s.inherited[c.Name]
			st.Sinks = append(st.Sinks, k)
		}
	}
	st.Name, st.Sole = s.cfg.Name, s.cfg.Sole()
	s.cfg.addPlaces(&st, o)
	s.cfg.showNames(&st)
	st.Settling = st.Settling || time.Since(s.created).Seconds() < settling
	st.Verdict = st.verdict()
	return st
}

// reading returns the status without the sinks. o is nil if the stream is not open yet.
func (s *Stream) reading(o *openStream, why cause) Status {
	st := Status{State: "starting", Partitions: []PartitionStatus{}, Sinks: []SinkStatus{}, Behind: Unknown, Quarantine: QuarantineStatus{Records: Unknown, Shed: Unknown}}
	if o != nil {
		st = s.ask(o)
		s.lags.add(&st, time.Now())
		st.addCopies(o)
		if warning := o.split.Warning(); warning != "" {
			st.SourceWarnings = append(st.SourceWarnings, warning)
		}
		if tallied, ok := o.source.(sources.Tallied); ok {
			files, _ := tallied.Tally()
			if files.Unfilled != "" {
				st.SourceWarnings = append(st.SourceWarnings, files.Unfilled)
			}
		}
	}
	st.hinder(why, time.Now())
	return st
}

// state returns the open stream, or nil if it is not open yet, and why it cannot run, if there is a
// reason that does not depend on its intake.
func (s *Stream) state() (*openStream, cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.reason != "" {
		return s.open, s.ended
	}
	return s.open, s.waiting
}

// opened returns the open stream, or an error if it is not open yet.
func (s *Stream) opened() (*openStream, error) {
	o, cause := s.state()
	if o == nil {
		return nil, fmt.Errorf("stream %s is not open yet: %s", s.cfg.Name, cmp.Or(cause.reason, "it is starting; retry in a moment"))
	}
	return o, nil
}

// addSinks completes the status of an open stream.
func (s *Stream) addSinks(st *Status, o *openStream) {
	if o.source == nil {
		st.Partitions, st.Behind, st.fills = o.scanned(), Unknown, true
	}
	st.addOrphans(o.owners.Orphans(func(_ raw.Holder, gone bool) bool { return gone }))
	s.addAdopted(st, o)
	counted, stranded := withoutRoutes(st.Partitions, s.cfg.split()), o.owners.Stranded()
	for i, l := range o.lanes {
		if o.source == nil {
			st.Sinks = append(st.Sinks, recoveredStatus(l, o.agents[i], counted))
		} else {
			st.Sinks = append(st.Sinks, sinkStatus(l, counted))
		}
		var held string
		if o.session.Waits(l.Name()) {
			held = control.ErrReplaced.Error()
			st.Sinks[i].State, st.Sinks[i].LastError = "waiting", held
			st.Sinks[i].Summary = ""
		}
		if o.source != nil {
			st.Sinks[i].Tables = laneTables(l, held)
		}
		st.Sinks[i].Rejecting = (*Rejecting)(o.rejects.Rejecting(l.Name(), time.Now()))
		st.Sinks[i].Warnings = slices.Concat(st.Sinks[i].Warnings, o.trimmer.Warnings(i))
		st.Sinks[i].addStranded(stranded)
		s.addFindings(&st.Sinks[i], o, i)
		s.addCompleteness(&st.Sinks[i], o, i)
		st.Sinks[i].withdrawDamaged()
		st.Sinks[i].Merged = l.Totals().Merged
		st.Sinks[i].SinkGaps = s.sinkGaps(o, i, st)
		st.Sinks[i].Audit = s.auditStatus(o, l.Name(), st.Sinks[i].Findings)
		if a := o.agents[i]; a.Found() {
			st.Sinks[i].Lost = a.Backlog().Lost
		}
	}
	if o.owners.Unexamined() {
		st.doubtBacklogs()
	}
	st.Quarantine, st.Drops = quarantineStatus(o.rejects, s.cfg.SinkNames())
	o.dedup.status(s.opt.Dedup, s.cfg.Name, st.Dedup)
}

// scanned returns the chains in raw, for a node that reads no source.
func (o *openStream) scanned() []PartitionStatus {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	all := o.extents(ctx)
	out := []PartitionStatus{}
	for _, p := range slices.SortedFunc(maps.Keys(all), record.Partition.Compare) {
		out = append(out, newPartitionStatus(p, all[p].From, all[p].To))
	}
	return out
}

func (k *SinkStatus) id() string { return cmp.Or(k.ID, k.Name) }

func newSinkStatus(st lane.Status) SinkStatus {
	out := SinkStatus{Name: st.Name, State: st.State, Covered: Unknown, Behind: Unknown, LastError: st.Reason, Summary: st.Diagnosis, Backoff: st.Backoff.Seconds(), LeftOut: st.LeftOut, Warnings: st.Warnings,
		Misfits: misfitStatuses(st.Misfits), SinkGaps: &SinkGaps{Unknown, Unknown}}
	if !st.Since.IsZero() {
		out.For = seconds(time.Since(st.Since))
	}
	return out
}

// sinkStatus returns the status of a sink whose lane fills what this node reads.
func sinkStatus(l *lane.Lane, partitions []PartitionStatus) SinkStatus {
	st := l.Status()
	out := newSinkStatus(st)
	out.Covered = covered(l.Coverage, partitions)
	if b := st.Behind; b.Known {
		out.Behind, out.Delay, out.Rate = Count(b.Records), seconds(b.Age), b.Rate
		if b.Done > 0 || b.Records == 0 {
			out.Done = seconds(b.Done)
		}
	}
	return out
}

// covered counts the offsets of partitions that a sink covers; Unknown if one of them is not known.
func covered(of func(record.Partition) (record.SpanSet, bool), partitions []PartitionStatus) Count {
	var n int64
	for _, p := range partitions {
		set, ok := of(p.Partition)
		if !ok {
			return Unknown
		}
		n += set.Within(p.raw()).Len()
	}
	return Count(n)
}

// recoveredStatus returns a sink's status on a node that reads no source. It counts only what
// recovery has left to do, because other nodes may still write the newer offsets.
func recoveredStatus(l *lane.Lane, a *recovery.Agent, partitions []PartitionStatus) SinkStatus {
	st := l.Status()
	out := newSinkStatus(st)
	out.Covered = covered(a.Coverage, partitions)
	if out.Covered == Unknown || !a.Found() {
		return out
	}
	b := a.Backlog()
	out.Behind, out.Delay, out.Rate = Count(b.Records), seconds(b.Oldest), st.Behind.Rate
	if b.Records == 0 { // otherwise other nodes work on it too
		out.Done = new(float64)
	}
	if out.State == "live" && b.Records > 0 {
		out.State = "behind"
	}
	return out
}

// SinkGaps has the deprecated fields of a sink's status. Their successors are behind_records and the
// metric twg_recovery_backlog_windows.
type SinkGaps struct {
	GapRecords     Count `json:"gap_records"`     // offsets that the sink lacks, except those in this node's queue
	BacklogWindows Count `json:"backlog_windows"` // recovery windows that are missing
}

// sinkGaps returns those fields for sink i, whose other fields are in st.
func (s *Stream) sinkGaps(o *openStream, i int, st *Status) *SinkGaps {
	gaps := SinkGaps{st.Sinks[i].Behind, Unknown}
	if o.source != nil {
		gaps = laneGaps(o.lanes[i], st.Partitions, int64(s.cfg.Recovery.Window))
	}
	if o.shared {
		gaps.BacklogWindows = backlogWindows(o.agents[i])
	}
	return &gaps
}

func laneGaps(l *lane.Lane, partitions []PartitionStatus, window int64) (sum SinkGaps) {
	for _, p := range partitions {
		gaps, known := l.Gaps(p.Partition, p.raw())
		if !known {
			return SinkGaps{Unknown, Unknown}
		}
		var windows record.SpanSet
		for _, gap := range gaps {
			sum.GapRecords += Count(gap.Len())
			windows.Add(record.Span{From: gap.From / max(window, 1), To: (gap.To-1)/max(window, 1) + 1})
		}
		sum.BacklogWindows += Count(windows.Len())
	}
	return sum
}

func backlogWindows(a *recovery.Agent) Count {
	if !a.Found() {
		return Unknown
	}
	return Count(a.Backlog().Windows)
}

// MisfitStatus counts the values of one field that did not reach a column of their own in a sink.
type MisfitStatus struct {
	Topic  string `json:"topic"`
	Field  string `json:"field"`
	Values int64  `json:"values"`
	// Outcome is extra (stored in the column _extra), dropped (stored in raw only), null (read as null by a
	// query) or rejected (read by a query, and the record was rejected).
	Outcome string `json:"outcome"`
}

func misfitStatuses(all []sinks.Misfit) (out []MisfitStatus) {
	for _, m := range all {
		outcome := "extra"
		if m.Dropped {
			outcome = "dropped"
		}
		out = append(out, MisfitStatus{m.Topic, m.Field, m.Values, cmp.Or(string(m.Query), outcome)})
	}
	return out
}

// lags records when the end of each partition's log was seen, to compute for how long raw has been
// behind.
type lags struct {
	mu   sync.Mutex
	seen map[record.Partition][]sighting
}

// sighting is the end of a log at a time.
type sighting struct {
	at  time.Time
	end int64
}

// mostSightings limits the sightings of a partition that does not catch up. The oldest ones are
// kept, because they decide the result.
const mostSightings = 1000

// see records the end of a partition's log, and returns for how long it has been above next.
func (l *lags) see(of record.Partition, next, end int64, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil {
		l.seen = map[record.Partition][]sighting{}
	}
	seen := l.seen[of]
	for len(seen) > 0 && seen[0].end <= next { // raw has passed it
		seen = seen[1:]
	}
	if n := len(seen); end > next && n < mostSightings && (n == 0 || seen[n-1].end < end) {
		seen = append(seen, sighting{now, end})
	}
	if len(seen) == 0 {
		delete(l.seen, of)
		return 0
	}
	l.seen[of] = seen
	return now.Sub(seen[0].at)
}

// add notes the ends of the logs, and says for how long raw has been behind them.
func (l *lags) add(st *Status, now time.Time) {
	for i := range st.Partitions {
		p := &st.Partitions[i]
		if p.End < 0 || p.Lag == Unknown {
			continue
		}
		p.Delay = seconds(l.see(p.Partition, int64(p.RawNext), int64(p.End), now))
		if st.Delay == nil || *p.Delay > *st.Delay {
			st.Delay = p.Delay
		}
		if *p.Delay <= st.flushAge.Seconds()+keepingUp {
			st.Buffered += int64(max(min(p.Position-p.RawNext, p.Lag), 0))
		}
	}
	st.doubtZeroDelay()
}

// doubtZeroDelay makes a delay of zero unknown if the lag of some partitions is unknown.
func (st *Status) doubtZeroDelay() {
	if st.Behind == Unknown && st.Delay != nil && *st.Delay == 0 {
		st.Delay = nil
	}
}
