package filesink

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// mergedOffsets reads the offsets of the rows in files of a partition that have names of another form:
// other programs merge small files into large ones, or rewrite them without some rows. What cannot be
// read, or has no column of offsets, has no rows for anybody else either.
func (s *Sink) mergedOffsets(ctx context.Context, p record.Partition, others []Entry) (out []int64, err error) {
	for _, e := range others {
		offsets, err := s.readOffsets(ctx, p, e)
		if Unreadable(err) {
			continue
		}
		if err != nil {
			return nil, Classify("read "+e.Key, err)
		}
		out = append(out, offsets...)
	}
	return out, nil
}

// only selects the rows of p in a file from its folder. With partition_by, partitions share their folders.
func (s *Sink) only(p record.Partition) *record.Partition {
	if s.by == 0 {
		return nil
	}
	return &p
}

// setOf returns the set of these offsets. It sorts them.
func setOf(offsets []int64) (set record.SpanSet) {
	slices.Sort(offsets)
	for _, o := range offsets {
		set.Add(record.Span{From: o, To: o + 1})
	}
	return set
}

// readOffsets reads the column of offsets. If there is none, the file is unreadable.
func (s *Sink) readOffsets(ctx context.Context, p record.Partition, e Entry) (out []int64, err error) {
	err = s.eachGroup(ctx, e, func(g Group) error {
		rows, err := s.rowsIn(g, p, e)
		if errors.Is(err, errNullOffset) && s.by == 0 { // the other rows still count
			offsets, err := g.Offsets()
			out = append(out, offsets...)
			return err
		}
		out = appendOffsets(out, rows)
		return err
	})
	return out, err
}

// eachGroup visits the groups of any file of the format. If visit fails, the file is unreadable.
func (s *Sink) eachGroup(ctx context.Context, e Entry, visit func(Group) error) error {
	f, err := s.open(ctx, e)
	if err != nil {
		return err
	}
	return f.Groups(visit)
}

var errNullOffset = errors.New("a row has no __kafka_offset")

// rowAt is the position of an offset in a group.
type rowAt struct {
	offset int64
	index  int
}

// rowsIn returns the rows of p in a group of a file from its folder. Another program's file may have rows that name
// another topic or partition, such as those of a backfill.
func (s *Sink) rowsIn(g Group, p record.Partition, e Entry) ([]rowAt, error) {
	rows, err := rowsOf(g, s.only(p))
	isOwn := !e.Span.Empty()
	if err != nil || s.by != 0 || isOwn {
		return rows, err
	}
	candidates := soughtRows{p: {}}.byRow(g)
	return slices.DeleteFunc(rows, func(r rowAt) bool { return len(candidates(r.index)) == 0 }), nil
}

// rowsOf returns the rows with the topic name and number of p, or all rows if p is nil.
func rowsOf(g Group, p *record.Partition) ([]rowAt, error) {
	offsets, err := g.Offsets()
	if err != nil {
		return nil, err
	}
	if len(offsets) != g.Len() {
		return nil, errNullOffset
	}
	var topics [][]byte
	var numbers []int32
	if p != nil {
		if topics, numbers = g.Places(); len(topics) != g.Len() || len(numbers) != g.Len() {
			return nil, errors.New("a row has no __kafka_topic or __kafka_partition")
		}
	}
	rows := make([]rowAt, 0, len(offsets))
	for i, o := range offsets {
		if p == nil || numbers[i] == p.Number && string(topics[i]) == p.Topic {
			rows = append(rows, rowAt{o, i})
		}
	}
	return rows, nil
}

func appendOffsets(offsets []int64, rows []rowAt) []int64 {
	for _, r := range rows {
		offsets = append(offsets, r.offset)
	}
	return offsets
}
