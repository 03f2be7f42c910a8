package lakehouse

import (
	"context"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// lackSought returns the value of ability.Condition.LacksSought for tables that were examined.
func lackSought(ctx context.Context, repairs []*repair) (bool, error) {
	for _, r := range repairs {
		if lacks, err := r.lacksSought(ctx); !lacks || err != nil {
			return false, Failure(r.table, rebuilding, err)
		}
	}
	return true, nil
}

// lacksSought reports whether the metadata proves that no record of the table has had a value of a sought field. Such a
// value would be in the field's column or in _extra, unless the sink may not add those.
func (r *repair) lacksSought(ctx context.Context) (bool, error) {
	switch {
	case len(r.goal.Sought) == 0 || !r.shared.Encoder.Alters || len(r.damage()) > 0:
		return false, nil
	case r.survey == nil:
		return true, nil
	case len(r.layout.required)+len(r.layout.optional) > 0 || r.layout.unfit != nil || r.survey.Repartitions:
		return false, nil
	}
	for _, name := range slices.Concat(r.goal.Sought, []string{column.Extra}) {
		if slices.ContainsFunc(r.survey.Terms, func(t mapping.Term) bool { return strings.EqualFold(t.Column, name) }) {
			return false, nil // Delta keeps the values of a partition column out of the files
		}
		c, exists := r.survey.Columns.Column(name)
		if !exists {
			continue
		}
		if r.survey.Columns.Predates(c) && name != column.Extra { // its owner may have partitioned the table by it
			return false, nil
		}
		if empty, err := r.survey.hasOnlyNulls(ctx, c); !empty || err != nil {
			return false, err
		}
	}
	return true, nil
}

// hasOnlyNulls reports whether the statistics or footers of all files show that a column has no value.
func (v *Survey) hasOnlyNulls(ctx context.Context, c iceberg.NestedField) (bool, error) {
	known, err := v.AllNull(ctx, c)
	if err != nil {
		return false, err
	}
	for _, f := range v.Rows.Files {
		if known[f.Location] {
			continue
		}
		if empty, err := v.footerShowsOnlyNulls(ctx, f, c); !empty || err != nil {
			return false, err
		}
	}
	return true, nil
}

// footerShowsOnlyNulls is also true for a file that was written before the column was added.
func (v *Survey) footerShowsOnlyNulls(ctx context.Context, f tablesink.File, c iceberg.NestedField) (bool, error) {
	if f.Foreign || f.Format != "" {
		return false, nil
	}
	file, err := v.Rows.Open(ctx, f)
	if isLost(err) || isArchived(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	footer := file.MetaData()
	for leaf := range footer.Schema.NumColumns() {
		if stored, known := v.Columns.ColumnOf(footer.Schema.ColumnRoot(leaf)); !known || stored.ID != c.ID {
			continue
		}
		if _, nested := c.Type.(iceberg.NestedType); nested { // an empty list also counts as a null of its leaves
			return false, nil
		}
		for group := range footer.NumRowGroups() {
			chunk, err := footer.RowGroup(group).ColumnChunk(leaf)
			if err != nil {
				return false, err
			}
			stats, err := chunk.Statistics()
			if err != nil || stats == nil || !stats.HasNullCount() || stats.NullCount() != chunk.NumValues() {
				return false, err
			}
		}
	}
	return true, nil
}
