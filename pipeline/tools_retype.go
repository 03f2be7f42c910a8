package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/schema"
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
	r := &retyper{RawReader: s, field: column.Field{Name: q.Column, Type: to}, anyway: q.AllowMisfits || o.AllowRejects,
		request: rebuildRequest{RebuildOptions: o, Retyped: []string{q.Column}, KeepPlans: true}}
	if r.request.Reopen = q.Reopen; o.ConfigHash != "" {
		r.request.Token = fmt.Sprintln(o.ConfigHash, q.Column, schema.DescribeType(to))
	}
	for _, step := range []func(context.Context) error{r.findColumn, r.tryType, r.check, r.alterTables, r.storeType, q.Reopen, r.rebuildSinks, r.confirm} {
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
	*RawReader
	request    rebuildRequest
	partitions []record.Partition
	result     RebuildResult

	field  column.Field // with the new type
	anyway bool         // tryType accepts any type
	stored []storedColumn
	trial  *RawReader // a dry run with the new type
}

type storedColumn struct {
	topic record.Partition // without number and generation
	column.Field
}

// findColumn reads the current type of the column in each selected topic that has it.
func (r *retyper) findColumn(ctx context.Context) error {
	all, selected, err := r.partitionsOfTopic(ctx, r.request.Topic)
	if err != nil {
		return err
	}
	r.partitions, r.stored = all, nil
	seen := map[record.Partition]bool{}
	for _, p := range selected {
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
		}
	}
	if len(r.stored) == 0 {
		return &RequestError{Text: fmt.Sprintf("no top-level column %q found; `twgd columns show` lists the columns; to add one, declare it in decode.value.columns and run `twgd apply`", r.field.Name)}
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

// check inspects the typed sinks as if the type were stored.
func (r *retyper) check(ctx context.Context) (refusal error) {
	if _, err := rebuild.ErasuresBeside(ctx, r.Bucket, r.Config.Name, r.partitions); err != nil {
		return yielded(err)
	}
	r.trial = r.dryRun()
	trial := retyper{RawReader: r.trial, field: r.field, stored: r.stored}
	if err := trial.storeType(ctx); err != nil {
		return err
	}
	for _, c := range r.typedSinks() {
		found, err := trial.inspectSink(ctx, c.Name, r.request)
		if err != nil {
			return fmt.Errorf("sink %s: %w", c.Name, err)
		}
		problems, err := r.request.admit(&c, found)
		if !found.Supported {
			return fmt.Errorf("sink %s: %w", c.Name, err)
		}
		r.result.Problems, refusal = append(r.result.Problems, problems...), cmp.Or(refusal, err)
	}
	return refusal
}

func (r *retyper) alterTables(ctx context.Context) error {
	for _, c := range r.typedSinks() {
		statements, err := r.trial.alterAhead(ctx, c.Name, r.request)
		r.result.Statements = append(r.result.Statements, statements...)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *retyper) typedSinks() []SinkConfig {
	return slices.DeleteFunc(slices.Clone(r.Config.Sinks), func(c SinkConfig) bool { return !c.Options.Typed() })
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

func (r *retyper) rebuildSinks(ctx context.Context) error {
	all := &r.result
	all.Complete = true
	for _, c := range r.typedSinks() {
		one, err := r.rebuildAndSettle(ctx, c.Name, r.request)
		all.Statements, all.Sinks = append(all.Statements, one.Statements...), append(all.Sinks, one.Sinks...)
		all.Problems, all.Complete = append(all.Problems, one.Problems...), all.Complete && one.Complete
		if err != nil {
			return err
		}
	}
	return nil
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
