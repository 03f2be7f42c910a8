package audit

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// Verdict is the result of an audit.
type Verdict string

// Verdicts, the worst first. The worst finding decides.
const (
	Damaged     Verdict = "damaged"
	Unaccounted Verdict = "unaccounted"
	Incomplete  Verdict = "incomplete" // no findings, but some checks could not run
	Accounted   Verdict = "accounted"
)

// Report is the report of an audit.
type Report struct {
	Stream     string            `json:"stream"`
	At         string            `json:"at"`
	Verdict    Verdict           `json:"verdict"`
	Partitions []PartitionReport `json:"partitions"`
	Findings   []Finding         `json:"findings"`
	Notes      []string          `json:"notes"` // remarks on the numbers, not problems

	Sinks []SinkVerdict `json:"sinks"`

	Complete      bool      `json:"complete"`  // every requested check ran
	Unchecked     []Finding `json:"unchecked"` // kinds: source, sink, archived, forget_log, dedup, values, findings
	SourceSkipped bool      `json:"source_skipped"`

	SourceWithoutOffsets bool `json:"source_without_offsets,omitempty"` // why it was skipped

	Unverified   []string `json:"unverified,omitempty"` // sinks that cannot be read back: acknowledged, not verified
	Sole         bool     `json:"sole_sink,omitempty"`  // no raw store: the figures of raw are the range that was compared with the source
	SinksSkipped []string `json:"sinks_skipped,omitempty"`
	Unrepaired   []string `json:"unrepaired,omitempty"` // sinks with damage that was found earlier, and that this audit has not disproved

	Source *SourceReport `json:"source,omitempty"` // nil if the source's records were not compared
	Values *ValuesReport `json:"values,omitempty"` // nil if values were not compared
	Tables []TableReport `json:"tables,omitempty"` // with --rows, or --values without a sample

	SourceTables []SourceTableReport `json:"source_tables,omitempty"` // what Source sums up, if the source has tables

	outcomes  map[sinkPartition]outcome
	undeleted []*undeletedRows
	snapshots map[sinkTopic]*snapshotFacts
}

// Finding is a problem. With any finding, not everything is accounted for.
type Finding struct {
	// damage, gap, log, ahead, lost, missing, expired, rejected, rows_missing, rows_extra, uncounted, original_rejected,
	// original_missing, earlier_rows, sink, reject_log, duplicate_log, topic, value, misfit, unreadable, query, absent_field,
	// source_missing, source_changed, source_extra, tombstones_missed, old_rows_missing, erased_rows, overdue, foreign, unread, ignored, uncompared or unrepaired
	Kind      string       `json:"kind"`
	Topic     string       `json:"topic,omitempty"`
	Partition *int32       `json:"partition,omitempty"`
	Sink      string       `json:"sink,omitempty"`
	Span      *record.Span `json:"span,omitempty"`
	Text      string       `json:"text"`
	Remedy    string       `json:"remedy,omitempty"` // the `twgd apply` command, if that repairs the sink

	// A comparison of values makes one finding per column, for the first of Count differences. For a corrupt file, Offset is
	// where the audit has stopped reading.
	Offset *int64 `json:"offset,omitempty"`
	Column string `json:"column,omitempty"`
	Count  int64  `json:"count,omitempty"`

	// Place names a record in a source without offsets, such as a file and line, or the key of a source table's row.
	Place string `json:"place,omitempty"`
}

// PartitionReport has the numbers of one partition. Unknown ones are null.
type PartitionReport struct {
	Topic      string       `json:"topic"`
	TopicID    string       `json:"topic_id"`
	Partition  int32        `json:"partition"`
	Generation int32        `json:"generation"`
	Broker     *record.Span `json:"broker"` // the log's start and end
	Raw        *RawReport   `json:"raw"`
	Unread     *int64       `json:"unread"` // offsets that the source has and raw has not yet
	Sinks      []SinkReport `json:"sinks"`

	Dedup *DedupReport `json:"dedup,omitempty"` // nil without deduplication, or if it has checked everything
}

// RawReport has the numbers of a chain.
type RawReport struct {
	Genesis    int64 `json:"genesis"`
	Next       int64 `json:"next"`
	Commits    int64 `json:"commits"`
	Records    int64 `json:"records"`
	Contiguous bool  `json:"contiguous"`
	Gaps       []Gap `json:"gaps"`
}

// SinkReport has the numbers of a sink for a partition, in offsets.
type SinkReport struct {
	Name        string           `json:"name"`
	From        string           `json:"from"`     // sink; raw if it is down; acknowledgements if it is write-only
	Covered     int64            `json:"covered"`  // that it has, without those that are left out
	LeftOut     map[string]int64 `json:"left_out"` // by reason: those of the reject log, and duplicate
	Pending     int64            `json:"pending"`
	Unaccounted int64            `json:"unaccounted"`
	Missing     []record.Span    `json:"missing"` // the unaccounted spans
	Rows        *RowsReport      `json:"rows"`
	Repaired    int64            `json:"repaired,omitempty"` // rejected at first and written later; part of Covered
	Values      *ComparedReport  `json:"values,omitempty"`
}

// RowsReport compares rows with records over all counted spans.
type RowsReport struct {
	Rows     int64 `json:"rows"`
	Records  int64 `json:"records"`
	Rejected int64 `json:"rejected"`
	Dropped  int64 `json:"dropped"` // as duplicates

	// Derived is how many more rows than records a derived table should have. It is negative if a query filters.
	Derived int64 `json:"derived,omitempty"`
}

// Judge makes the report.
func Judge(f Facts, r Rules) Report {
	j := &judge{facts: f, Rules: r, misfits: map[topicField]recast.Misfits{}}
	j.report = Report{Stream: f.Stream, At: f.At.UTC().Format("2006-01-02T15:04:05.000Z07:00"), Partitions: []PartitionReport{},
		Findings: []Finding{}, Notes: []string{}, Unchecked: []Finding{}, outcomes: map[sinkPartition]outcome{}}
	if f.Values {
		j.report.Values = &ValuesReport{Fields: []FieldReport{}}
	}
	j.whole()
	for i := range f.Partitions {
		j.partition(&f.Partitions[i])
	}
	j.endToEnd()
	j.missedTombstones()
	j.missedTopics()
	j.examinations()
	j.openSuspects()
	j.expiredRows()
	j.overdueRows()
	j.unread()
	j.erasedOrMissing()
	j.withholdUnproved()
	j.rejected()
	j.twice()
	j.tables()
	j.remedies()
	j.sinkVerdicts()
	j.report.Verdict, j.report.Complete = j.verdict(), j.complete()
	return j.report
}

// Rules say what is no finding.
type Rules struct {
	AcceptGaps bool // the gaps that raw has recorded are none, but others are
	Strict     bool // rejected records are findings too
}

type judge struct {
	facts Facts
	Rules
	report Report
	erased []string // sinks whose missing rows may have been erased before raw was restored

	misfits map[topicField]recast.Misfits
}

// whole checks what belongs to no partition.
func (j *judge) whole() {
	for _, d := range j.facts.Damage {
		j.report.Findings = append(j.report.Findings, Finding{Kind: "damage", Text: d})
	}
	j.source()
	j.staleTables()
	j.archived()
	if j.facts.Trail != "" {
		j.report.Findings = append(j.report.Findings, Finding{Kind: "reject_log", Text: "cannot read the reject log, so rejected records count as missing: " + j.facts.Trail})
	}
	if j.facts.Notes != "" {
		j.report.Findings = append(j.report.Findings, Finding{Kind: "duplicate_log", Text: "cannot read the duplicate log, so dropped duplicates count as missing: " + j.facts.Notes})
	}
	j.forgotten()
	j.dedupHistory()
	j.earlierRows()
	j.restores()
	j.unverifiable()
	j.soleNotes()
	for i, s := range j.facts.Sinks {
		if s.Away != "" {
			j.unchecked(Finding{Kind: "sink", Sink: s.Name}, "sink %s is unreachable; its figures come from the coverage recorded in raw: %s", s.Name, s.Away)
		}
		hasWritten := func(f PartitionFacts) bool { return f.Sinks[i].Noted.Len() > 0 }
		if s.Fresh != "" && !slices.ContainsFunc(j.facts.Partitions, hasWritten) {
			j.note("sink %s has not written anything yet; the node will create its destination: %s", s.Name, s.Fresh)
		}
		if s.Noted != "" {
			j.note("cannot read the coverage of sink %s recorded in raw: %s", s.Name, s.Noted)
		}
		if s.Refuse != "" {
			j.report.Findings = append(j.report.Findings, Finding{Kind: "sink", Sink: s.Name, Text: "sink " + s.Name + " is reachable but unusable: " + s.Refuse})
		}
	}
}

// twice notes chains of topics that have one with and one without a topic id. Former versions of
// twgd began a second chain when the brokers gave a topic its id.
func (j *judge) twice() {
	type log struct {
		cluster, topic string
		number         int32
	}
	without := map[log]bool{} // partitions are in the order of their ids
	for _, f := range j.facts.Partitions {
		switch p := f.Partition; {
		case f.Chain == nil:
		case p.TopicID == [16]byte{}:
			without[log{p.Cluster, p.Topic, p.Number}] = true
		case without[log{p.Cluster, p.Topic, p.Number}]:
			j.note("raw stores %v twice, from before and after the topic was assigned an id; unless the topic was recreated, its earliest records are duplicated in raw and the sinks", p)
		}
	}
}

func (j *judge) note(format string, args ...any) {
	j.report.Notes = append(j.report.Notes, fmt.Sprintf(format, args...))
}

func (j *judge) found(p record.Partition, kind, sink string, s *record.Span, format string, args ...any) {
	f := findingAt(p, kind, sink)
	f.Span, f.Text = s, fmt.Sprintf(format, args...)
	j.report.Findings = append(j.report.Findings, f)
}

func (j *judge) partition(f *PartitionFacts) {
	p := f.Partition
	out := PartitionReport{Topic: p.Topic, TopicID: hex.EncodeToString(p.TopicID[:]), Partition: p.Number, Generation: p.Generation,
		Broker: f.Log, Sinks: []SinkReport{}, Dedup: f.dedup}
	within := record.Span{}
	end := int64(0)
	if c := f.Chain; c != nil {
		within, end = record.Span{From: c.Genesis, To: c.Next}, c.End
		out.Raw = j.chain(p, c, append(append([]Gap{}, c.Gaps...), restoreGaps(f)...))
	}
	out.Unread = j.log(f, within)
	j.missingOriginals(f, within)
	for i := range f.Sinks {
		out.Sinks = append(out.Sinks, j.sink(f, j.facts.Sinks[i], &f.Sinks[i], within, end))
	}
	j.report.Partitions = append(j.report.Partitions, out)
}

// chain checks raw alone.
func (j *judge) chain(p record.Partition, c *Chain, gaps []Gap) *RawReport {
	for _, d := range c.Damage {
		j.found(p, "damage", "", nil, "raw partition %v is corrupt: %s", p, d)
	}
	for _, g := range gaps {
		if j.AcceptGaps {
			j.note("%v: gap %v is accepted: %s", p, g.Span, g.Reason)
		} else {
			j.found(p, "gap", "", &g.Span, "%s %v of %v did not reach %s: %s", plural.Count(g.Len(), "offset"), g.Span, p, j.store(), g.Reason)
		}
	}
	return &RawReport{c.Genesis, c.Next, c.Commits, c.Records, len(c.Damage) == 0, gaps}
}

// log compares the source's log with raw, and returns how many offsets raw has not read yet.
func (j *judge) log(f *PartitionFacts, raw record.Span) *int64 {
	if f.Log == nil {
		return nil
	}
	unread := max(0, f.Log.To-max(raw.To, f.Log.From))
	if f.Chain == nil {
		return &unread
	}
	lost := record.Span{From: raw.To, To: f.Log.From}
	switch {
	case !lost.Empty(): // not recorded in raw, so AcceptGaps does not apply
		j.found(f.Partition, "gap", "", &lost, "%s %v of %v disappeared from the source before reaching %s; no gap has been recorded yet", plural.Count(lost.Len(), "offset"), lost, f.Partition, j.store())
	case f.Log.To < raw.To:
		beyond := record.Span{From: f.Log.To, To: raw.To}
		j.found(f.Partition, "log", "", &beyond, "%v ends at offset %d in the source but at %d in %s: the log was replaced or truncated, "+
			"or too many offsets were skipped. New records before offset %d will not be read", f.Partition, f.Log.To, raw.To, j.store(), raw.To)
	}
	return &unread
}

// sink compares one sink with raw. end is the end of raw's chain after the sink was read.
func (j *judge) sink(f *PartitionFacts, s SinkFacts, h *Holding, within record.Span, end int64) SinkReport {
	p := f.Partition
	out := SinkReport{Name: s.Name, From: "sink", LeftOut: map[string]int64{}, Missing: []record.Span{}}
	if h.unusable != "" {
		j.unusableTable(p.Topic, s.Name, h.unusable)
	}
	if s.Away != "" || s.Refuse != "" || h.unusable != "" {
		out.From = "raw"
	} else if s.WriteOnly {
		out.From = "acknowledgements"
	}
	ahead := h.Coverage.Clone()
	ahead.Remove(record.Span{To: end}) // what is in front of the chain raw has deleted
	for _, a := range ahead.Spans() {
		j.found(p, "ahead", s.Name, &a, "sink %s has %v of %v, but raw does not: raw has lost data. If it was restored from a backup, run a node, which keeps these rows and continues after them", s.Name, a, p)
	}
	rest, has := h.Coverage.Within(within), h.Coverage.Within(within)
	for reason, set := range h.Trail {
		if named := set.Within(within); named.Len() > 0 {
			out.LeftOut[reason] = named.Len()
			rest.Union(named)
			for _, n := range named.Spans() {
				has.Remove(n)
			}
		}
	}
	out.Covered, out.Repaired = has.Len(), h.Repaired.Within(within).Len()
	if h.RepairsUnknown != "" {
		j.note("sink %s: rejected records of %v may have been written since; cannot check: %s", s.Name, p, h.RepairsUnknown)
	}
	if named := min(f.Dropped, within.Len()); named > 0 { // duplicates are part of the coverage, so they are only counted here
		out.LeftOut[rowstate.Duplicate] += named
		out.Covered = max(0, out.Covered-named)
	}
	rest.Union(j.waiting(p, s, h.waited.Within(within).Difference(rest), &out))
	j.missing(p, s, h, rest.Missing(within), &out)
	j.expired(p, s, h, within)
	j.rejectedOriginals(p, s, h.LackingContent.Within(within), &out)
	j.rows(p, s, h, &out)
	out.Values = j.values(p, f.Chain, s.Name, h.values)
	if v := h.values; j.facts.Rows && v != nil && v.err == nil && !v.sampled && (s.keysCounted || h.sharesOffsets) {
		out.Rows = v.counts()
	}
	return out
}

// unusableTable reports each cause once, however many partitions it concerns.
func (j *judge) unusableTable(topic, sink, why string) {
	text := "sink " + sink + " has an unusable table: " + why
	if !slices.ContainsFunc(j.report.Findings, func(f Finding) bool { return f.Text == text }) {
		j.report.Findings = append(j.report.Findings, Finding{Kind: "sink", Sink: sink, Topic: topic, Text: text})
	}
}

// expired reports what raw has deleted before the sink had it.
func (j *judge) expired(p record.Partition, s SinkFacts, h *Holding, within record.Span) {
	set := h.Trail[rejects.Expired].Within(record.Span{To: within.To})
	if !s.Ordered { // an ordered sink covers the offsets that it has skipped
		set = set.Difference(h.Coverage)
	}
	switch spans := set.Spans(); {
	case len(spans) == 0:
	case j.AcceptGaps:
		j.note("sink %s will never receive %s of %v, which is accepted: retention deleted them from raw", s.Name, plural.Count(set.Len(), "offset"), p)
	default:
		j.found(p, rejects.Expired, s.Name, &spans[0], "sink %s will never receive %s of %v, starting with %v: they exceeded raw.retain_at_most and were deleted, or the sink was restored or added back after they had expired", s.Name, plural.Count(set.Len(), "offset"), p, spans[0])
	}
}

// rejected tells how many records each sink has refused. They are accounted for, unless the audit is
// strict.
func (j *judge) rejected() {
	for i, s := range j.facts.Sinks {
		n := int64(0)
		for _, p := range j.report.Partitions {
			n += p.Sinks[i].Rejected()
		}
		if n == 0 {
			continue
		}
		text := fmt.Sprintf("sink %s has rejected %s; `%s` shows the reasons", s.Name, plural.Count(n, "record"), j.command("quarantine causes"))
		if j.Strict && s.Away == "" { // only the sink knows which rejects were written later
			j.report.Findings = append(j.report.Findings, Finding{Kind: "rejected", Sink: s.Name, Text: text})
		} else {
			j.note("%s", text)
		}
	}
}

// Rejected returns how many records the sink has refused.
func (s *SinkReport) Rejected() (n int64) {
	for reason, count := range s.LeftOut {
		if rowstate.IsReject(reason) {
			n += count
		}
	}
	return n
}

// waiting reports the records that a constraint keeps out of the sink, however young they are, and returns them.
func (j *judge) waiting(p record.Partition, s SinkFacts, offsets record.SpanSet, out *SinkReport) record.SpanSet {
	spans := offsets.Spans()
	for _, t := range spans {
		out.unaccounted(t)
	}
	if len(spans) > 0 {
		j.found(p, "waiting", s.Name, &record.Span{From: spans[0].From, To: spans[len(spans)-1].To},
			"sink %s lacks %s of %v (%s), because a foreign key or a unique index needs other rows first; a running node retries them, and its status names the constraint",
			s.Name, plural.Count(offsets.Len(), "record"), p, firstOf(offsets))
	}
	return offsets
}

// missing separates the spans that the sink has lost, those that are pending, and those that it
// never had.
func (j *judge) missing(p record.Partition, s SinkFacts, h *Holding, missing []record.Span, out *SinkReport) {
	for _, m := range missing {
		lost := h.Noted.Within(m)
		for _, l := range lost.Spans() {
			out.unaccounted(l)
			if j.rebuilds(s.Name) {
				j.found(p, "lost", s.Name, &l, "sink %s has lost %v of %v", s.Name, l, p)
				continue
			}
			if s.Ordered {
				j.found(p, "lost", s.Name, &l, "sink %s has lost %v of %v; a running node writes these offsets again", s.Name, l, p)
				continue
			}
			j.found(p, "lost", s.Name, &l, "sink %s has lost %v of %v; to restore these offsets, run this while the node is running:\n%s",
				s.Name, l, p, j.replay(p, s.Name, l))
		}
		for _, n := range lost.Missing(m) {
			old := record.Span{From: n.From, To: min(n.To, h.Young)}
			out.Pending += n.Len() - old.Len()
			if !old.Empty() {
				out.unaccounted(old)
				j.found(p, "missing", s.Name, &old, "sink %s is missing %v of %v: %s past its deadline", s.Name, old, p, plural.Phrase(old.Len(), "offset is", "offsets are"))
			}
		}
	}
}

// firstOffsets is how many offsets a finding lists.
const firstOffsets = 5

// rejectedOriginals reports the content that the sink lacks because it has rejected the original of
// dropped duplicates. It makes one finding with one command, for any number of records.
func (j *judge) rejectedOriginals(p record.Partition, s SinkFacts, dropped record.SpanSet, out *SinkReport) {
	spans := dropped.Spans()
	if len(spans) == 0 {
		return
	}
	for _, t := range spans {
		out.unaccounted(t)
	}
	whole := record.Span{From: spans[0].From, To: spans[len(spans)-1].To}
	what := fmt.Sprintf("sink %s is missing the content of %s of %v (%s): they were dropped as duplicates of records that the sink rejected", s.Name, plural.Count(dropped.Len(), "record"), p, firstOf(dropped))
	if s.Files {
		j.found(p, "original_rejected", s.Name, &whole, "%s; their files are already written and cannot be appended to", what)
		return
	}
	j.found(p, "original_rejected", s.Name, &whole, "%s; to write them, run this while the node is running:\n%s", what, j.replay(p, s.Name, whole))
}

// firstOf lists the first offsets of a set.
func firstOf(set record.SpanSet) string {
	var first []string
	for _, s := range set.Spans() {
		for o := s.From; o < s.To && len(first) <= firstOffsets; o++ {
			first = append(first, strconv.FormatInt(o, 10))
		}
	}
	if len(first) > firstOffsets {
		first[firstOffsets] = "…"
	}
	return "offsets " + strings.Join(first, ", ")
}

// missingOriginals reports dropped duplicates whose original is no longer in raw. No sink that has
// left them out has their content. If records were forgotten, that may be the purpose, and nothing
// is left to tell which ones they were.
func (j *judge) missingOriginals(f *PartitionFacts, within record.Span) {
	set := f.WithoutOriginal.Within(within)
	if set.Len() > 0 && slices.ContainsFunc(j.facts.Forgotten, func(r Forgotten) bool { return r.Records > 0 }) {
		j.note("deduplication dropped %s of %v (%s) in favor of records that raw no longer has, presumably because of `twgd forget`; "+
			"their content is only in raw", plural.Count(set.Len(), "record"), f.Partition, firstOf(set))
		return
	}
	for _, o := range set.Spans() {
		j.found(f.Partition, "original_missing", "", &o, "%v of %v were dropped as duplicates, but their originals are not in raw: raw has lost data, or was refilled while its old duplicate log was kept. "+
			"No sink has their content. To write it, stop the nodes, move the duplicate log %s/_duplicates elsewhere, restart the nodes, and run:\n%s",
			o, f.Partition, j.facts.Stream, j.replayAll(f.Partition, o))
	}
}

func (s *SinkReport) unaccounted(m record.Span) {
	s.Unaccounted += m.Len()
	s.Missing = append(s.Missing, m)
}

// rows compares the counted rows with raw.
func (j *judge) rows(p record.Partition, s SinkFacts, h *Holding, out *SinkReport) {
	if h.Uncount != "" {
		j.found(p, "uncounted", s.Name, nil, "cannot count the rows of %v in sink %s: %s", p, s.Name, h.Uncount)
		j.report.Findings[len(j.report.Findings)-1].Offset = h.corruptFrom
		return
	}
	if h.underivable != nil {
		j.unchecked(findingAt(p, "sink", s.Name), "the rows of %v in sink %s were not counted: %s", p, s.Name, reason(h.underivable))
	}
	if h.Rows == nil {
		return
	}
	out.Rows = &RowsReport{}
	var present int64 // rows that exist although their record was logged as dropped or rejected
	for _, r := range h.Rows {
		out.Rows.add(r)
		if r.Dropped > 0 {
			present += max(0, min(r.Rows, r.most())-r.needed())
		}
		if s.Derived {
			j.derivedRows(p, s.Name, r)
			continue
		}
		if n := r.missing(); n > 0 {
			j.found(p, "rows_missing", s.Name, &r.Span, "sink %s is missing %s in %v of %v: it has %d, and raw has %s, of which %d were rejected and %d dropped as duplicates; %s",
				s.Name, plural.Count(n, "row"), r.Span, p, r.Rows, plural.Count(r.Records, "record"), r.Rejected, r.Dropped, j.missingRowsAdvice(p, s.Name, r.Span))
		}
		if n := r.extra(); n > 0 {
			j.found(p, "rows_extra", s.Name, &r.Span, "sink %s has %s in %v of %v: it has %d, and raw has %s", s.Name, plural.Count(n, "extra row"), r.Span, p, r.Rows, plural.Count(r.Records, "record"))
		}
	}
	if present > 0 {
		j.note("sink %s has %d rows of %v that were logged as dropped or rejected, because their batch bypassed deduplication or a retry succeeded", s.Name, present, p)
	}
}

func (r *RowsReport) add(s Rows) {
	r.Rows, r.Records, r.Rejected, r.Dropped = r.Rows+s.Rows, r.Records+s.Records, r.Rejected+s.Rejected, r.Dropped+s.Dropped
	r.Derived += s.Derived
}

func (j *judge) verdict() Verdict {
	v := Accounted
	if len(j.report.Unchecked) > 0 {
		v = Incomplete
	}
	for _, f := range j.report.Findings {
		if f.Kind == "damage" {
			return Damaged
		}
		v = Unaccounted
	}
	return v
}
