package rebuild

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Table is one of the tables of a sink that has a table per topic. Renamed topics can share one.
type Table struct {
	Name       string
	Partitions []record.Partition
}

// SeparateTables returns the tables of the job's goal, in the order of its partitions. It returns nil unless the sink
// can rebuild each on its own.
func (j *Job) SeparateTables() (tables []Table) {
	if can := ability.Of(j.Sink); j.Ranges != nil || can.PerTopic == nil || can.Repairer == nil {
		return nil
	}
	index := map[string]int{}
	for _, p := range j.Goal.Partitions {
		name := ability.TableName(j.Sink, p.Topic)
		if _, known := index[name]; !known {
			index[name] = len(tables)
			tables = append(tables, Table{Name: name})
		}
		t := &tables[index[name]]
		t.Partitions = append(t.Partitions, p)
	}
	return tables
}

// Only returns a copy of a job that has not started, for some of its tables.
//
// It narrows the goal together with the partitions, because a replacement would empty a table that is only in the goal.
// It also changes the token, so that no job for other tables, and no release without such jobs, continues its work.
func (j *Job) Only(tables []Table) *Job {
	narrow := *j
	narrow.Tables = []string{}
	narrow.Goal.Partitions = nil
	narrow.Goal.OtherTables = true
	for _, t := range tables {
		narrow.Tables = append(narrow.Tables, t.Name)
		narrow.Goal.Partitions = append(narrow.Goal.Partitions, t.Partitions...)
	}
	slices.SortFunc(narrow.Goal.Partitions, record.Partition.Compare)
	if j.Topic == "" {
		narrow.Partitions = narrow.Goal.Partitions
	}
	if j.Token != "" {
		narrow.Token = fmt.Sprintf("%s-%.8x", j.Token, sha256.Sum256(fmt.Appendf(nil, "%q", narrow.Tables)))
	}
	return &narrow
}

// CoversSink reports whether the job has all topics of its sink.
func (j *Job) CoversSink() bool { return j.Topic == "" && j.Tables == nil }

// AllOffsets returns Everything for each partition.
func AllOffsets(partitions []record.Partition) Offsets {
	all := Offsets{}
	for _, p := range partitions {
		all[p] = record.NewSpanSet(Everything)
	}
	return all
}

// TableState is what a table needs, apart from the rewrite that a job asks for.
type TableState struct {
	Table
	Inspection
	// Wanted has the offsets of an unfinished rebuild. It is empty if that did not include the table.
	Wanted Offsets
	// Err says why the table could not be inspected. A table that is blocked has a Refusal instead.
	Err error
}

// InspectTables examines each table of a job for all topics on its own, without reading rows. It asks each whether it
// lacks the sought fields. The failure of one table does not stop the inspection of the others.
func (j *Job) InspectTables(ctx context.Context, tables []Table, sought []string) ([]TableState, error) {
	earlier, err := j.readProgress(ctx)
	if err != nil {
		return nil, err
	}
	open := guard.LongOnce(func() (struct{}, error) { return struct{}{}, j.Sink.Open(ctx) })
	openOnce := func(context.Context) error {
		_, err := open()
		return err
	}
	return guard.Collect(ctx, j.tablesAtOnce(), tables, func(ctx context.Context, t Table) (TableState, error) {
		one := j.Only([]Table{t})
		one.Spans = Offsets{}
		one.Goal.Whole = false
		one.Goal.Verify = false
		one.Goal.Sought = sought
		if !j.Goal.Edits(t.Partitions) {
			one.Goal.IgnoreQuery()
		}
		found, err := one.inspect(ctx, earlier, openOnce)
		if err != nil && sinks.KindOf(err) == sinks.Blocked {
			found.Refusal = err.Error()
			err = nil
		}
		found.Try, found.Dependents = nil, nil // they would keep the metadata of all tables in memory
		return TableState{Table: t, Inspection: found, Wanted: earlier.wantedOf(t.Partitions), Err: err}, ctx.Err()
	})
}

// tablesAtOnce returns how many tables of the sink may be read concurrently. A database would need a connection for each.
func (j *Job) tablesAtOnce() int {
	if ability.Of(j.Sink).BulkRewriter == nil {
		return 1
	}
	return guard.Requests
}

// wantedOf returns the entries of Wanted for some partitions. s may be nil.
func (s *progress) wantedOf(partitions []record.Partition) Offsets {
	if s == nil {
		return nil
	}
	wanted := Offsets{}
	for _, p := range partitions {
		if spans, included := s.Wanted[p.Path()]; included {
			wanted[p] = record.NewSpanSet(spans...)
		}
	}
	return wanted
}
