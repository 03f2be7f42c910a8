package definition

import (
	"cmp"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// Periods returns the values that the log has for a file in the partition columns that hold a period.
func (d *Definition) Periods(a *txlog.Add) (all []sinks.StoredPeriod) {
	for n, name := range d.Metadata.PartitionColumns {
		if d.period(name) == "" {
			continue
		}
		p := sinks.StoredPeriod{Name: name}
		for _, f := range d.Spec.Fields() { // it lacks a period whose column is gone
			if f.FieldID == iceberg.PartitionDataIDStart+n {
				source, _ := d.Columns.Schema().FindFieldByID(f.SourceID())
				p.Of, p.Format = mapping.FieldOf(source), periods[f.Transform.String()]
				p.Text = *cmp.Or(a.Partition[f.Name], new(string))
			}
		}
		all = append(all, p)
	}
	return all
}
