package raw

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Origin returns the offset with which the chain of p was created in this store. Drop does not change it.
func (s *Store) Origin(ctx context.Context, p record.Partition) (int64, error) {
	return s.medium.origin(ctx, s.id(p))
}

// Boundary returns the greatest offset up to a given one at which the chain of p can begin after a Drop.
// Only whole segments and files are deleted, and never the newest one.
func (s *Store) Boundary(ctx context.Context, p record.Partition, offset int64) (int64, error) {
	id, _, err := s.reader(ctx, p)
	if err != nil {
		return 0, err
	}
	at, err := s.medium.boundary(ctx, id, offset)
	if err == nil {
		at, err = s.keepCursor(ctx, id, at)
	}
	if err != nil {
		return 0, fmt.Errorf("finding expired segments of %v: %w", p, err)
	}
	return max(at, id.genesis), nil
}

// Drop deletes what the chain of p has in front of a boundary, which is its first offset from then on. It
// returns false if another process has taken p over. After an error the next Drop goes on.
func (s *Store) Drop(ctx context.Context, p record.Partition, first int64) (ours bool, err error) {
	if ours, err = s.drop(ctx, p, first); ours && err == nil {
		if err := s.duplicates.drop(ctx, p, first); err != nil {
			s.opt.Log.Warn("cannot delete expired entries of the duplicate log; retrying at the next deletion", "error", err)
		}
	}
	return ours, err
}

func (s *Store) drop(ctx context.Context, p record.Partition, first int64) (ours bool, err error) {
	if ours, err = s.medium.drop(ctx, s.id(p), first); err != nil {
		return ours, fmt.Errorf("deleting records of %v before offset %d: %w", p, first, err)
	}
	c := s.chain(p)
	c.Lock()
	defer c.Unlock()
	if head := c.head.Load(); ours && head != nil && head.Genesis < first {
		now := *head
		now.Genesis = first
		c.head.Store(&now)
	}
	return ours, nil
}

// dropWithin is how long a new beginning may wait for a commit that takes it along.
const dropWithin = time.Second

// boundary implements medium.
func (m *logs) boundary(ctx context.Context, c chainID, offset int64) (int64, error) {
	page, _, err := newHistory(m.reader.bucket, m.reader.stream, c).upTo(ctx, offset, historyNewest)
	if err != nil || len(page) == 0 {
		return 0, err
	}
	return page[0].First, nil
}

// drop implements medium. The log says where the chain begins before anything is deleted. If the process
// ends in between, or a process that is late brings a segment back, the next call deletes it.
func (m *logs) drop(ctx context.Context, c chainID, first int64) (bool, error) {
	ours, err := m.log.edit(ctx, c.partition, dropWithin, func(end *logEnd) bool {
		changed := first > end.first
		end.first = max(end.first, first)
		return changed
	})
	if err != nil || !ours || first == 0 {
		return ours, err
	}
	h := newHistory(m.reader.bucket, m.reader.stream, c)
	items, err := h.series.UpTo(ctx, first-1, 0)
	if err != nil {
		return true, err
	}
	// An erasure has emptied the earlier versions of a segment. They go first, because one that stayed alone would look corrupt.
	isNewest := map[string]bool{}
	for _, s := range newestVersions(items) {
		isNewest[s.Key] = true
	}
	var earlier, newest []objstore.Item
	for _, i := range items {
		if isNewest[i.Key] {
			newest = append(newest, i)
		} else {
			earlier = append(earlier, i)
		}
	}
	if err := m.deleteAll(ctx, earlier); err != nil {
		return true, err
	}
	return true, m.deleteAll(ctx, newest)
}

func (m *logs) deleteAll(ctx context.Context, items []objstore.Item) error {
	return objstore.Ahead(ctx, parallelReads, parallelReads, items, func(objstore.Item) int64 { return 1 },
		func(ctx context.Context, i objstore.Item) (struct{}, error) {
			return struct{}{}, m.reader.bucket.Delete(ctx, i.Key)
		}, func(struct{}) error { return nil })
}

// boundary implements medium.
func (m *files) boundary(ctx context.Context, c chainID, offset int64) (int64, error) {
	names, err := m.names(ctx, c)
	if i, found := slices.BinarySearch(names, offset); found {
		return offset, err
	} else if i > 0 {
		return names[i-1], err
	}
	return c.genesis, err
}

// drop implements medium.
func (m *files) drop(ctx context.Context, c chainID, first int64) (bool, error) {
	if m.readOnly {
		return false, nil
	}
	p := m.state.of(c)
	p.Lock()
	defer p.Unlock()
	err := p.load(ctx, m, c.dir)
	if err == nil && (first > p.first || p.noted) {
		p.first = max(p.first, first)
		err = m.writeState(ctx, c.dir, p)
	}
	if err != nil {
		return true, err
	}
	names, err := m.list(c)
	for _, name := range names {
		if name >= first {
			break
		}
		err = errors.Join(err, m.fs.Remove(m.file(c, name)))
	}
	return true, err
}
