package schema

import (
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/sinks"
)

// CompleteSnapshots sets the defaults for a source that begins each snapshot with a truncate record.
func (c *Config) CompleteSnapshots(d *config.File, path string) {
	c.Value.snapshots = true
	if c.Value.Unwrap != "" {
		d.Problem(path+".value.unwrap", config.Problem{Text: "a snapshot has plain rows; remove unwrap or the source's snapshot"})
	}
	if c.Value.Snapshots == "replace" {
		d.Problem(path+".value.snapshots", config.Problem{Text: "applies only to Debezium's events; each snapshot of this source already replaces the rows"})
	}
	if c.Key.Given() {
		d.Problem(path+".key", config.Problem{Text: "the keys of a snapshot are not decoded; set key and key_from: value on the sinks"})
	}
}

// hasOperation reports whether rows have the column _op.
func (u Unwrapping) hasOperation() bool { return u.Debezium || u.Snapshots && u.Replica }

// truncate adds the row of record i, which begins a snapshot, in the form of Debezium's truncate event.
func (s *slicer) truncate(i int, r *record.Record) {
	switch d := s.d; {
	case !d.Unwrap.Snapshots:
		s.refuse(i, sinks.ReasonContract, located(r, "a snapshot begins here; to remove the older rows, set snapshot: true on the source and rebuild the sink"))
	case len(d.lacks.refs) == 0:
		for n := range d.batch.Shape().Fields {
			d.batch.Column(n).AppendNull()
		}
		d.batch.EndRows(1)
		d.changes = append(d.changes, change{row: i, Change: codec.Change{Operation: 't'}})
	}
}
