package audit

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
)

// Records that supply unchanged values are scattered over raw, and each read decodes a whole block. So
// they are read in bulk: at first a few, and then as many as fit into supplierBytes at the size of those.
const (
	firstSuppliers = 256
	mostSuppliers  = 100_000
	supplierBytes  = 64 << 20
	supplierGap    = 5000 // offsets that are read over instead of starting a new read
)

// suppliers holds the records that the next rows of a partition take unchanged values from.
type suppliers struct {
	raw       Raw
	ahead     *fold.Cursor // after those rows
	partition *record.Partition
	within    record.SpanSet // the rows that are compared
	atOnce    int
	records   map[record.Partition]map[int64]*record.Record // nil if raw does not have it
	until     int64                                         // the first row that records may not serve
}

func newSuppliers(raw Raw, ahead *fold.Cursor, p *record.Partition, within record.SpanSet) *suppliers {
	return &suppliers{raw: raw, ahead: ahead, partition: p, within: within, atOnce: firstSuppliers}
}

// want selects the suppliers of the next rows that need any, and returns the number of those rows.
func (s *suppliers) want(row int64) (rows int, err error) {
	s.records = map[record.Partition]map[int64]*record.Record{}
	for s.until = row; rows < s.atOnce; s.until++ {
		var key *fold.Key
		if s.until, key, err = s.ahead.From(s.partition, s.until); key == nil {
			s.until = Never
			return rows, err
		}
		needed := key.Suppliers()
		if len(needed) == 0 || !s.within.Overlaps(only(s.until)) {
			continue
		}
		rows++
		for _, by := range needed {
			if s.records[*by.Partition] == nil {
				s.records[*by.Partition] = map[int64]*record.Record{}
			}
			s.records[*by.Partition][by.Offset] = nil
		}
	}
	return rows, nil
}

// get returns a supplier of the row at an offset. Rows must be asked for in ascending order.
func (s *suppliers) get(ctx context.Context, row int64, at fold.Position) (*record.Record, error) {
	if row < s.until {
		return s.records[*at.Partition][at.Offset], nil
	}
	rows, err := s.want(row)
	if err != nil {
		return nil, err
	}
	size := int64(1)
	for p, wanted := range s.records {
		n, err := s.read(ctx, p, wanted)
		if size += n; err != nil {
			return nil, err
		}
	}
	s.atOnce = int(min(max(1, supplierBytes*int64(rows)/size), mostSuppliers))
	return s.records[*at.Partition][at.Offset], nil
}

// read fills in the records with the offsets in wanted, and returns their size.
func (s *suppliers) read(ctx context.Context, p record.Partition, wanted map[int64]*record.Record) (size int64, err error) {
	var spans []record.Span
	for _, offset := range slices.Sorted(maps.Keys(wanted)) {
		if last := len(spans) - 1; last >= 0 && offset-spans[last].To < supplierGap {
			spans[last].To = offset + 1
		} else {
			spans = append(spans, only(offset))
		}
	}
	for _, span := range spans {
		err := s.raw.Read(ctx, p, span, func(b *record.Batch) error {
			for _, r := range b.Records {
				if _, ok := wanted[r.Offset]; ok {
					wanted[r.Offset], size = detached(r), size+r.Size()
				}
			}
			return nil
		})
		if err != nil {
			return size, err
		}
	}
	return size, nil
}

// detached copies a record, which would otherwise keep its whole batch in memory.
func detached(r record.Record) *record.Record {
	r.Key, r.Value, r.Headers = slices.Clone(r.Key), slices.Clone(r.Value), slices.Clone(r.Headers)
	for i := range r.Headers {
		r.Headers[i].Value = slices.Clone(r.Headers[i].Value)
	}
	return &r
}
