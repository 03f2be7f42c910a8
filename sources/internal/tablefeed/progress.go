package tablefeed

import (
	"context"
	"errors"
	"io/fs"
	"math"

	"github.com/stream-arrow/twgd/sources"
)

// AllRows is the progress in a file that its shard has passed, even if it was skipped.
const AllRows = math.MaxInt64

// Progress is how far raw has followed a table.
type Progress struct {
	// First is the stream's first change, possibly without its Files. It is nil if release 0.2.0 has pruned it.
	First *Change
	// Changes are those that the plan still has, oldest first. Raw has passed all earlier ones.
	Changes []Delivery
	Pruned  bool // there were earlier ones
}

// Delivery is a change, and how much of it raw has passed.
type Delivery struct {
	*Change
	Read []int64 // for each file, the number of its last row that was passed, or AllRows
}

// LoadProgress relates the cursors of raw to the stored plan. It stores nothing.
func LoadProgress(ctx context.Context, store sources.Store, logs []sources.StoredLog) (Progress, error) {
	st := planStore{store}
	p, err := st.load(ctx, nil)
	if err != nil {
		return Progress{}, err
	}
	cursors := map[int]cursor{}
	for _, l := range logs {
		shard := int(l.Partition.Number)
		if cursors[shard], err = parseCursor(l.Cursor); err != nil {
			return Progress{}, err
		} else if !cursors[shard].within(p, shard) {
			return Progress{}, corrupt("raw has rows of files that are not listed")
		}
	}
	if len(p) == 0 {
		return Progress{}, nil
	}
	for shard, start := range p[0].Before {
		if cursors[shard].item < start {
			return Progress{}, errors.New("the list of the table's files begins after raw's position; run the audit again")
		}
	}
	progress := Progress{First: &p[0].Change, Pruned: p[0].Sequence > 1}
	for _, s := range p {
		progress.Changes = append(progress.Changes, s.delivery(cursors))
	}
	if progress.Pruned {
		progress.First, err = st.first(ctx, p[0].Plan)
	}
	return progress, err
}

func (s *step) delivery(cursors map[int]cursor) Delivery {
	d := Delivery{&s.Change, make([]int64, len(s.Files))}
	for i := range s.Files {
		shard := (s.Turn + i) % s.Shards
		if at, item := cursors[shard], s.start(shard)+s.gaps(shard)+uint64(i/s.Shards); at.item > item {
			d.Read[i] = AllRows
		} else if at.item == item {
			d.Read[i] = at.row
		}
	}
	return d
}

// first returns the copy of a plan's first change, or nil.
func (st planStore) first(ctx context.Context, plan uint64) (*Change, error) {
	s, err := st.readAs(ctx, firstName, 1)
	if errors.Is(err, fs.ErrNotExist) || err == nil && s.Plan != plan {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return &s.Change, nil
}
