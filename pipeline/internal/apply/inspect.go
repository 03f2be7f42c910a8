package apply

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// inspectSink says what rebuildSink would find, and what a table that opens covers. It changes nothing.
func (s *Reader) inspectSink(ctx context.Context, sink string, q Request) (found rebuild.Inspection, err error) {
	r, err := s.newRebuilder(ctx, sink, q, true)
	if err != nil {
		return found, err
	}
	defer r.close()
	return r.preview(ctx)
}

// preview is inspectSink for a rebuilder that only reads.
func (r *rebuilder) preview(ctx context.Context) (found rebuild.Inspection, err error) {
	if written, err := r.hasWritten(ctx); err != nil || !written && len(r.opt.Retyped) == 0 && !r.lakeMayHaveRows(ctx) {
		found.Supported = r.job.Supported()
		r.groups = []group{{r, found}}
		return found, err
	}
	found, err = r.inspect(ctx)
	if found.Opened && err == nil {
		found.Covered, err = r.inspectedCoverage(ctx)
	}
	if sinks.KindOf(err) == sinks.Blocked || errors.As(err, new(*change.RequestError)) {
		found.Supported, found.Refusal, err = r.job.Supported(), err.Error(), nil
	}
	return found, err
}

// rebuilder inspects and rebuilds one sink.
type rebuilder struct {
	*Reader
	opt        Request
	sink       *SinkConfig
	period     period.Range
	partitions []record.Partition // of all topics, or in a group those of its tables
	suspect    rebuild.Offsets    // with Request.Narrow, the spans of the request
	erasures   rowstate.Erasures  // before raw was first read
	derived    Tables
	job        *rebuild.Job
	groups     []group        // the jobs that the sink needs; set by inspect
	leftOut    change.LeftOut // the tables that inspect could not examine

	formerTable bool            // the sink has rows of a derived table, and no longer takes one
	otherQuery  bool            // some rows have another plan than the configured one
	allRows     bool            // a range does not apply
	manual      change.Problems // changes of types that are left to a table's owner
	migrating   []string        // topics that are left out
	replanned   rebuild.Offsets
	unmaskable  string          // why reachOldRows has not masked the rows older than raw, if it has tried
	maskedRows  int64           // the number of those rows, if it has given the job a mask
	lostRows    rebuild.Offsets // older than raw, whose loss the job has recorded
	// lossAccepted means that the findings and markers of lost rows are accepted. Until then, the counts that show the loss must stay.
	lossAccepted bool
	result       Result
}

func (s *Reader) newRebuilder(ctx context.Context, sink string, q Request, readOnly bool) (r *rebuilder, err error) {
	i := slices.Index(s.Config.sinkNames(), sink)
	q = q.withDefaults()
	r = &rebuilder{Reader: s, opt: q, sink: &s.Config.Sinks[i]}
	if q.Narrow {
		r.suspect = q.Spans
		r.opt.Spans = nil
	}
	if r.period, err = period.Parse(q.From, q.To); err != nil {
		return nil, &change.RequestError{Text: err.Error()}
	}
	all, selected, err := s.partitionsOfTopic(ctx, q.Topic)
	if r.partitions = all; err == nil && !readOnly {
		r.erasures, err = rebuild.ErasuresBeside(ctx, s.Bucket, s.Config.Name, all)
	}
	if err == nil {
		r.derived, err = s.Config.OpenTables(s.Bucket, s.Raw, readOnly)
	}
	if err != nil {
		return nil, err
	}
	if err := r.newJob(ctx, selected, readOnly); err != nil {
		return nil, errors.Join(err, r.derived.Close())
	}
	if err := r.skipMigrating(ctx); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

// partitionsOfTopic returns all partitions, and those of a topic. The empty name selects all.
func (s *Reader) partitionsOfTopic(ctx context.Context, topic string) (all, selected []record.Partition, err error) {
	all, err = s.Raw.Partitions(ctx)
	slices.SortFunc(all, record.Partition.Compare)
	selected = slices.DeleteFunc(slices.Clone(all), func(p record.Partition) bool { return topic != "" && p.Topic != topic })
	if err == nil && topic != "" && len(selected) == 0 {
		err = &change.RequestError{Text: fmt.Sprintf("stream %s has no topic %q; `twgd raw ls` lists its topics", s.Config.Name, topic)}
	}
	return all, selected, err
}

func (r *rebuilder) newJob(ctx context.Context, partitions []record.Partition, readOnly bool) error {
	c, q := r.sink, r.opt
	sink, err := r.Config.NewSink(ctx, r.Bucket, c.Name, sinks.Deps{ReadOnly: readOnly, SpoolDir: q.SpoolDir, Queue: c.Queue, Log: q.Log,
		Resumes: r.hasWritten, First: sinknotes.First(r.Raw)})
	if err != nil {
		return err
	}
	var eta estimate
	j := &rebuild.Job{Stream: r.Config.Name, Name: c.Name, Bucket: r.Bucket, Raw: r.Raw, RejectLog: r.RejectLog, Sink: sink, Ranges: r.Config.Ranges(r.Bucket, r.Raw, sink, c.Name),
		MaxRecord: c.MaxRecord, Window: r.Config.Window, Topic: q.Topic, Partitions: partitions, Partial: q.Partial, AllowRejects: q.AllowRejects,
		FewRejects: q.FewRejects, Converts: q.Converts, RejectsRemedy: q.RejectsRemedy, Erasures: r.erasures, Replaced: c.Replaced,
		Progress: func(done, total int64) {
			q.Progress(fmt.Sprintf("rebuilding sink %s: %d of %d offsets%s", c.Name, done, total, eta.after(total-done, time.Now())))
		}}
	j.Goal = ability.Goal{Partitions: r.partitions, Retyped: slices.Clone(q.Retyped), Rekeyed: q.Rekeyed, InRaw: j.Reproducible, AllowLoss: q.AllowLoss, Verify: !readOnly,
		Whole:  r.rewritesWhole(),
		Erased: r.erasedOffsets,
		Former: map[string]column.Type{}, Convert: r.converterFor,
		Scratch: r.Bucket, ScratchPrefix: j.Stream + "/_rebuild/staged/" + c.Name + "/"}
	j.Goal.RekeyedTopics = q.RekeyedTopics
	if q.Narrow && q.ByTable && len(q.Columns)+len(q.Retyped) == 0 {
		j.Goal.Edited = func(p record.Partition) bool { return slices.Contains(q.Topics, p.Topic) }
	}
	j.Expiry = new(rowstate.Expiry)
	j.Goal.Expired = j.Expiry.Deleting
	for name, former := range q.Former {
		j.Goal.Former[name] = typeNamed(former)
	}
	if c.Options.Typed() {
		j.Values, j.Table = Following(r.Config.Values(r.Bucket, c.Name), sink, r.Config.Catalog(r.Bucket)), r.derived.Tap(c.Name)
		j.Shape = r.shapeOfRows
		j.Converts = j.Converts && !slices.ContainsFunc(slices.Concat(q.Retyped, q.Filled), r.requestedTap(j.Table).ComputesWith)
	}
	if q.Token != "" {
		j.Token = fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendln(nil, q.Token, q.Topic, len(r.erasures.Requests), j.Table.Plan())))
	}
	r.job = j
	return nil
}

// requestedTap narrows the description of the sink's plan to the request's topic, if it has one.
func (r *rebuilder) requestedTap(tap *tables.Tap) *tables.Tap {
	if r.opt.Topic == "" {
		return tap
	}
	return tap.In(r.opt.Topic)
}

// rewritesWhole is the value of ability.Goal.Whole.
func (r *rebuilder) rewritesWhole() bool {
	return !r.opt.InPlace && r.opt.Spans == nil && r.opt.Topic == "" && r.period == period.Range{}
}

func (r *rebuilder) close() {
	_ = r.job.Sink.Close() // everything is committed or discarded
	_ = r.derived.Close()  // it only frees memory and connections
}

// hasWritten reports whether the stream remembers any write to the sink.
func (r *rebuilder) hasWritten(ctx context.Context) (bool, error) {
	for _, p := range r.partitions {
		if state, err := r.Raw.SinkState(ctx, p, r.sink.Name); err != nil || state != "" {
			return err == nil, err
		}
	}
	return false, nil
}

// lakeMayHaveRows asks an Iceberg or Delta table itself, since a node notes its coverage only at intervals.
func (r *rebuilder) lakeMayHaveRows(ctx context.Context) bool {
	return ability.Of(r.job.Sink).BulkRewriter != nil && slices.ContainsFunc(r.partitions, func(p record.Partition) bool {
		covered, err := r.job.Sink.Coverage(ctx, p)
		return err != nil || covered.Len() > 0
	})
}

// inspect examines the sink, and sets r.groups.
func (r *rebuilder) inspect(ctx context.Context) (found rebuild.Inspection, err error) {
	j := r.job
	if !j.Supported() {
		return found, nil
	}
	if refusal := r.sharedTableRefusal(); refusal != "" && !r.opt.KeepPlans {
		return found, &change.RequestError{Text: refusal}
	}
	r.opt.Progress("comparing sink " + j.Name + " with raw")
	if err := r.prepareInspection(ctx); err != nil {
		return found, err
	}
	found, err = r.inspectGroups(ctx)
	if err != nil {
		return found, err
	}
	if err := r.refuseExpiredReplica(ctx, &found); err != nil {
		return found, err
	}
	return r.reachOldRows(ctx, found)
}

// prepareInspection tells the job which rows the sink should have.
func (r *rebuilder) prepareInspection(ctx context.Context) (err error) {
	if err := r.describeRows(ctx); err != nil {
		return err
	}
	r.job.Expected, err = r.firstExpected(ctx, r.sink, r.partitions)
	if err != nil {
		return err
	}
	return r.readExpiry(ctx)
}

// inspectJob examines the job's tables together, and sets its offsets.
func (r *rebuilder) inspectJob(ctx context.Context) (found rebuild.Inspection, err error) {
	j := r.job
	if len(r.opt.Retyped) > 0 && j.Ranges == nil && ability.Of(j.Sink).PerTopic == nil {
		j.Topic, j.Partitions = "", r.partitions // all topics share the altered column
	}
	within, err := r.periodOffsets(ctx)
	if err != nil {
		return found, err
	}
	j.Spans, j.OnlyRepairs = r.spans(within, nil), !r.edits()
	found, err = j.Inspect(ctx)
	if err == nil && found.Opened { // a replacement also keeps the columns of the table's owner
		err = r.inspectTypes(ctx, &found)
	}
	if err == nil && found.Opened && !found.Replace {
		err = r.inspectEmptiness(ctx, &found)
	}
	allRetyped := len(r.opt.Retyped) > 0 && len(j.Goal.Columns) == 1 // of several topics, some may have had the type before
	j.Goal.Unconverted = allRetyped && r.opt.Fresh && !found.Unfinished
	if found.Unsound && j.Tables == nil && len(j.Partitions) < len(r.partitions) { // all topics share the damaged table or folder
		found.Refusal = cmp.Or(found.Refusal, fmt.Sprintf("%s, and a repair concerns all topics; first run `twgd sink rebuild %s/%s` without --topic",
			found.Damage[0], r.Config.Label, j.Name))
	}
	j.Spans = r.spans(within, found.Missing)
	if found.Unsound || found.Reshapes() { // any row of these tables may be affected, whatever its topic
		j.Spans, j.Topic, j.Partitions = nil, "", j.Goal.Partitions
	}
	if err == nil && j.Ranges == nil && !found.Opened && !found.Replace && (len(found.Changes) > 0 || found.Unsound && r.edits()) {
		found.Obstacles, err = j.ExpiredRows(ctx, found)
	}
	for _, name := range r.opt.Retyped {
		if found.Older && r.requestedTap(j.Table).ComputesWith(name) {
			found.Notes = append(found.Notes, "the query computes with or filters by column "+name+", so rows older than raw keep its earlier results")
		}
	}
	return found, err
}

// erasedOffsets is the value of ability.Goal.Erased.
func (r *rebuilder) erasedOffsets(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	erased, err := r.erasures.In(ctx, p)
	return erased.Offsets, err
}

// edits reports whether the rebuild also changes rows that are sound.
func (r *rebuilder) edits() bool {
	return r.allRows || !r.opt.KeepPlans && (r.otherQuery || !r.opt.InPlace)
}

// periodOffsets returns the offsets between From and To, or nil if neither is set.
func (r *rebuilder) periodOffsets(ctx context.Context) (rebuild.Offsets, error) {
	if r.period == (period.Range{}) {
		return nil, nil
	}
	all := rebuild.Offsets{}
	for _, p := range r.job.Partitions {
		span, err := r.period.Offsets(ctx, r.Raw, p)
		if err != nil {
			return nil, err
		}
		all[p] = record.NewSpanSet(span)
	}
	return all, nil
}

// spans returns the requested and the missing offsets within a period. nil stands for all.
func (r *rebuilder) spans(within, missing rebuild.Offsets) rebuild.Offsets {
	if r.allRows {
		return nil
	}
	if r.opt.Spans == nil {
		return within
	}
	all := rebuild.Offsets{}
	for _, p := range r.job.Partitions {
		set := r.opt.Spans[p].Clone()
		set.Union(missing[p])
		if within != nil {
			set = set.Intersection(within[p])
		}
		all[p] = set
	}
	return all
}

// describeRows type-checks the configured plan, and completes the job's goal.
func (r *rebuilder) describeRows(ctx context.Context) error {
	j, g := r.job, &r.job.Goal
	reshaped, err := r.comparePlans(ctx)
	if err != nil {
		return err
	}
	if r.allRows = reshaped || len(g.Retyped)+len(r.opt.Cleared) > 0; reshaped {
		g.Reshaped = true
		r.opt.KeepPlans, j.Topic, j.Partitions = false, "", r.partitions
	}
	g.Columns = map[string]*column.Shape{}
	g.Cleared = slices.Clone(r.opt.Cleared)
	g.Recomputed = (r.replans() || r.formerTable) && !j.Converts
	topics := record.Topics(r.partitions)
	columns, err := guard.Collect(ctx, guard.Requests, topics, r.columnsWithFilled)
	if err != nil {
		return err
	}
	for i, p := range topics {
		stored := columns[i]
		shape := stored
		var err error
		if len(stored.Fields) > 0 && j.Table.Derives() {
			shape, err = r.derivedShape(ctx, p, stored)
		}
		switch invalid := errors.As(err, new(*tables.TableError)); {
		case invalid && j.Topic != "" && j.Topic != p.Topic:
			continue
		case invalid:
			return &change.RequestError{Text: fmt.Sprintf("topic %s: %v", p.Topic, err)}
		case err != nil:
			return err
		}
		for _, f := range stored.Fields {
			if j.Values == nil || reshaped && shape.Index(f.Name) < 0 {
				g.Obsolete = append(g.Obsolete, f.Name)
			}
		}
		if j.Values == nil {
			continue
		}
		g.Columns[p.Topic] = shape
		r.noteFormerTypes(p.Topic, shape)
		g.Cleared = slices.DeleteFunc(g.Cleared, func(name string) bool { return shape.Index(name) >= 0 }) // a query computes it
		for _, f := range shape.Fields {
			if r.replans() || r.formerTable || j.Table.Derives() && r.allRows {
				g.Retyped = append(g.Retyped, f.Name)
			}
		}
	}
	r.noteFilled()
	return r.noteUnknownTypes(ctx)
}

// comparePlans reports whether from or unnest was added or removed since the last finished rebuild.
func (r *rebuilder) comparePlans(ctx context.Context) (reshaped bool, err error) {
	if reshaped, err = r.job.WasReshaping(ctx); reshaped || err != nil {
		r.formerTable = !r.job.Table.Derives()
		return reshaped, err
	}
	if !r.job.Table.Derives() {
		r.formerTable, err = tables.HasPlans(ctx, r.Bucket, r.Config.Name, r.sink.Name)
		return r.formerTable, err
	}
	for i := 0; i < len(r.partitions) && err == nil && !reshaped; i++ {
		var outdated record.SpanSet
		outdated, reshaped, err = r.job.Table.Outdated(ctx, r.partitions[i])
		r.otherQuery = r.otherQuery || outdated.Len() > 0
	}
	return reshaped, err
}

// retypedColumn is a column of a table that lacks the type of its field.
type retypedColumn struct {
	column.Field
	sinks.Alteration
	table sinks.TableRewriter
	topic string
}

// manualRemedy says why twgd leaves the column as it is, and what its owner can do. older means that the table has rows
// older than raw.
func (c retypedColumn) manualRemedy(lake, older bool) string {
	switch {
	case lake: // the statement drops the column, whose values may be another program's
		return fmt.Sprintf("twgd cannot give column %s the type %s, because another program has created the column, or the sink has create: false; %s, "+
			"and add that column to the table if the sink adds none; to keep the column's type instead, add --partial.", c.Name, c.Type.Declared(), remedy.NewColumn(c.Name))
	case older: // the statement knows no column options, and no rewrite would correct those rows
		return fmt.Sprintf("twgd cannot give column %s the type %s, and the table has rows older than raw; convert it yourself, or let twgd do so: "+
			"that needs create: true, and a column as twgd creates it, without NOT NULL or a default.", c.Name, c.Type.Declared())
	}
	return fmt.Sprintf("twgd cannot make this change to its table; repeat this command after: %s;", c.Statement)
}

// eachRetyped visits the columns of the open sink that must be altered.
func (r *rebuilder) eachRetyped(ctx context.Context, visit func(retypedColumn) error) error {
	g := r.job.Goal
	for _, topic := range record.TopicNames(g.Partitions) {
		if len(g.Retyped) == 0 || g.Columns[topic] == nil || r.opt.Topic != "" && topic != r.opt.Topic {
			continue
		}
		sink, err := sinks.ForTopic(ctx, r.job.Sink, topic)
		if errors.Is(err, sinks.ErrNotCreated) {
			continue
		} else if err != nil {
			return err
		}
		table := ability.Of(sink).TableRewriter
		for _, f := range g.Columns[topic].Fields {
			if table == nil || !slices.Contains(g.Retyped, f.Name) {
				continue
			}
			if a := table.PlanRetype(f); a.Statement != "" {
				if err := visit(retypedColumn{f, a, table, topic}); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// inspectTypes finds the retyped columns that twgd may not alter. Those that a query computes may differ on purpose, and
// so may all columns of a derived table in a database.
func (r *rebuilder) inspectTypes(ctx context.Context, found *rebuild.Inspection) error {
	lake := ability.Of(r.job.Sink).BulkRewriter != nil
	err := r.eachRetyped(ctx, func(c retypedColumn) error {
		if !c.Manual {
			r.allRows = true
			return nil
		}
		p := change.Problem{Kind: change.ManualAlteration, Subject: c.Statement, Text: c.manualRemedy(lake, found.Older)}
		requested := slices.Contains(r.opt.Retyped, r.sourceOf(r.job.Table.In(c.topic), c.Name))
		if requested && (lake || !r.job.Table.Derives()) && !slices.Contains(r.manual, p) {
			r.manual = append(r.manual, p)
		}
		return nil
	})
	found.Obstacles = append(found.Obstacles, r.manual...)
	if !r.opt.Partial {
		found.Refusal = strings.Join(r.manual.Texts(), " ")
	}
	return err
}

// firstExpected returns the offsets from which on a sink should have its rows. It is empty without expect_rows_for.
func (s *Reader) firstExpected(ctx context.Context, c *SinkConfig, partitions []record.Partition) (_ map[record.Partition]int64, err error) {
	first := map[record.Partition]int64{}
	for i := 0; i < len(partitions) && c.ExpectRowsFor > 0 && err == nil; i++ {
		first[partitions[i]], err = s.Raw.Since(ctx, partitions[i], time.Now().Add(-c.ExpectRowsFor))
	}
	return first, err
}
