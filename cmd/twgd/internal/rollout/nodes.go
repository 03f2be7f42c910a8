package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/sinks/raw"
)

const (
	// restartTime is how long a node may take to drain a stream and open it again.
	restartTime = 40 * time.Second
	// writeCheck exceeds the default of raw.flush.age.
	writeCheck = 6 * time.Second
)

// order is what an entry of the control log asks of the nodes.
type order struct {
	entry  int64
	stored time.Time
	what   string // a verb phrase, for messages
	done   func(control.Presence) bool
	// silent has, by presence, the time since which the cluster has not heard from a process. It may be nil.
	silent map[string]time.Time
}

// deadline returns when the wait for a process ends. One that has answered gets restartTime more. For the others,
// silence before the order counts toward answerTime.
func (o order) deadline(id string, answered bool, answerTime time.Duration) time.Time {
	since, silent := o.silent[id]
	switch {
	case answered:
		return o.stored.Add(answerTime + restartTime)
	case silent && since.Before(o.stored):
		return since.Add(answerTime)
	}
	return o.stored.Add(answerTime)
}

// missedBy returns the note about a node that has not followed the order.
func (o order) missedBy(node string) string {
	return fmt.Sprintf("node %s did not %s in time; if it returns with other files, update them", node, o.what)
}

// await waits until the presence of each node has followed an order. A node that does not is absent, and is not
// waited for again unless it answers.
func (s *Stream) await(ctx context.Context, o order) error {
	waking, stop := context.WithCancel(ctx) // an unreachable member would delay it
	var woken sync.WaitGroup
	defer woken.Wait()
	defer stop()
	woken.Go(func() { s.Local.SyncCounts(waking) })
	answered := map[string]bool{}
	for pause := 20 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		now := time.Now()
		all, err := s.store.Presences(ctx)
		if err != nil {
			return err
		}
		s.present = nil
		var awaited []string
		for _, p := range all {
			answered[p.ID] = answered[p.ID] || p.Seen >= o.entry
			switch {
			case o.done(p):
				s.present = append(s.present, p)
			case p.Seen < s.absent[p.ID]:
			case now.Before(o.deadline(p.ID, answered[p.ID], s.store.AnswerTime())):
				awaited = append(awaited, p.ID) // a later process of its node may have answered or stopped
			default:
				s.absent[p.ID] = o.entry + 1
				s.note("%s", o.missedBy(p.Node))
			}
		}
		if len(awaited) == 0 {
			s.withdrawNotes(o)
			return nil
		}
		s.tell(fmt.Sprintf("waiting for %s to %s; a process that was killed or is silent is left out after %v", strings.Join(awaited, ", "), o.what, s.store.AnswerTime()))
		if err := retry.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// withdrawNotes removes the notes about nodes that have followed an order after all: late, or in a later process.
func (s *Stream) withdrawNotes(o order) {
	for _, p := range s.present {
		missed := s.withName(o.missedBy(p.Node))
		s.Notes = slices.DeleteFunc(s.Notes, func(note string) bool { return note == missed })
	}
}

func (s *Stream) note(format string, args ...any) {
	text := s.withName(fmt.Sprintf(format, args...))
	if !slices.Contains(s.Notes, text) {
		s.Notes = append(s.Notes, text)
	}
}

func (s *Stream) withName(note string) string {
	return "stream " + s.Config.DisplayName() + ": " + note
}

// Call finds out which nodes are running, and refuses if check fails for one. It needs the hold.
//
// It does not wait for an answer from a node that the cluster has long missed. Such a node may only be cut off from its
// peers, and still write. Call therefore fences it at once, and checks it too if it answers before the fence has taken effect.
func (s *Stream) Call(ctx context.Context, check func(control.Presence) error) error {
	if !s.Followed() {
		if err := cmp.Or(s.Local.Reach(ctx, false), s.checkOlderStopped(ctx)); err != nil || !s.shared() {
			return err
		}
	}
	silent, err := s.silentSince(ctx)
	if err != nil {
		return err
	}
	entry := s.hold.State.Number
	call := order{entry: entry, stored: s.hold.Taken, what: "answer", silent: silent, done: func(p control.Presence) bool { return p.Seen >= entry }}
	if err := s.checkAnswers(ctx, call, check); err != nil {
		return err
	}
	if len(s.absent) == 0 || time.Since(call.stored) >= s.store.AnswerTime() { // each node has had the full time to answer
		return nil
	}
	if err := s.Restart(ctx); err != nil {
		return err
	}
	call.stored = time.Now()
	call.silent = nil
	return s.checkAnswers(ctx, call, check)
}

// checkAnswers awaits an order, and refuses if check fails for a node that has followed it.
func (s *Stream) checkAnswers(ctx context.Context, o order, check func(control.Presence) error) error {
	if err := s.await(ctx, o); err != nil {
		return err
	}
	for _, p := range s.present {
		if err := check(p); err != nil {
			return change.Refuse("%v; nothing was changed", err)
		}
	}
	return nil
}

// silentSince returns, by presence, the time since which the local node's cluster has not heard from a member.
func (s *Stream) silentSince(ctx context.Context) (map[string]time.Time, error) {
	all, err := s.store.Presences(ctx)
	if err != nil {
		return nil, err
	}
	var members []string
	for _, p := range all {
		if p.Member {
			members = append(members, p.ID)
		}
	}
	if len(members) == 0 {
		return nil, nil
	}
	since := map[string]time.Time{}
	for id, silence := range s.Local.Silences(ctx, members) {
		since[id] = time.Now().Add(-silence)
	}
	return since, nil
}

// checkOlderStopped refuses --others-stopped while a node of an older release is storing records out of reach.
func (s *Stream) checkOlderStopped(ctx context.Context) error {
	unreached := slices.DeleteFunc(slices.Clone(s.older), func(h raw.Holder) bool { return slices.Contains(s.Local.Running, h.Node) })
	if !s.OthersStopped || len(unreached) == 0 {
		return nil
	}
	ends := func() ([]int64, error) {
		return guard.Collect(ctx, guard.Requests, unreached, func(ctx context.Context, h raw.Holder) (int64, error) {
			head, err := s.raw.Raw.Head(ctx, h.Partition)
			if errors.Is(err, avrofile.ErrDamaged) { // which the apply may repair
				return 0, nil
			}
			return head.Next, err
		})
	}
	s.tell("checking that no node of an older release is writing")
	before, err := ends()
	if err := cmp.Or(err, retry.Sleep(ctx, writeCheck)); err != nil {
		return err
	}
	after, err := ends()
	for i := 0; err == nil && i < len(after); i++ {
		if after[i] != before[i] {
			return change.Refuse("node %s runs an older release, and is still storing records; stop or upgrade it; nothing was changed", unreached[i].Node)
		}
	}
	return err
}

// reload makes the nodes of a shared store load the confirmed files, and fences those that do not answer.
func (s *Stream) reload(ctx context.Context) error {
	if !s.shared() {
		return nil
	}
	state, err := s.hold.Update(ctx, func(state *control.State) { state.Request.Reload = state.Request.Repair == nil })
	if err != nil {
		return err
	}
	err = s.await(ctx, order{entry: state.Number, stored: time.Now(), what: "load the files", done: func(p control.Presence) bool {
		return p.Seen >= state.Number && (!state.Request.Reload || p.Files.Digest() != state.Confirmed || p.Loaded.Digest() == state.Confirmed) // agree judges the rest
	}})
	if err != nil || len(s.absent) == 0 {
		return err
	}
	return s.Restart(ctx)
}

// Restart returns once no run of the stream that began before the call can commit. It needs the hold.
func (s *Stream) Restart(ctx context.Context) error {
	if !s.Followed() {
		if err := s.Local.Reach(ctx, true); err != nil || !s.shared() {
			return err
		}
	}
	missed, err := s.orderRestart(ctx)
	if missed && err == nil {
		// That node may have opened its new run before it fell silent, and a fence stops only the runs that precede the last order.
		_, err = s.orderRestart(ctx)
	}
	if err != nil || len(s.absent) == 0 {
		return err
	}
	return s.fenceAbsent(ctx)
}

// orderRestart waits until the nodes have restarted the stream. missed is true if that has made a node absent.
func (s *Stream) orderRestart(ctx context.Context) (missed bool, _ error) {
	state, err := s.hold.Update(ctx, func(state *control.State) { state.Restart = state.Number })
	if err != nil {
		return false, err
	}
	restarted := func(p control.Presence) bool { return p.Opened >= state.Restart }
	if err := s.await(ctx, order{entry: state.Restart, stored: time.Now(), what: "restart the stream", done: restarted}); err != nil {
		return false, err
	}
	for _, p := range s.present {
		delete(s.absent, p.ID)
	}
	return slices.Contains(slices.Collect(maps.Values(s.absent)), state.Restart+1), nil
}

// fenceAbsent stops the commits of the nodes that have not restarted, and forgets those nodes.
func (s *Stream) fenceAbsent(ctx context.Context) error {
	if _, err := s.hold.Update(ctx, func(state *control.State) { state.Fence = state.Restart }); err != nil {
		return err
	}
	for left := control.TrustFor; left > 0; left -= time.Second {
		s.tell(fmt.Sprintf("waiting %v until the nodes that did not answer can no longer commit", left))
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	all, err := s.store.Presences(ctx)
	for _, p := range all {
		if err == nil && p.Seen < s.absent[p.ID] {
			err = s.store.MarkFenced(ctx, p) // a node that is alive publishes its presence again at the next entry
		}
	}
	clear(s.absent)
	return err
}

// agree refuses if a node writes with other files than the confirmed ones.
func (s *Stream) agree(ctx context.Context) error {
	if !s.shared() {
		return s.Local.Agree(ctx)
	}
	all, err := s.store.Presences(ctx)
	for _, p := range all {
		switch {
		case p.Seen == 0: // it is starting, and has not judged its revisions yet
		case p.Waiting:
			s.note("node %s has older files, so its sinks wait; update them, and run `twgd reload` there", p.Node)
		case p.Loaded.Digest() != s.Files.Digest():
			return change.Refuse("node %s runs with other files; give all nodes the same files, and run `twgd apply` again", p.Node)
		}
	}
	return err
}
