package delta

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/stream-arrow/twgd/internal/table/complete"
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

// version describes the state that the log has reached, given its offsets. They are nil if the table does not exist.
// The caller holds the turn.
func (t *table) version(ctx context.Context, current offsets) (complete.Version, error) {
	w, err := t.sink.writer(ctx)
	if err != nil || current == nil {
		return complete.Version{}, err
	}
	return complete.Version{Exists: true, Stored: complete.Parse(t.seenTime), Withdrawn: t.seenTime == complete.Unknown, Coverage: current.coverage(w)}, nil
}

// report passes the result of version to the watcher.
func (t *table) report(ctx context.Context, current offsets) {
	if t.watcher() == nil {
		return
	}
	if v, err := t.version(ctx, current); err == nil {
		t.watcher().Saw(t.name, v)
	}
}

// Completeness implements lakehouse.Table.
func (t *table) Completeness(ctx context.Context) (v complete.Version, err error) {
	err = t.inTurn(ctx, func() error {
		current, err := t.currentOffsets(ctx)
		if err == nil {
			v, err = t.version(ctx, current)
		}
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
