package rebuild

import (
	"context"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// rewriteWithRecordTypes rewrites the sink, and does so again if a topic gained the column _type
// meanwhile. Unlike other new columns, it also has a value in the rows that were rewritten before.
// A sinks.RepeatedRewriter can ask for that second pass too.
func (r *run) rewriteWithRecordTypes(ctx context.Context) error {
	if err := r.rewrite(ctx); err != nil || r.state.SecondPass {
		return err
	}
	if after, err := r.topicsWithRecordType(ctx); err != nil || after == r.state.RecordTypes && !r.state.Again {
		return err
	}
	r.startOver()
	r.state.SecondPass, r.state.ID, r.deriver = true, newID(), lane.NewDeriver(r.Values, r.Table, r.MaxRecord)
	return r.rewrite(ctx)
}

// noteRepeat remembers that the sink has asked for a second pass.
func (r *run) noteRepeat() {
	if repeated := ability.Of(r.Sink).RepeatedRewriter; repeated != nil && r.staged == nil && repeated.RewriteAgain() {
		r.state.Again = true
	}
}

func (j *Job) topicsWithRecordType(ctx context.Context) (n int, err error) {
	if j.Values == nil {
		return 0, nil
	}
	seen := map[record.Partition]bool{}
	for _, p := range j.Partitions {
		if p.Number, p.Generation = 0, 0; seen[p] {
			continue
		}
		seen[p] = true
		shape, _, err := schema.TopicColumns(ctx, j.Bucket, j.Stream, p)
		if err != nil {
			return 0, err
		}
		if shape.Index(column.RecordType) >= 0 {
			n++
		}
	}
	return n, nil
}
