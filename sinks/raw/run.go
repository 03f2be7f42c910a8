package raw

import (
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
)

// noteEvery is how long the state of a sink that was only noted may wait for a commit.
const noteEvery = 5 * time.Second

// lastFlush limits the last attempt to store what was noted.
const lastFlush = 2 * time.Second

// Run stores what sinks have noted, and keeps the history of a store with logs small by calling Fold,
// until ctx ends.
func (s *Store) Run(ctx context.Context) {
	if s.opt.ReadOnly {
		return
	}
	every := max(s.opt.Fold/1440, 100*time.Millisecond)
	wait := retry.Backoff{Base: every, Max: 30 * every}
	for foldAt := time.Now(); ; {
		s.flush(ctx)
		if !time.Now().Before(foldAt) {
			next := every
			if err := s.Fold(ctx); err != nil && ctx.Err() == nil {
				next = wait.Next(rand.Float64())
				s.opt.Log.Warn("raw log compaction or cleanup failed; retrying (reads and writes are unaffected)", "error", err)
			} else {
				wait.Reset()
			}
			foldAt = time.Now().Add(next)
		}
		if retry.Sleep(ctx, min(noteEvery, time.Until(foldAt))) != nil {
			break
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlush)
	defer cancel()
	s.flush(ctx)
}

// Fenced reports whether another process is known to have taken p over. It does no I/O.
func (s *Store) Fenced(p record.Partition) bool {
	m, ok := s.medium.(*logs)
	if !ok {
		return false
	}
	_, lost := m.log.find(p)
	return lost
}

// FlushNotes stores the noted states of sinks now instead of within seconds. A failure is only logged.
func (s *Store) FlushNotes(ctx context.Context) { s.flush(ctx) }

// flush stores what was noted. If it fails, the next commit does it, or the sinks are asked.
func (s *Store) flush(ctx context.Context) {
	if err := s.medium.flush(ctx); err != nil {
		s.opt.Log.Debug("failed to save sink state", "error", err)
	}
}

// Fold copies what lies in the logs into segments if a period has ended or too much has gathered, and
// deletes the objects of logs that are no longer needed.
func (s *Store) Fold(ctx context.Context) error {
	m, ok := s.medium.(*logs)
	if !ok {
		return nil
	}
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	// Nodes fold at different times, so that not all of them are busy when the day begins.
	late := time.Duration(crc32.ChecksumIEEE([]byte(m.log.name))) % (s.opt.Fold/24 + 1)
	now := s.opt.Now()
	err := s.foldLogs(ctx, m, now.Add(-late), false)
	// A new process owns nothing in its first round. If it waited for the next one, frequent restarts would prevent all cleaning.
	table, _ := m.owners.known()
	becameCleaner := m.leftCleaning && m.cleans(table)
	pause := s.opt.Fold / 24
	if m.leftCleaning { // a round would only read the owner table, which all nodes need not do every second
		pause = max(pause, min(s.opt.Fold, time.Minute))
	}
	if now.Sub(m.cleaned) < pause && !becameCleaner {
		return err
	}
	return errors.Join(err, s.cleanLogs(ctx, m, now, m.allLogs))
}

// foldLogs folds what is due at a time or, with early, everything before it.
func (s *Store) foldLogs(ctx context.Context, m *logs, now time.Time, early bool) error {
	begin := time.Now()
	done, err := m.fold(ctx, now, s.opt.Fold, early, s.codec, s.opt.SpoolDir)
	if done.segments > 0 {
		s.opt.Log.Info("compacted raw logs into segments", "partitions", done.partitions, "segments", done.segments, "bytes", done.bytes, "took", time.Since(begin).Round(time.Millisecond))
	}
	return err
}

func (s *Store) cleanLogs(ctx context.Context, m *logs, now time.Time, list logLister) error {
	m.reader.cache.expire(time.Now().Add(-2 * s.opt.Fold)) // segments have had their records for a period
	deleted, err := m.clean(ctx, now, s.opt.Fold, list)
	if err == nil {
		m.cleaned = now
	}
	if deleted > 0 {
		s.opt.Log.Info("deleted compacted log objects", "objects", deleted)
	}
	return err
}
