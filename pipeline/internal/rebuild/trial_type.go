package rebuild

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Limits of the sample of one topic.
const (
	trialOffsets = 250  // at each end of a partition
	trialValues  = 1000 // no further partition is read after these
)

// TryType decodes a sample of a topic with a new type for one of its columns. If most of the values that the
// column holds would not fit, it returns why the type is refused. topic has no number and no generation.
func TryType(ctx context.Context, store *raw.Store, values *schema.Values, topic record.Partition, all []record.Partition, from column.Type, to column.Field) (refusal string, _ error) {
	if schema.SameType(from, to.Type) {
		return "", nil
	}
	trial, err := values.TryRetype(ctx, topic, to)
	for _, p := range all {
		of := p
		if of.Number, of.Generation = 0, 0; err == nil && of == topic && trial.Held < trialValues {
			err = sampleEnds(ctx, store, p, trial)
		}
	}
	if err != nil || trial.Lost*2 <= trial.Held {
		return "", err
	}
	next := "choose another type, or declare the column with the column_options that its values need"
	if to.Type.Kind == column.Timestamp && (from.Kind == column.Date || from.Kind == column.LocalTimestamp || from.Kind == column.Text) {
		next = "for times without a zone use timestamp_ntz, or declare the column with the column option zone"
	}
	return fmt.Sprintf("nothing was changed: %d of %d sampled values of column %q in topic %s would not fit %s; %s",
		trial.Lost, trial.Held, to.Name, topic.Topic, schema.TypeName(to.Type), next), nil
}

// sampleEnds adds the first and the last records of a partition to a trial.
func sampleEnds(ctx context.Context, store *raw.Store, p record.Partition, trial *schema.RetypeTrial) error {
	head, err := store.Head(ctx, p)
	ids, middle := record.NewHasher(p), min(head.Genesis+trialOffsets, head.Next)
	for _, s := range []record.Span{{From: head.Genesis, To: middle}, {From: max(middle, head.Next-trialOffsets), To: head.Next}} {
		if err == nil && s.Len() > 0 {
			err = store.Read(ctx, p, s, func(b *record.Batch) error {
				return trial.Add(ctx, sinks.FromRecords(b, ids.IDs(nil, b.Records)))
			})
		}
	}
	return err
}
