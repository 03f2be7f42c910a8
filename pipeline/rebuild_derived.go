package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// replan gives the configured plan to all records of a job. Nodes then restart the stream, so that none
// writes rows of an earlier plan behind the rebuild.
func (r *rebuilder) replan(ctx context.Context, j *rebuild.Job) error {
	for _, p := range j.Partitions { // fails if the sink's rows have another key, or come from no table
		if _, _, err := j.Table.Switches(ctx, p); err != nil {
			return err
		}
	}
	if err := r.alterDerived(ctx, j); err != nil {
		return err
	}
	for _, p := range j.Partitions {
		if err := j.Table.Replan(ctx, p); err != nil {
			return err
		}
	}
	if r.opt.Reopen == nil {
		return nil
	}
	return r.opt.Reopen(ctx)
}

// alterDerived type-checks the configured plan, and gives the columns of a database table its types.
func (r *rebuilder) alterDerived(ctx context.Context, j *rebuild.Job) error {
	topics := topicsOf(j.Partitions)
	var shapes []*column.Shape
	for _, p := range topics {
		shape, _, err := schema.TopicColumns(ctx, r.Bucket, r.Config.Name, p)
		if err == nil && len(shape.Fields) > 0 {
			shape, err = j.Table.Shape(ctx, shape)
		}
		if errors.As(err, new(*tables.TableError)) {
			return &RequestError{Text: fmt.Sprintf("topic %s: %v", p.Topic, err)}
		} else if err != nil {
			return err
		}
		shapes = append(shapes, shape)
	}
	for i, p := range topics {
		sink, err := sinks.ForTopic(ctx, j.Sink, p.Topic)
		if errors.Is(err, sinks.ErrNotCreated) {
			continue
		} else if err != nil {
			return err
		}
		table, ok := sink.(sinks.TableRewriter)
		for n := 0; ok && n < len(shapes[i].Fields); n++ {
			statement, err := table.Retype(ctx, shapes[i].Fields[n])
			if err != nil {
				return err
			}
			if statement != "" {
				r.result.Statements = append(r.result.Statements, statement)
			}
		}
	}
	return nil
}

// confirmPlan reports a node that has put its own plan back into effect.
func (r *rebuilder) confirmPlan(ctx context.Context, j *rebuild.Job) error {
	for _, p := range j.Partitions {
		switches, configured, err := j.Table.Switches(ctx, p)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(switches, func(s tables.Switch) bool { return s.Plan != configured }); i >= 0 {
			r.result.Complete = false
			r.result.Problems = append(r.result.Problems, fmt.Sprintf("sink %s: a running node applies another query to %v from offset %d; "+
				"run `twgd reload` on every node, and rebuild again", j.Name, p, switches[i].From))
			return nil
		}
	}
	return nil
}
