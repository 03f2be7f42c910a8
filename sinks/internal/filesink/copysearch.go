package filesink

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// copySearch is one call of SearchCopies.
type copySearch struct {
	*Sink
	query sinks.SweepQuery
	found ability.Copies
}

// SearchCopies implements ability.CopySearcher.
func (s *Sink) SearchCopies(ctx context.Context, q sinks.SweepQuery) (ability.Copies, error) {
	search := &copySearch{Sink: s, query: q}
	files, err := s.listCopies(ctx, q.Rows, func(e Entry, sought soughtRows) (int64, error) {
		_, _, ofSink := s.parseAnyKey(e.Key)
		if ofSink {
			return s.countCopies(ctx, e, q.Filter, sought)
		}
		n, err := search.count(ctx, e, sought)
		if Unreadable(err) || errors.Is(err, objstore.ErrArchived) {
			return -1, nil
		}
		return n, err
	})
	search.found.Files = files
	return search.found, err
}

// count returns 0 if a file has no selected row. It decodes whole rows only if their metadata selects none.
func (s *copySearch) count(ctx context.Context, e Entry, sought soughtRows) (n int64, _ error) {
	file, err := s.open(ctx, e)
	if err != nil {
		return 0, err
	}
	byMetadata := sought.byMetadata(s.query)
	err = file.Groups(func(g Group) error {
		ids, err := g.IDs()
		if err != nil && !errors.Is(err, ErrNoColumn) {
			return err
		}
		lacksIDs := len(ids) < g.Len() || slices.Contains(ids, record.ID{})
		s.found.LacksIDs = s.found.LacksIDs || lacksIDs && sought.namedIn(g)
		if slices.ContainsFunc(ids, record.IsForeignID) {
			return errors.New("another program has added a row")
		}
		rows, err := byMetadata.count(g, s.query.Filter, false)
		n += rows
		return err
	})
	if n == 0 && err == nil && s.query.Decide != nil {
		n, err = s.decideRows(ctx, file, sought)
	}
	if errors.Is(err, parquetfile.ErrTooLarge) {
		s.found.Unread = true
		n, err = s.countCopies(ctx, e, s.query.Filter, sought)
	}
	return n, err
}

// namedIn reports whether a group has a row with an offset of one of the partitions.
func (all soughtRows) namedIn(g Group) bool {
	offsets, _ := g.Offsets() // count reports the error
	candidates := all.byRow(g)
	for i := range offsets {
		if len(candidates(i)) > 0 {
			return true
		}
	}
	return false
}

// byMetadata returns the rows that a query selects without their values. A filter that is the whole selection applies at
// every offset.
func (all soughtRows) byMetadata(q sinks.SweepQuery) soughtRows {
	out := maps.Clone(all)
	for p, sought := range all {
		switch {
		case q.Decide != nil:
			sought.Below, sought.Older = math.MinInt64, math.MinInt64
		case !q.Partial && sought.Below > 0:
			sought.Below = math.MaxInt64
		}
		out[p] = sought
	}
	return out
}

// decideRows returns -1 if the query selects a row of a file or cannot decide about one, and otherwise 0.
func (s *copySearch) decideRows(ctx context.Context, file File, sought soughtRows) (n int64, failed error) {
	candidates := map[rowPlace][]record.Partition{}
	err := file.Rows(ctx, func(row sinks.StoredRow) bool {
		at := placeOf(row)
		if candidates[at] == nil {
			candidates[at] = slices.DeleteFunc(slices.Collect(maps.Keys(sought)), at.excludes)
		}
		if len(candidates[at]) == 0 {
			n = -1
			return false
		}
		for _, p := range candidates[at] {
			selected, known, err := s.query.Decide(p, row)
			if selected || !known || err != nil {
				n, failed = -1, err
				return false
			}
		}
		return true
	})
	return n, errors.Join(failed, err)
}

// rowPlace has the topic name and partition number of a row. Either is empty if the row does not show it.
type rowPlace struct{ topic, number string }

func placeOf(row sinks.StoredRow) (at rowPlace) {
	for i, c := range row.Layout.Columns {
		switch c.Name {
		case "__kafka_topic":
			at.topic = row.Values[i].Text
		case "__kafka_partition":
			at.number = row.Values[i].Text
		}
	}
	return at
}

func (at rowPlace) excludes(p record.Partition) bool {
	return at.topic != "" && at.topic != p.Topic || at.number != "" && at.number != strconv.Itoa(int(p.Number))
}
