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
	before, err := r.topicsWithRecordType(ctx)
	if err != nil {
		return err
	}
	if err := r.rewrite(ctx); err != nil {
		return err
	}
	repeated := ability.Of(r.Sink).RepeatedRewriter
	again := repeated != nil && repeated.RewriteAgain()
	if after, err := r.topicsWithRecordType(ctx); err != nil || after == before && !again {
		return err
	}
	clear(r.misfits)
	r.done, r.total = 0, 0
	r.result.Rows, r.result.Rejected, r.result.Problems = 0, 0, []string{}
	r.result.Filtered, r.deriver = 0, lane.NewDeriver(r.Values, r.Table, r.MaxRecord)
	return r.rewrite(ctx)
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
