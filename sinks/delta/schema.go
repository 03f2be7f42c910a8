package delta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// open checks that the table can take the sink's metadata columns. It creates a missing table if it may.
func (t *table) open(ctx context.Context, create bool) error {
	return t.transact(ctx, func(v *view) (*change, error) {
		s := t.sink
		if !v.exists() {
			c, err := v.create()
			if err == nil && !create {
				return nil, &sinks.Error{Kind: sinks.Blocked, Reason: "it does not exist yet", Err: sinks.ErrNotCreated}
			}
			return c, err
		}
		if len(t.options.Terms) > 0 && !v.awaitsPartitioning() && !v.PartitionedBy(t.options.Terms) {
			s.deps.Log.Warn("partition_by is ignored because the Delta table exists with other partition columns; if you have edited it, run `twgd apply`", "table", t.name, "columns", strings.Join(v.Metadata.PartitionColumns, ", "))
		}
		if kept, err := v.retention(); err == nil && s.config.Vacuum > 0 && kept > time.Duration(s.config.Vacuum) {
			s.deps.Log.Warn("vacuum is ignored because the Delta table keeps files longer; lower its property "+definition.FileRetention, "table", t.name, "retention", kept.String())
		}
		if s.config.Compact && v.CopiesLoseRowIDs() {
			s.deps.Log.Warn("compact is ignored because the Delta table tracks rows, and lacks the properties delta.rowTracking.materialized* that copies need; enable row tracking with Spark, or set compact: false", "table", t.name)
		}
		_, err := t.TryFit(s.shared.Encoder.EmptyShape(), s.config.Typed())
		if s.KeepsLatest() && !errors.Is(err, remedy.ErrConvert) { // altering the columns would not help a foreign table
			err = cmp.Or(v.checkKeyed(), err)
		}
		return nil, err
	})
}

// create returns the first version of the table, which has the metadata columns.
func (t *table) create() (*change, error) {
	s, properties := t.sink, t.sink.newProperties()
	if !s.config.Create {
		return nil, blocked("it does not exist; create it, or set create: true")
	}
	if len(t.options.Terms) > 0 {
		properties[definition.Pending] = "true"
	}
	l, err := s.shared.Encoder.Layout(s.unborn, s.shared.Encoder.EmptyShape())
	if err != nil {
		return nil, err
	}
	d := definition.Blank(properties)
	fit, err := d.Columns.Fit(l.Schema())
	if err == nil {
		d, err = d.With(fit.Table)
	}
	if err == nil && s.KeepsLatest() {
		d, err = d.WithProperty(vectorsProperty, "true", definition.DeletionVectors)
	}
	if err != nil {
		return nil, blocked("%v", err)
	}
	if partitioned, err := d.Partitioned(t.options.Terms); err == nil {
		d = partitioned
	} else if !errors.Is(err, mapping.ErrNoSource) {
		return nil, blocked("%v", err)
	}
	return &change{operation: "CREATE TABLE", definition: d}, nil
}

// newProperties returns the properties of a new table.
func (s *Sink) newProperties() map[string]string {
	if keep := time.Duration(s.config.Vacuum); keep > 0 && keep != definition.DefaultFileRetention {
		return map[string]string{definition.FileRetention: fmt.Sprintf("interval %d seconds", keep/time.Second)}
	}
	return map[string]string{}
}

// awaitsPartitioning reports whether partition_by has yet to be applied. That is possible only without data files.
func (v *view) awaitsPartitioning() bool {
	return v.Metadata.Properties[definition.Pending] != "" && len(v.state.Files) == 0
}

// fit maps a layout to the table, or says why the sink is blocked. partial is as in Encoder.Fit.
func (t *table) fit(d *description, l *parquetfile.Layout, partial bool) (mapping.Fit, error) {
	if err := d.CheckAppend(); err != nil {
		return mapping.Fit{}, blocked("%v", err)
	}
	if d.Rules() != "" && !t.sink.config.Typed() {
		return mapping.Fit{}, blocked("it has constraints or generated columns, which twgd evaluates only for typed rows; set decode.value and rows: typed")
	}
	return t.sink.shared.Encoder.Fit(d.Columns, d.written, l, partial)
}

// Evolve implements lakehouse.Table.
func (t *table) Evolve(ctx context.Context, f *tablesink.Encoded) error {
	return t.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() {
			return v.create()
		}
		return v.evolve([]*tablesink.Encoded{f})
	})
}

// evolve returns the next change that the table needs before it can take files, or nil.
func (v *view) evolve(files []*tablesink.Encoded) (*change, error) {
	for _, f := range files {
		fit, err := v.fit(v.description, f.Layout, false)
		if err != nil {
			return nil, err
		}
		if len(fit.Changes) > 0 {
			v.sink.deps.Log.Info("altering Delta table", "table", v.name, "changes", tablesink.Brief(fit.Changes))
			d, err := v.With(fit.Table)
			return alter("ADD COLUMNS", d, err)
		}
	}
	if len(files) == 0 || !v.awaitsPartitioning() {
		return nil, nil
	}
	d, err := v.Partitioned(v.options.Terms)
	if errors.Is(err, mapping.ErrNoSource) {
		err = fmt.Errorf("%w; a Delta table gets its partition columns before its first row, so declare the field in decode.value.columns, or change partition_by", err)
	}
	return alter("CHANGE COLUMN", d, err)
}

// alter returns the change to a definition, or blocks the sink if making it has failed.
func alter(operation string, d *definition.Definition, err error) (*change, error) {
	if err != nil {
		return nil, blocked("%v", err)
	}
	return &change{operation: operation, definition: d}, nil
}

// TryFit implements lakehouse.Table.
func (t *table) TryFit(shape *column.Shape, partial bool) (mapping.Fit, error) {
	d := t.known.get()
	if d == nil {
		c, err := t.create()
		if err != nil {
			return mapping.Fit{}, err
		}
		d = &description{Definition: c.definition}
	}
	l, err := t.sink.shared.Encoder.Layout(d.Columns, shape)
	if err != nil {
		return mapping.Fit{}, err
	}
	fit, err := t.fit(d, l, partial)
	if err != nil || d.Metadata.Properties[definition.Pending] == "" {
		return fit, err
	}
	next, err := d.With(fit.Table)
	if err == nil {
		_, err = next.Partitioned(t.options.Terms)
	}
	if err != nil && !errors.Is(err, mapping.ErrNoSource) {
		return fit, blocked("%v", err)
	}
	return fit, nil
}

// ColumnTypes implements sinks.Typer.
func (s *Sink) ColumnTypes(ctx context.Context, topic string, fields []string) (types []column.Type, _ error) {
	t := s.tableOf(topic)
	err := t.read(ctx, func(v *view) error {
		if v.exists() {
			types = v.Definition.Columns.FieldTypes(fields)
		}
		return nil
	})
	return types, lakehouse.Failure(t, "read the columns of", err)
}

// topicTables is a Sink with a table per topic.
type topicTables struct{ *Sink }

var (
	_ sinks.PerTopic         = topicTables{}
	_ ability.ParallelTables = topicTables{}
)

// OpensTablesInParallel implements ability.ParallelTables.
func (topicTables) OpensTablesInParallel() {}

// topicTable is the part of it that stores one topic.
type topicTable struct {
	*Sink
	lakehouse.Topic
}

// ForTopic implements sinks.PerTopic.
func (s topicTables) ForTopic(ctx context.Context, topic string) (sinks.Sink, error) {
	t := s.tableOf(topic)
	err := s.overrides.CheckShared(t, topic)
	if err == nil {
		err = t.open(ctx, false)
	}
	return topicTable{Sink: s.Sink, Topic: s.shared.Topic(topic)}, lakehouse.Failure(t, "open", err)
}

// CheckRows implements sinks.RowChecker. It also refuses a table that has the partition from another sink.
func (s *Sink) CheckRows(ctx context.Context, b *sinks.Batch) error {
	t := s.tableOf(b.Partition.Topic)
	if err := t.read(ctx, func(v *view) error { return v.checkNames(b.Partition) }); err != nil {
		return t.Failure("check", err)
	}
	return s.front.CheckRows(ctx, b)
}
