package completeness

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/complete"
)

// This file applies findings to the times of tables. Damage withdraws a time, and a loss keeps it from advancing.

// holds has the findings that concern the times of a sink's tables.
type holds struct {
	all     *change.Report
	byTable map[string]*change.Report
}

// holds does no I/O. It leaves out gaps, whose markers each round must list itself.
func (k *Sink) holds() holds {
	h := holds{byTable: map[string]*change.Report{}}
	for _, f := range k.opt.Findings() { // the worst come first
		switch {
		case f.Class == change.Doubt || f.Kind == change.Gap:
		case f.Topic == "" && h.all == nil:
			h.all = &f
		case f.Topic != "" && h.byTable[k.opt.TableOf(f.Topic)] == nil:
			h.byTable[k.opt.TableOf(f.Topic)] = &f
		}
	}
	return h
}

// of returns the worst finding about a table, or nil.
func (h holds) of(table string) *change.Report {
	if own := h.byTable[table]; own != nil && (h.all == nil || own.Class == change.Damage) {
		return own
	}
	return h.all
}

func (h holds) damaged(table string) bool {
	f := h.of(table)
	return f != nil && f.Class == change.Damage
}

// withdraw takes the stored time from each damaged table: once in any case, because a dropped table may hide its time,
// and again whenever it shows one, as after a commit that was already under way.
func (s *step) withdraw(ctx context.Context, h holds) {
	paused := s.opt.Enter != nil && s.opt.Paused()
	s.each(ctx, func(t *table) bool {
		if !h.damaged(t.name) {
			if t.withdrawn { // the table has been repaired, so it is read at once
				t.seenAt, t.polledAt = time.Time{}, time.Time{}
				t.repaired = true
			}
			t.withdrawn = false
			return false
		}
		t.confirmed, t.storedNeeds = complete.Cut{}, complete.Needs{}
		if s.opt.Ranges != nil { // its stored time is otherwise read only once
			t.seenAt = time.Time{}
		}
		if s.opt.Enter == nil || t.withdrawn && t.seen.Stored.IsZero() {
			return false
		}
		if paused {
			t.withdrawFault = "the sink is paused"
		}
		return !paused
	}, s.withdrawOne)
}

func (s *step) withdrawOne(ctx context.Context, t *table) {
	leave, err := s.opt.Enter(ctx)
	if err != nil { // the lane reports why this node must not write
		return
	}
	s.mu.Lock()
	partitions := t.partitions
	s.mu.Unlock()
	err = s.opt.Store.WithdrawCompleteness(ctx, partitions)
	leave(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	t.withdrawFault = ""
	if err != nil {
		t.withdrawFault = objstore.Describe(err)
		return
	}
	t.withdrawn = true
	t.seen.Withdrawn = t.seen.Withdrawn || !t.seen.Stored.IsZero()
	t.seen.Stored = time.Time{}
}
