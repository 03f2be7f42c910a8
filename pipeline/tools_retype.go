package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// RetypeRequest names a top-level column and its new type.
type RetypeRequest struct {
	Column       string
	Type         column.Type // zero for the type in decode.value.columns
	AllowMisfits bool        // accept a type that most stored values do not fit

	// Reopen is called after the type is stored. It must not return nil while any process still writes
	// the stream's sinks with a decoder that was created before the call.
	Reopen func(context.Context) error
}

// RetypedColumn is the change of a column in one topic.
type RetypedColumn struct {
	Topic  string `json:"topic"`
	Column string `json:"column"`
	From   string `json:"from"`
	To     string `json:"to"`
}

// Retype changes the type of a column and rebuilds all typed sinks of the stream. See Rebuild.
func (s *RawReader) Retype(ctx context.Context, q RetypeRequest, o RebuildOptions) (RebuildResult, error) {
	to, err := s.targetType(q)
	if err != nil {
		return RebuildResult{}, err
	}
	b, err := s.newRebuilder(ctx, o)
	if err != nil {
		return RebuildResult{}, err
	}
	defer b.close()
	r := &retyper{rebuilder: b, field: column.Field{Name: q.Column, Type: to}, anyway: q.AllowMisfits || o.AllowRejects}
	// Tables are altered first, because that is the step most likely to fail.
	for _, step := range []func(context.Context) error{r.findColumn, r.tryType, r.openSinks, r.check, r.alterTables, r.storeType, q.Reopen, r.relist, r.alterAllDerived, r.run, r.confirm} {
		if err := step(ctx); err != nil {
			r.result.Complete = false
			return r.result, err
		}
	}
	return r.result, nil
}

// targetType returns the requested type, which must agree with a declaration of the column.
func (s *RawReader) targetType(q RetypeRequest) (column.Type, error) {
	var declared column.Type
	for _, f := range s.Config.Decode.Values(s.Bucket, s.Config.Name).Columns {
		if f.Name == q.Column {
			declared = f.Type
		}
	}
	switch {
	case q.Column == column.Extra || q.Column == column.RecordType:
		return declared, &RequestError{Text: fmt.Sprintf("the type of column %s is fixed", q.Column)}
	case q.Type.Kind == 0 && declared.Kind == 0:
		return declared, &RequestError{Text: fmt.Sprintf("column %q is not declared in decode.value.columns; give its type with --type", q.Column)}
	case q.Type.Kind == 0:
		return declared, nil
	case declared.Kind != 0 && !schema.SameType(declared, q.Type):
		return declared, &RequestError{Text: fmt.Sprintf("decode.value.columns declares column %q as %v, not %v; change the declaration first", q.Column, schema.DescribeType(declared), schema.DescribeType(q.Type))}
	}
	return q.Type, nil
}

// retyper holds the state of one Retype.
type retyper struct {
	*rebuilder
	field  column.Field // with the new type
	anyway bool         // tryType accepts any type
	stored []storedColumn
}

type storedColumn struct {
	topic record.Partition // without number and generation
	column.Field
}

// findColumn reads the current type of the column in each selected topic that has it.
func (r *retyper) findColumn(ctx context.Context) error {
	r.stored = nil
	seen := map[record.Partition]bool{}
	for _, p := range r.selected() {
		if p.Number, p.Generation = 0, 0; seen[p] {
			continue
		}
		seen[p] = true
		shape, _, err := schema.TopicColumns(ctx, r.Bucket, r.Config.Name, p)
		if err != nil {
			return err
		}
		if i := shape.Index(r.field.Name); i >= 0 {
			r.stored = append(r.stored, storedColumn{p, shape.Fields[i]})
			r.field.Aliases = shape.Fields[i].Aliases
		}
	}
	if len(r.stored) == 0 {
		return &RequestError{Text: fmt.Sprintf("no top-level column %q found; `twgd columns show` lists the columns; to add one, declare it in decode.value.columns and run `twgd sink rebuild`", r.field.Name)}
	}
	return nil
}

// tryType refuses a type that would empty most of the column.
func (r *retyper) tryType(ctx context.Context) error {
	for i := 0; i < len(r.stored) && !r.anyway; i++ {
		refusal, err := rebuild.TryType(ctx, r.Raw, r.Config.Decode.Values(r.Bucket, r.Config.Name), r.stored[i].topic, r.partitions, r.stored[i].Type, r.field)
		if err != nil {
			return fmt.Errorf("trying the type on a sample: %w", err)
		} else if refusal != "" {
			return &RequestError{Unsafe: true, Text: refusal}
		}
	}
	return nil
}

func (r *retyper) openSinks(ctx context.Context) error {
	for i := range r.Config.Sinks {
		if c := &r.Config.Sinks[i]; c.Options.Typed() {
			if err := r.open(ctx, c); err != nil {
				return err
			}
		}
	}
	for _, j := range r.jobs {
		tables, err := r.tables(ctx, j)
		if err != nil {
			return fmt.Errorf("sink %s: %w", j.Name, err)
		}
		for _, table := range tables {
			if ability.Of(j.Sink).PerTopic == nil {
				j.Topic, j.Partitions = "", r.partitions // all topics share the altered column
			}
			if a := table.PlanRetype(r.field); a.Manual {
				r.result.Problems = append(r.result.Problems, fmt.Sprintf("sink %s: twgd cannot make this change to its table; replace the sink with one that has a new name and table, or repeat this command after: %s;", j.Name, a.Statement))
			}
		}
	}
	return nil
}

func (r *retyper) alterTables(ctx context.Context) error {
	for _, j := range r.jobs {
		tables, err := r.tables(ctx, j)
		for i := 0; i < len(tables) && err == nil; i++ {
			r.opt.Progress("altering the table of sink " + j.Name)
			var statement string
			if statement, err = tables[i].Retype(ctx, r.field); statement != "" {
				r.result.Statements = append(r.result.Statements, statement)
			}
		}
		if err != nil {
			return fmt.Errorf("sink %s: %w", j.Name, err)
		}
	}
	return nil
}

// tables returns the tables of a sink that hold the topics with the column. The columns of a derived
// table follow from its query instead.
func (r *retyper) tables(ctx context.Context, j *rebuild.Job) (out []sinks.TableRewriter, err error) {
	if j.Table.Derives() {
		return nil, nil
	}
	for _, c := range r.stored {
		one, err := sinks.ForTopic(ctx, j.Sink, c.topic.Topic)
		if errors.Is(err, sinks.ErrNotCreated) {
			continue
		} else if err != nil {
			return nil, err
		}
		if table := ability.Of(one).TableRewriter; table != nil && !slices.Contains(out, table) {
			out = append(out, table)
		}
	}
	return out, nil
}

func (r *retyper) alterAllDerived(ctx context.Context) error {
	for _, j := range r.jobs {
		if j.Table.Derives() {
			if err := r.alterDerived(ctx, j); err != nil {
				return fmt.Errorf("sink %s: %w", j.Name, err)
			}
		}
	}
	return nil
}

func (r *retyper) storeType(ctx context.Context) error {
	for _, c := range r.stored {
		if err := schema.RetypeColumn(ctx, r.Bucket, r.Config.Name, c.topic, c.Name, r.field.Type); err != nil {
			return err
		}
		r.result.Columns = append(r.result.Columns, RetypedColumn{c.topic.Topic, c.Name, schema.DescribeType(c.Type), schema.DescribeType(r.field.Type)})
	}
	return nil
}

// relist adds partitions that got their first rows before the nodes switched to the new type.
func (r *retyper) relist(ctx context.Context) (err error) {
	r.partitions, err = r.Raw.Partitions(ctx)
	slices.SortFunc(r.partitions, record.Partition.Compare)
	for _, j := range r.jobs {
		if j.Partitions = r.partitions; j.Topic != "" {
			j.Partitions = r.selected()
		}
	}
	return err
}

// confirm reports a column that a schema has widened again during the rebuild.
func (r *retyper) confirm(ctx context.Context) error {
	err := r.findColumn(ctx)
	for _, c := range r.stored {
		if !schema.SameType(c.Type, r.field.Type) {
			r.result.Complete = false
			r.result.Problems = append(r.result.Problems, fmt.Sprintf("topic %s: a schema or a running node's configuration changed column %q to %v; "+
				"declare the type in decode.value.columns, run `twgd reload`, and try again", c.topic.Topic, c.Name, schema.DescribeType(c.Type)))
		}
	}
	return err
}

// Shared reports whether several nodes can run the stream at the same time.
func (s *RawReader) Shared() bool {
	_, local := s.Bucket.Local()
	return !local || s.Config.Raw.Shared
}

// Locked reports whether a process is writing to a raw store that is not shared.
func (s *RawReader) Locked(ctx context.Context) (bool, error) {
	store, err := raw.Open(ctx, raw.Options{Bucket: s.Bucket, Stream: s.Config.Name, Codec: s.Config.Raw.Compression})
	if errors.Is(err, objstore.ErrLocked) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	return false, store.Close()
}
