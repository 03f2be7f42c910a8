package lakehouse

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/convert"
)

// tryRows returns the rows that the constraints, the required columns and the new keys of the tables would reject.
func tryRows(repairs []*repair, batches []*sinks.Batch) (rejects []sinks.Reject) {
	for _, r := range repairs {
		if r.survey == nil || r.layout.Schema == nil {
			continue
		}
		columns := r.survey.Columns.WithColumns(r.layout.Schema.Fields(), r.layout.Reserved)
		for _, b := range batches {
			if b.Values == nil || !slices.Contains(r.partitions, b.Partition) {
				continue
			}
			if r.goal.Rekeys(r.partitions) {
				rejects = append(rejects, r.table.Options().Latest.WithoutKey(b)...)
			}
			found := convert.New(b.Values.Shape(), columns, r.shared.Encoder.Alters).Convert(b).Rejects
			for offset, detail := range found {
				rejects = append(rejects, sinks.Reject{Partition: b.Partition, Offset: offset, Reason: sinks.ReasonSink, Detail: detail})
			}
		}
	}
	return rejects
}

// editNotes says what an edit means for the readers of a table.
func editNotes(c *ability.Condition, cataloged bool) []string {
	notes := []string{"earlier versions of the table keep the old values until they expire"}
	if c.Replace {
		notes = append(notes, "streaming readers and readers of a change feed must start again")
	}
	if len(c.Changes) > 0 && !cataloged {
		notes = append(notes, "if another catalog, such as Glue, has a copy of the schema, synchronize it afterwards")
	}
	return notes
}
