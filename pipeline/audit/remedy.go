package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// command returns a command line for the audited stream.
func (j *judge) command(name string) string {
	return fmt.Sprintf("%s %s -c %s --stream %s", cmp.Or(j.facts.Program, "twgd"), name, cmp.Or(j.facts.File, "FILE"), j.facts.Stream)
}

func (j *judge) sinkNamed(name string) SinkFacts {
	if i := slices.IndexFunc(j.facts.Sinks, func(s SinkFacts) bool { return s.Name == name }); i >= 0 {
		return j.facts.Sinks[i]
	}
	return SinkFacts{}
}

// rebuilds reports whether `twgd apply` can rewrite a sink.
func (j *judge) rebuilds(sink string) bool { return j.sinkNamed(sink).rewritable && !j.facts.Sole }

// replay returns the command that replays a span into a sink.
func (j *judge) replay(p record.Partition, sink string, s record.Span) string {
	if f := j.sinkNamed(sink); f.Ordered && !f.replays {
		return "  (no command: this sink takes each offset once, so add a second sink with another destination)"
	}
	return fmt.Sprintf("  %s --sink %s --topic %s --partition %d --from %d --to %d", j.command("recover"), sink, p.Topic, p.Number, s.From, s.To)
}

// replayAll returns a command for each sink that writes a span again.
func (j *judge) replayAll(p record.Partition, span record.Span) string {
	var lines []string
	for _, s := range j.facts.Sinks {
		if !s.Files {
			lines = append(lines, j.replay(p, s.Name, span))
		} else {
			lines = append(lines, fmt.Sprintf("  %s sink rebuild -c %s %s/%s --topic %s --from %d --to %d",
				cmp.Or(j.facts.Program, "twgd"), cmp.Or(j.facts.File, "FILE"), j.facts.Stream, s.Name, p.Topic, span.From, span.To))
		}
	}
	return strings.Join(lines, "\n")
}

// repairable reports whether `twgd apply` corrects a finding. It must not bring back rows that may have been erased.
func (j *judge) repairable(f *Finding) bool {
	if !j.rebuilds(f.Sink) || slices.Contains(j.erased, f.Sink) {
		return false
	}
	switch f.Kind {
	case "lost", "missing", "rows_missing", "rows_extra", "rows_stale", "value", "unreadable", "uncounted":
		return true
	}
	return f.Kind == "sink" && j.mendable(f.Sink, f.Topic)
}

// mendable reports whether an apply makes a sink usable again, or its table of a topic.
func (j *judge) mendable(sink, topic string) bool {
	i := slices.IndexFunc(j.facts.Sinks, func(s SinkFacts) bool { return s.Name == sink })
	if topic == "" {
		return j.facts.Sinks[i].mendable
	}
	return slices.ContainsFunc(j.facts.Partitions, func(p PartitionFacts) bool {
		return p.Partition.Topic == topic && i < len(p.Sinks) && p.Sinks[i].mendable
	})
}

// hasTwin reports whether several chains have a topic name and number. A sound table may be unable to
// count their rows separately.
func (f *Facts) hasTwin(topic string, number int32) bool {
	chains := 0
	for i := range f.Partitions { // their other fields may be changing
		if p := &f.Partitions[i].Partition; p.Topic == topic && p.Number == number {
			chains++
		}
	}
	return chains > 1
}

// remedies names one command for all findings that it corrects.
func (j *judge) remedies() {
	var names []string
	var caveat string
	for i := range j.report.Findings {
		f := &j.report.Findings[i]
		if !j.repairable(f) {
			continue
		}
		f.Remedy, names = j.command("apply"), append(names, f.Sink)
		examined := j.sinkNamed(f.Sink).examination
		if f.Kind == "rows_extra" || examined != nil && examined.ForeignRows > 0 {
			caveat = " (rows that another program has added stay, so delete those yourself)"
		}
	}
	if slices.Sort(names); len(names) > 0 {
		j.note("to repair sink %s from raw%s, fix the cause and run:\n  %s", strings.Join(slices.Compact(names), " and sink "), caveat, j.command("apply"))
	}
	if i := slices.IndexFunc(j.report.Findings, func(f Finding) bool { return f.Remedy != "" && j.lacksOldest(f) }); i >= 0 {
		j.note("if old rows are deleted on purpose, %s instead", j.sinkNamed(j.report.Findings[i].Sink).adviceOnOldRows())
	}
	j.typeRemedy("misfit", "queries on a column miss the values that are only in _extra")
	j.typeRemedy("null", "queries cannot see the values that do not fit a column")
}

func (j *judge) lacksOldest(f Finding) bool {
	return (f.Kind == "lost" || f.Kind == "rows_missing") && !j.sinkNamed(f.Sink).keysCounted && slices.ContainsFunc(j.facts.Partitions, func(p PartitionFacts) bool {
		return p.Partition.Topic == f.Topic && p.Chain != nil && f.Span != nil && f.Span.From == p.Chain.Genesis
	})
}

// retypeCommands returns a command for each of the first fields with a status, if another type holds their values.
func (j *judge) retypeCommands(status string) (commands []string) {
	for _, f := range j.report.Values.Fields {
		columns := j.facts.columns[f.Topic]
		if f.Status != status || columns == nil || columns.Index(f.Field) < 0 {
			continue
		}
		wider := j.misfits[topicField{f.Topic, f.Field}].Holding(columns.Fields[columns.Index(f.Field)].Type)
		command := fmt.Sprintf("%s --topic %s --column %s --type %s", j.command("columns retype"), termtext.ShellWord(f.Topic), termtext.ShellWord(f.Field), termtext.ShellWord(wider))
		if wider != "" && len(commands) < change.MostListed && !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return commands
}

type topicField struct{ topic, field string }

// typeRemedy names the edit for the first field with a status.
func (j *judge) typeRemedy(status, harm string) {
	if j.report.Values == nil || j.facts.Sole {
		return
	}
	for _, f := range j.report.Values.Fields {
		if f.Status != status {
			continue
		}
		edit := "declare a type that fits " + termtext.Quote(f.Field) + " in decode.value.columns"
		if status == "misfit" && j.sinkNamed(f.Sink).Derived {
			edit = "unless an edited query has changed the type, " + edit
		}
		if examined := j.sinkNamed(f.Sink).examination; examined != nil && examined.ForeignRows > 0 {
			edit += "; in an Iceberg or Delta table with another program's rows, also " + termtext.Line(remedy.NewColumn(f.Field))
		}
		j.note("%s; %s; then run:\n  %s", harm, edit, j.command("apply"))
		severalTopics := slices.ContainsFunc(j.facts.Partitions, func(p PartitionFacts) bool { return p.Partition.Topic != j.facts.Partitions[0].Partition.Topic })
		if commands := j.retypeCommands(status); severalTopics && len(commands) > 0 {
			j.note("a declaration adds its column to the tables of all topics; to change only one, run instead:\n  %s", strings.Join(commands, "\n  "))
		}
		return
	}
}
