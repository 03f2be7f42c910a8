package parquetfile

import (
	"slices"

	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sinks"
)

// WithinPeriods reports whether the statistics of a row group show that all its rows belong to some periods.
func (d *Digester) WithinPeriods(group int, periods []sinks.StoredPeriod) bool {
	return !slices.ContainsFunc(periods, func(p sinks.StoredPeriod) bool { return !d.withinPeriod(group, p) })
}

func (d *Digester) withinPeriod(group int, period sinks.StoredPeriod) bool {
	i := slices.IndexFunc(d.leaves, func(l leafPath) bool { return len(l.steps) == 0 && l.column.Name == period.Of })
	if i < 0 {
		return false
	}
	column, rows := d.leaves[i].column, d.file.MetaData().RowGroup(group)
	chunk, err := rows.ColumnChunk(d.leaves[i].index)
	if err != nil {
		return false
	}
	stats, err := chunk.Statistics()
	if err != nil || stats == nil || !stats.HasNullCount() {
		return false
	}
	if period.Text == "" {
		return stats.NullCount() == rows.NumRows()
	}
	if stats.NullCount() > 0 || !stats.HasMinMax() {
		return false
	}
	within := func(v datum.Value) bool {
		text, _ := period.TextFor(v)
		return text == period.Text
	}
	switch s := stats.(type) {
	case *metadata.Int32Statistics:
		return within(datum.Value{Kind: column.Kind, Int: int64(s.Min())}) && within(datum.Value{Kind: column.Kind, Int: int64(s.Max())})
	case *metadata.Int64Statistics:
		return column.Unit > 0 && within(datum.OfEpoch(column.Kind, s.Min(), column.Unit)) && within(datum.OfEpoch(column.Kind, s.Max(), column.Unit))
	}
	return false
}
