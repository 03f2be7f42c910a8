package delta

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// This file stores through what time a table is complete. That time is an operation parameter and not a txn action,
// because a txn action survives a RESTORE. Each entry repeats it, so that readers find it in the latest one.

func (v *view) storedTime() time.Time { return complete.Parse(v.state.Times[v.sink.shared.TimeKey()]) }

// watcher returns nil unless a running stream follows the table.
func (t *table) watcher() complete.Watcher {
	if t.name != t.committedAs { // it has deleted keys
		return nil
	}
	return t.sink.shared.Times
}

// nextTimes returns the operation parameters of a change. A repair withdraws all times, because rows may be missing
// afterwards.
func (v *view) nextTimes(ctx context.Context, c *change) map[string]json.RawMessage {
	own := v.sink.shared.TimeKey()
	times := map[string]string{own: ""}
	maps.Copy(times, v.state.Times)
	if _, repairs := c.txns[repairedApp]; repairs {
		for key := range times {
			times[key] = complete.Unknown
		}
	} else if c.withdraws {
		times[own] = complete.Unknown
	} else if w, err := v.sink.writer(ctx); err == nil && v.exists() {
		cut := c.heartbeat
		if cut.Time.IsZero() && v.watcher() != nil {
			cut = v.watcher().Committing(v.name)
		}
		times[own] = complete.Next(times[own], cut, v.offsets.with(c.txns).coverage(w))
	}
	parameters := map[string]json.RawMessage{}
	for key, value := range times {
		if value != "" {
			parameters[key], _ = json.Marshal(value) // cannot fail
		}
	}
	return parameters
}

// with returns the offsets after a commit with some txn actions.
func (o offsets) with(txns map[string]int64) offsets {
	next := make(offsets, len(o))
	maps.Copy(next, o)
	for app, version := range txns {
		if f, ok := parseFeed(app); ok {
			next[f] = version
		}
	}
	return next
}

// ownVersion is the coverage and the time that one version of a table has for a writer.
type ownVersion struct {
	writer writer
	complete.Version
}

func (v *view) own(w writer) *ownVersion {
	if !v.exists() {
		return &ownVersion{writer: w}
	}
	stored := v.state.Times[v.sink.shared.TimeKey()]
	return &ownVersion{w, complete.Version{Exists: true, Stored: complete.Parse(stored), Withdrawn: stored == complete.Unknown,
		Coverage: complete.NewCompact(v.offsets.coverage(w))}}
}

// report passes the version that was seen last to the watcher, if there is one. The caller holds the turn.
func (t *table) report() {
	if watcher := t.watcher(); watcher != nil {
		watcher.Saw(t.name, t.seen.Version)
	}
}

// noteSeen remembers the version for later polls, and reports it. The caller holds the turn.
func (v *view) noteSeen(ctx context.Context) {
	w, err := v.sink.writer(ctx)
	if err != nil {
		return // the next poll reports the error
	}
	v.seen = v.own(w)
	v.report()
}

// currentVersion returns the latest version, and reports it. The state of an idle table stays parked. The caller holds
// the turn.
func (t *table) currentVersion(ctx context.Context) (none complete.Version, _ error) {
	w, err := t.sink.writer(ctx)
	if err != nil {
		return none, err
	}
	if t.seen != nil && t.seen.writer == w {
		same, err := t.log.ParkedIsCurrent(ctx)
		if err != nil {
			return none, err
		}
		if same {
			t.log.Shed(shedAfter * lakehouse.IdleAfter(t.sink.config.RollAge()))
			t.report()
			return t.seen.Version, nil
		}
	}
	v, err := t.current(ctx)
	if err != nil {
		return none, err
	}
	return v.own(w).Version, nil
}

// Completeness implements lakehouse.Table.
func (t *table) Completeness(ctx context.Context) (v complete.Version, err error) {
	err = t.inTurn(ctx, func() error {
		v, err = t.currentVersion(ctx)
		return err
	})
	return v, err
}

// Heartbeat implements lakehouse.Table.
func (t *table) Heartbeat(ctx context.Context, cut complete.Cut) error {
	w, err := t.sink.writer(ctx)
	if err != nil {
		return err
	}
	return t.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() || !cut.ReachedBy(v.offsets.coverage(w)) {
			return nil, nil
		}
		if !cut.Time.After(v.storedTime()) {
			v.schedule(nil)
			return nil, nil
		}
		return &change{operation: "STREAMING UPDATE", heartbeat: cut}, nil
	})
}

// Withdraw implements lakehouse.Table.
func (t *table) Withdraw(ctx context.Context) error {
	return t.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() || v.storedTime().IsZero() {
			return nil, nil
		}
		return &change{operation: "STREAMING UPDATE", withdraws: true}, nil
	})
}

// Owner implements lakehouse.Table.
func (t *table) Owner() string { return t.committedAs }
