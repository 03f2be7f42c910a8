package starter

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

const (
	// minTableSample is the least number of records that are read from each topic of a prefix.
	minTableSample = 100
	// concurrentSamples is the number of topics that are read at a time.
	concurrentSamples = 8
)

// changesSuffix ends the name of a table that has the changes of a table without a key.
const changesSuffix = "_changes"

// topicPrefix selects the topics in which Debezium sends the tables of a database.
type topicPrefix struct {
	text   string
	regex  string   // matches the topics in tables, and those of future tables
	tables []string // the topics of the main stream

	// keyless has the topics that cannot become replicas, because their records have no keys.
	keyless []string
	// schemaless is set if some events are JSON without Connect's schema.
	schemaless bool
	// renames turn the topics into the names of tables.
	renames []rename
}

// signalTable matches the usual names of the table in which Debezium receives signals.
var signalTable = regexp.MustCompile(`(?i)\.(debezium|dbz)_signals?$`)

// surveyPrefix samples each topic with the prefix, and selects those that have the change events of a table.
func (d *draft) surveyPrefix(ctx context.Context) error {
	p := d.prefix
	topics, samples, err := d.sampleTopics(ctx)
	if err != nil {
		return err
	}
	first := slices.IndexFunc(samples, func(s *draft) bool { return s.mayBeTable() && s.key != absent })
	if first < 0 {
		first = slices.IndexFunc(samples, (*draft).mayBeTable)
	}
	if first < 0 {
		return fmt.Errorf("--from: no topic that begins with %s has Debezium's change events. Start the connector first, or name a single topic. If ExtractNewRecordState flattens the events, remove that transform, or write the configuration by hand", p.text)
	}
	model := samples[first]
	d.key, d.value, d.contentIDs, d.unwrap = model.key, model.value, model.contentIDs, debezium

	var empty, others, unlike []string
	for i, s := range samples {
		topic := topics[i]
		switch {
		case s.records == 0:
			empty = append(empty, topic)
		case !s.mayBeTable():
			others = append(others, topic)
		case s.value != d.value || s.key != absent && s.key != d.key:
			unlike = append(unlike, topic)
		case s.key == absent && d.decodesKey() && d.replicates():
			p.keyless = append(p.keyless, topic)
			d.include(topic, s)
		default:
			p.tables = append(p.tables, topic)
			d.include(topic, s)
		}
	}
	p.selectTopics(empty, slices.Concat(others, unlike, p.keyless))
	d.warnOf(others, "Left out, because they are Debezium's own topics or have no change events: %s.")
	d.warnOf(unlike, "Left out, because they are not encoded as "+topics[first]+" is: %s.")
	d.warnOf(p.keyless, "These tables have no key, and so no replica: %s. The stream "+d.keylessName()+" appends their changes to tables whose names end in "+changesSuffix+". "+
		"For replicas, give them a primary key, or set message.key.columns in the connector, before their first snapshot.")
	if p.schemaless {
		d.warnings = append(d.warnings, "Events without schemas have times as numbers and decimals as base64. Set schemas.enable=true in the connector's converters.")
	}
	if d.replicates() {
		d.nameTopicTables()
	}
	if _, err := d.load(); err != nil && d.problem == "" {
		return ArgumentError{err}
	}
	return nil
}

// sampleTopics returns the topics with the prefix, and for each the draft that it would get alone.
func (d *draft) sampleTopics(ctx context.Context) (topics []string, samples []*draft, err error) {
	stream, err := d.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	ranges, err := stream.Source.Options.Ranges(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("--from: %w", err)
	}
	topics = record.TopicNames(slices.Collect(maps.Keys(ranges)))
	for _, topic := range topics {
		sample := d.forTopics(topic)
		sample.Records = max(d.Records/int64(len(topics)), min(d.Records, minTableSample))
		samples = append(samples, sample)
	}
	errs := guard.Each(ctx, concurrentSamples, samples, func(s *draft) error { return s.surveyRecords(ctx) })
	return topics, samples, cmp.Or(errs...)
}

// include adds what the sample of one topic has shown.
func (d *draft) include(topic string, sample *draft) {
	d.records += sample.records
	d.prefix.schemaless = d.prefix.schemaless || len(sample.columns) > 0
	if sample.problem != "" && d.problem == "" {
		d.problem = "topic " + topic + ": " + sample.problem
	}
	for _, warning := range sample.warnings {
		d.warnings = append(d.warnings, "Topic "+topic+": "+warning)
	}
}

// forTopics returns a copy of the draft that reads only these topics of the prefix.
func (d *draft) forTopics(topics ...string) *draft {
	other, source := *d, *d.topic
	source.topics = topics
	other.topic = &source
	return &other
}

// mayBeTable reports whether the sample of one topic has the changes of a user's table, or could not be decoded to tell.
func (d *draft) mayBeTable() bool {
	if signalTable.MatchString(d.topic.topics[0]) {
		return false
	}
	return d.unwrap == debezium || d.value.framed() && d.problem != ""
}

func (d *draft) warnOf(topics []string, format string) {
	if len(topics) > 0 {
		d.warnings = append(d.warnings, fmt.Sprintf(format, strings.Join(topics, ", ")))
	}
}

func (d *draft) keylessName() string { return d.Name[:min(len(d.Name), 52)] + "_keyless" }

// keylessStream returns the draft of the stream that appends the changes of the tables without keys.
func (d *draft) keylessStream() *draft {
	keyless := d.forTopics(d.prefix.keyless...)
	keyless.Name, keyless.key = d.keylessName(), absent
	keyless.overrides = slices.DeleteFunc(slices.Clone(d.overrides), func(s setting) bool { return s.key == "group" })
	return keyless
}

func (p *topicPrefix) summary(records int64, value encoding) string {
	return fmt.Sprintf("Chose %s from a sample of %s: %s, with Debezium's change events. Tables that appear later are added.",
		plural.Count(len(p.tables)+len(p.keyless), "table"), plural.Count(records, "record"), encodingNames[value])
}
