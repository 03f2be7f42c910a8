package audit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
)

type sinkTopic struct{ sink, topic string }

// notSearched begins a report about a sink and a snapshot, which the cause follows.
const notSearched = "sink %s was not searched for rows that %s lacks, because "

func snapshotAt(begin fold.Position) string {
	return fmt.Sprintf("the snapshot at offset %d of %v", begin.Offset, *begin.Partition)
}

// snapshots judges the snapshotFacts of a topic in a replica, which may be nil.
func (j *judge) snapshots(sink, topic string, s *snapshotFacts) {
	if s == nil {
		return
	}
	if j.report.snapshots == nil {
		j.report.snapshots = map[sinkTopic]*snapshotFacts{}
	}
	j.report.snapshots[sinkTopic{sink, topic}] = s
	accept := func(kind string) string {
		return fmt.Sprintf("`%s --topic %s --sink %s --kind %s`", j.command("raw accept-gaps"), termtext.ShellWord(topic), termtext.ShellWord(sink), kind)
	}
	if at := s.emptied; at.Partition != nil {
		f := findingAt(*at.Partition, change.TablesEmptied, sink)
		f.Span = new(only(at.Offset))
		f.Text = fmt.Sprintf("topic %s merges several source tables, and a truncate or a snapshot of one has removed the rows of others from sink %s; "+
			"send those tables again with an incremental snapshot, and then run %s; "+
			"from now on, use neither TRUNCATE nor snapshots: replace for this topic", termtext.Line(topic), sink, accept(f.Kind))
		j.report.Findings = append(j.report.Findings, f)
	}
	if s.unmarked.Partition != nil {
		j.unmarkedEvents(sink, s)
	}
	if s.flattened {
		j.noteOnce(fmt.Sprintf("sink %s was not checked for rows that a TRUNCATE has removed, because ExtractNewRecordState drops that event; "+
			"use DELETE, or send the events without that transform", sink))
	}
	if !s.merged && s.lacking == 0 {
		return
	}
	f := findingAt(*s.begin.Partition, change.SnapshotRepeated, sink)
	f.Span = &record.Span{To: s.begin.Offset + 1}
	snapshot := snapshotAt(s.begin)
	switch {
	case s.merged:
		j.strictly(f, notSearched+"the topic merges several source tables", sink, snapshot)
	case !s.complete:
		j.strictly(f, "sink %s has %s from before %s, which has not ended; audit again when it has", sink, plural.Count(s.lacking, "row"), snapshot)
	default:
		f.Count = s.lacking
		f.Text = fmt.Sprintf("sink %s keeps %s that %s lacks; %s; to keep them, run %s", sink, plural.Count(f.Count, "row"), snapshot, j.removalOfLacking(s), accept(f.Kind))
		j.report.Findings = append(j.report.Findings, f)
		keys := limitedTexts{texts: s.keys, more: int(f.Count) - len(s.keys)} // a finding's text may be stored, so it has no keys
		j.note("the keys that sink %s keeps, although %s lacks them:\n  %s", sink, snapshot, strings.Join(keys.all(), "\n  "))
	}
}

// unmarkedEvents reports that a topic may have snapshots which its records do not show. That fails no audit, because
// the records need not be Debezium's, unless the configuration says so.
func (j *judge) unmarkedEvents(sink string, s *snapshotFacts) {
	text := fmt.Sprintf(notSearched+"records lack the fields __op and __source_snapshot; "+
		"if they are Debezium's flattened events, set add.fields=op,table,source.snapshot in ExtractNewRecordState, and take a snapshot", sink, "a later snapshot")
	if s.replaces {
		j.strictly(findingAt(*s.unmarked.Partition, "uncompared", sink), "%s; until then, decode.value.snapshots: replace has no effect on topic %s",
			text, termtext.Line(s.unmarked.Partition.Topic))
	} else {
		j.noteOnce(text)
	}
}

// noteOnce adds a note that several topics may cause.
func (j *judge) noteOnce(text string) {
	if !slices.Contains(j.report.Notes, text) {
		j.note("%s", text)
	}
}

// missedTopics notes the topics of each replica that have no record of its latest repeated snapshot. That fails no audit,
// because a snapshot may be one of only some tables.
func (j *judge) missedTopics() {
	for _, sink := range j.facts.Sinks {
		topics := map[string]*snapshotFacts{}
		for at, s := range j.report.snapshots {
			if at.sink == sink.Name {
				topics[at.topic] = s
			}
		}
		if begin, missed := missedByLatestSnapshot(topics); len(missed) > 0 {
			j.note(notSearched+"these topics have no record of it; a table sends none if it is empty, "+
				"and also if the snapshot omits it or has not reached it, so compare these tables with the source:\n  %s",
				sink.Name, snapshotAt(begin), strings.Join(missed, "\n  "))
		}
	}
}

// missedByLatestSnapshot returns the latest first record of a repeated snapshot among some topics, and lines that name
// the topics which it has missed.
func missedByLatestSnapshot(topics map[string]*snapshotFacts) (begin fold.Position, missed []string) {
	var borders []int64
	for _, s := range topics {
		borders = append(borders, s.borders...)
		if s.repeated {
			begin = laterOf(begin, s.begin)
		}
	}
	if begin.Partition == nil {
		return begin, nil
	}
	var border int64
	for _, at := range borders {
		if at < begin.Timestamp {
			border = max(border, at)
		}
	}
	var names limitedTexts
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if topics[topic].missedBy(begin, border) {
			names.add(termtext.Line(topic))
		}
	}
	return begin, names.all()
}

// removalOfLacking says how to remove the rows that a complete snapshot lacks.
func (j *judge) removalOfLacking(s *snapshotFacts) string {
	if s.beyondOption {
		return "if the source has deleted them, insert and delete their keys there, and repeat this audit"
	}
	return fmt.Sprintf("if it has all rows of the source table, set decode.value.snapshots: replace, run `%s --allow-loss`, and repeat this audit", j.command("apply"))
}

// SettlesSnapshot reports whether the audit has counted the rows that the snapshot of a finding lacks.
func (r *Report) SettlesSnapshot(f change.Finding) bool {
	s := r.snapshots[sinkTopic{f.Sink, f.Topic}]
	if s == nil || s.begin.Partition == nil || s.merged || s.lacking > 0 && !s.complete {
		return false
	}
	return f.Partition == nil || f.Span == nil || s.covered[*f.Partition] >= f.Span.To
}

// AdvisesReplace reports whether decode.value.snapshots: replace would remove the rows of a finding about a snapshot.
func (r *Report) AdvisesReplace(f change.Finding) bool {
	s := r.snapshots[sinkTopic{f.Sink, f.Topic}]
	return s != nil && !s.beyondOption
}
