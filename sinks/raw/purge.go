package raw

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"
)

// This file lets an erasure remove log objects before they expire. A store without logs has nothing to do.

// FoldThrough folds those partitions of this process whose logs have commits that were written until t.
func (s *Store) FoldThrough(ctx context.Context, t time.Time) error {
	m, ok := s.medium.(*logs)
	if !ok {
		return nil
	}
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	if err := m.log.settled(ctx, func() error { return m.log.check(ctx) }); err != nil {
		return err
	}
	due := slices.DeleteFunc(m.log.all(), func(h *held) bool {
		end := m.log.extent(h).end
		return end.unfolded == 0 || end.since > t.UnixMilli()
	})
	if len(due) == 0 {
		return m.log.renew(ctx, t)
	}
	f := &folding{m: m, codec: s.codec, period: s.opt.Fold, before: time.UnixMilli(math.MaxInt64), since: s.opt.Now()}
	_, err := f.run(ctx, due, s.opt.SpoolDir)
	return err
}

// DeleteFolded deletes the log objects whose commits are all in segments, however young they are. It does nothing
// if another process cleans the logs.
func (s *Store) DeleteFolded(ctx context.Context) error {
	m, ok := s.medium.(*logs)
	if !ok {
		return nil
	}
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	_, err := m.clean(ctx, s.opt.Now(), 0, m.allLogs)
	return err
}

// NodesWithLogs returns the ids of the nodes that still have log objects, in ascending order.
func (s *Store) NodesWithLogs(ctx context.Context) (nodes []string, _ error) {
	m, ok := s.medium.(*logs)
	if !ok {
		return nil, nil
	}
	names, err := m.allLogs(ctx, time.Time{})
	if err != nil {
		return nil, fmt.Errorf("listing the logs: %w", err)
	}
	for _, name := range names {
		if slices.Contains(nodes, nodeOf(name)) {
			continue
		}
		series := logSeries(m.reader.bucket, m.reader.stream, name)
		_, found, err := series.Newest(ctx) // a directory can outlast its files
		if err != nil {
			return nil, fmt.Errorf("listing log %s: %w", name, err)
		}
		if found {
			nodes = append(nodes, nodeOf(name))
		}
	}
	slices.Sort(nodes)
	return nodes, nil
}
