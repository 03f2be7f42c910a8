package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// This file plans the edits whose effect differs between the topics of a stream.

// findRequeried sets k.ByTopic and k.Requeried. outdated has the topics whose schedules differ from the configuration.
//
// The settings count too, because a topic without a query has no schedule, and its rows may not be noted yet.
func findRequeried(ctx context.Context, f *change.Facts, k *change.Sink, tap *tables.Tap, outdated []string) error {
	byTopic := tap.ByTopic() || k.Begun != nil && k.Begun.ByTable
	edited := k.OtherQuery || k.Reshaped
	for _, old := range k.Written {
		was, err := tap.WasByTopic(ctx, old[change.Query])
		if err != nil {
			return err
		}
		byTopic = byTopic || was
		edited = edited || old[change.Query] != k.Settings[change.Query]
	}
	if !byTopic || !edited {
		return nil
	}
	requeried := outdated
	for p := range f.Raw {
		differs, err := hadOtherQuery(ctx, k, tap, p)
		if err != nil {
			return err
		}
		if differs {
			requeried = append(requeried, p.Topic)
		}
	}
	k.Requeried = requeried
	k.ByTopic = len(requeried) > 0 || !k.Reshaped // only the rewrite of some table ends a reshape
	return nil
}

// hadOtherQuery reports whether earlier settings of a sink give a partition another query, or have left a schedule that must go.
func hadOtherQuery(ctx context.Context, k *change.Sink, tap *tables.Tap, p record.Partition) (bool, error) {
	for _, old := range k.Written {
		same, err := tap.SameQueryIn(ctx, old[change.Query], p.Topic)
		if err != nil || !same {
			return true, err
		}
	}
	if tap.Derives() {
		return false, nil
	}
	return tap.Scheduled(ctx, p)
}

// storePatterns stores the plans that the settings of the sinks are about to name.
func (a *executor) storePatterns(ctx context.Context) error {
	if !slices.ContainsFunc(a.facts.Sinks, func(k change.Sink) bool { return k.ByTopic }) {
		return nil
	}
	derived, err := a.Config.OpenTables(a.Bucket, a.Raw, false)
	if err != nil {
		return err
	}
	defer derived.Close()
	for _, k := range a.facts.Sinks {
		if err := derived.Tap(k.Name).StorePatterns(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sharedTableRefusal returns why the job's queries cannot differ between topics as configured, or "".
func (r *rebuilder) sharedTableRefusal() string {
	j := r.job
	if !j.Table.ByTopic() || ability.Of(j.Sink).PerTopic == nil || !j.Supported() {
		return ""
	}
	first := map[string]string{} // the first topic of each table
	for _, topic := range record.TopicNames(r.partitions) {
		table := ability.TableName(j.Sink, topic)
		first[table] = cmp.Or(first[table], topic)
		if j.Table.In(topic).Plan() != j.Table.In(first[table]).Plan() {
			return fmt.Sprintf("the topics %s and %s share the table %s, but would get different queries; make topics match both or neither", first[table], topic, table)
		}
	}
	return ""
}

// checkQueries shows the topics that each sink's queries apply to. A pattern or a name after if exists that matches nothing
// may be misspelled, and would leave values unmasked. It blocks the step that first applies the query, and is a note otherwise.
func (a *executor) checkQueries(ctx context.Context, derived Tables) (notes []string, _ error) {
	if len(a.facts.Raw) == 0 || a.opt.Task != nil {
		return nil, nil
	}
	partitions := slices.SortedFunc(maps.Keys(a.facts.Raw), record.Partition.Compare)
	for _, k := range a.facts.Sinks {
		tap := derived.Tap(k.Name)
		step := a.stepOfNewQuery(&k)
		doubt := func(text, refusal string) {
			if step == nil || refusal == "" {
				notes = append(notes, "sink "+k.Name+": "+text)
			} else {
				step.Blocked = cmp.Or(step.Blocked, text+"; "+refusal)
			}
		}
		for _, m := range tap.Matches(record.TopicNames(partitions)) {
			if len(m.Topics) == 0 {
				doubt(fmt.Sprintf("topics of table %s matches no topic in raw", m.Table), "correct the pattern "+config.Quote(m.Pattern)+"; `twgd raw ls` lists the topics")
			} else if step != nil {
				step.Effects = append(step.Effects, fmt.Sprintf("table %s applies to %s: %s", m.Table, plural.Count(len(m.Topics), "topic"), strings.Join(m.Topics, ", ")))
			}
		}
		topics := record.Topics(partitions)
		names, err := a.conditionalNames(ctx, tap, topics)
		if err != nil {
			return nil, err
		}
		if step != nil {
			step.Effects = append(step.Effects, describeLacking(topics, names)...)
		}
		for _, c := range tables.Unfound(slices.Concat(names...)) {
			if c.Quoted {
				doubt(c.String(), "")
			} else {
				doubt(c.String(), "correct the name, or put it in double quotes if the field has no column yet")
			}
		}
	}
	return notes, nil
}

// stepOfNewQuery returns the step with which a sink begins to follow its configured query, or nil.
func (a *executor) stepOfNewQuery(k *change.Sink) *change.Step {
	edited := slices.ContainsFunc(k.Written, func(old change.Settings) bool { return old[change.Query] != k.Settings[change.Query] })
	if !edited && len(k.Written) > 0 {
		return nil
	}
	for i, s := range a.steps {
		if s.Sink == k.Name && slices.Contains([]string{change.Rewrite, change.Keep, change.Fill}, s.Kind) {
			return &a.steps[i]
		}
	}
	return nil
}

// conditionalNames returns the names after if exists for each topic. A topic has none before it has columns.
func (s *Reader) conditionalNames(ctx context.Context, tap *tables.Tap, topics []record.Partition) ([][]tables.Conditional, error) {
	if !tap.HasIfExists() {
		return nil, nil
	}
	return guard.Collect(ctx, guard.Requests, topics, func(ctx context.Context, p record.Partition) ([]tables.Conditional, error) {
		shape, settled, err := s.Config.Decode.Known(ctx, s.Bucket, s.Config.Name, p, false)
		if err != nil || !settled && shape.Version == 0 {
			return nil, err
		}
		return tap.In(p.Topic).Conditionals(ctx, shape), nil
	})
}

// describeLacking lists the topics that a change with if exists leaves alone, because they may have the field under another name.
func describeLacking(topics []record.Partition, names [][]tables.Conditional) (lines []string) {
	lacking := map[string][]string{} // topics by the beginning of their line
	for i, ofTopic := range names {
		for _, c := range ofTopic {
			if !c.Found {
				subject := fmt.Sprintf("table %s finds no column %s", c.Table, config.Quote(c.Name))
				lacking[subject] = append(lacking[subject], topics[i].Topic)
			}
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(lacking)) {
		without := slices.Compact(lacking[subject])
		lines = append(lines, subject+" in "+plural.Count(len(without), "topic")+": "+change.FirstNames(without))
	}
	return lines
}

// describeAdded returns the value of change.Destination.Added. r is a dry run of stored that has the declared columns.
func (r *rebuilder) describeAdded(ctx context.Context, stored *Reader, f *change.Facts, k *change.Sink) (lines []string, _ error) {
	if r.job.Values == nil || len(k.Written) == 0 {
		return nil, nil
	}
	topics := record.Topics(r.partitions)
	each, err := guard.Collect(ctx, guard.Requests, topics, func(ctx context.Context, p record.Partition) ([]string, error) {
		return r.addedColumns(ctx, stored, k, p)
	})
	if err != nil {
		return nil, err
	}
	gaining := map[string][]string{} // topics by column
	for i, names := range each {
		for _, name := range names {
			gaining[name] = append(gaining[name], topics[i].Topic)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(gaining)) {
		line := "adds column " + name
		if len(topics) > 1 {
			line += " for " + plural.Count(len(gaining[name]), "topic") + ": " + change.FirstNames(gaining[name])
		}
		lines = append(lines, line)
		for _, c := range f.Columns {
			if c.Name == name && c.From != "" && !c.OfKey && len(lines) <= change.MostListed {
				lines = append(lines, fmt.Sprintf("to change only topic %s, remove the declaration, and run `%s`", c.Topic, remedy.RetypeCommand(r.Config.Label, c.Topic, name, c.To)))
			}
		}
	}
	return lines, nil
}

// addedColumns returns the columns that the edit of a sink adds to the rows of a topic.
func (r *rebuilder) addedColumns(ctx context.Context, stored *Reader, k *change.Sink, p record.Partition) (names []string, _ error) {
	had, _, err := schema.TopicColumns(ctx, stored.Bucket, r.Config.Name, p)
	if err != nil || len(had.Fields) == 0 {
		return nil, err
	}
	now, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil {
		return nil, err
	}
	isNew := func(f column.Field) bool {
		return f.ID < column.FirstAddedID && f.Name != column.Extra && had.Index(f.Name) < 0
	}
	before := &column.Shape{Version: had.Version, Fields: slices.DeleteFunc(slices.Clone(now.Fields), isNew)}
	for _, old := range k.Written {
		added, err := r.history().AddedColumns(ctx, old[change.Query], p.Topic, before, now)
		if err != nil {
			return nil, err
		}
		names = append(names, added...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
