package iceberg

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/table/complete"
)

// This file stores through what time a table is complete. That time is in the summaries of snapshots and not in a
// property, because a property survives a rollback. Each snapshot repeats it, so that it does not expire.

// inheritedTimes returns the summary entries of all sinks from the newest snapshot that has any.
func (v *view) inheritedTimes() map[string]string {
	times := map[string]string{}
	for s := range v.meta.History(v.meta.CurrentSnapshotID) {
		for key, value := range s.Summary {
			if strings.HasPrefix(key, complete.Prefix) {
				times[key] = value
			}
		}
		if len(times) > 0 {
			break
		}
	}
	return times
}

func (v *view) storedTime() time.Time {
	return complete.Parse(v.inheritedTimes()[v.sink.shared.TimeKey()])
}

// completeness describes the version, given its coverage.
func (v *view) completeness(coverage complete.Coverage) complete.Version {
	stored := v.inheritedTimes()[v.sink.shared.TimeKey()]
	return complete.Version{Exists: true, Stored: complete.Parse(stored), Withdrawn: stored == complete.Unknown, Coverage: complete.NewCompact(coverage)}
}

// nextTimes returns the summary entries for a snapshot that states a coverage.
func (v *view) nextTimes(stated statement) map[string]string {
	times := v.inheritedTimes()
	if watcher := v.watcher(); watcher != nil && stated.key != "" {
		key := v.sink.shared.TimeKey()
		if next := complete.Next(times[key], watcher.Committing(v.Name()), stated.Spans); next != "" {
			times[key] = next
		}
	}
	return times
}

// withdrawnTimes returns the summary entries for a repair or a replacement, after which rows may be missing. They override
// those of nextTimes.
func (v *view) withdrawnTimes() map[string]string {
	times := v.inheritedTimes()
	for key := range times {
		times[key] = complete.Unknown
	}
	times[v.sink.shared.TimeKey()] = complete.Unknown
	return times
}

// watcher returns nil unless a running stream follows the table.
func (t *table) watcher() complete.Watcher {
	if t.ofKeys {
		return nil
	}
	return t.sink.shared.Times
}

// reportIfCheap tells the watcher about the version, unless its coverage could take a scan of the table.
func (v *view) reportIfCheap(ctx context.Context) {
	if v.watcher() == nil {
		return
	}
	key, err := v.sink.coverageKey(ctx)
	stored := v.summarized(key)
	if err != nil || stored == "" {
		return
	}
	have, err := v.parseCoverage(ctx, key, stored)
	if err == nil {
		v.watcher().Saw(v.Name(), v.completeness(have.Spans))
	}
}

// Completeness implements lakehouse.Table.
func (t *table) Completeness(ctx context.Context) (version complete.Version, _ error) {
	key, err := t.sink.coverageKey(ctx)
	if err != nil {
		return version, err
	}
	v, err := t.load(ctx)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return version, err
	}
	if err == nil {
		have, err := v.coverage(ctx, key, t.sink.config.LostCoverage)
		if err != nil {
			return version, err
		}
		version = v.completeness(have.Spans)
	}
	if watcher := t.watcher(); watcher != nil {
		watcher.Saw(t.Name(), version)
	}
	return version, nil
}

// Heartbeat implements lakehouse.Table.
func (t *table) Heartbeat(ctx context.Context, cut complete.Cut) error {
	return t.commitTime(ctx, complete.Format(cut.Time), func(stored time.Time) bool { return cut.Time.After(stored) }, cut.ReachedBy)
}

// Withdraw implements lakehouse.Table.
func (t *table) Withdraw(ctx context.Context) error {
	if err := t.sink.catalog.Connect(ctx, t.name.Namespace()); err != nil {
		return err
	}
	return t.commitTime(ctx, complete.Unknown, func(stored time.Time) bool { return !stored.IsZero() }, func(complete.Coverage) bool { return true })
}

// commitTime commits a snapshot that only stores a text as the time, if the version's time and coverage call for it.
func (t *table) commitTime(ctx context.Context, text string, replaces func(stored time.Time) bool, fits func(complete.Coverage) bool) error {
	var u *upload
	defer func() { u.abandon(ctx) }()
	err := t.transact(ctx, t.load, func(v *view) (*catalog.Change, error) {
		if u == nil {
			u = &upload{view: v}
		}
		u.review(ctx, v)
		if !replaces(v.storedTime()) {
			v.schedule()
			return nil, nil
		}
		stated, err := v.restate(ctx, nil)
		if err != nil || stated.key == "" || !fits(stated.Spans) {
			return nil, err
		}
		return u.propose(ctx, v, snapshots.Edit{Summary: map[string]string{t.sink.shared.TimeKey(): text}}, stated)
	})
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	return err
}
