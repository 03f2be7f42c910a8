package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// found is the result of one search for gaps.
type found struct {
	due      []window // missing, and left to recovery; in the order of work
	supposed []window // missing too, and not filled: a lane is behind with them, or the sink has not answered yet
	lost     int64    // see Backlog.Lost
	whole    bool     // nothing was left out because it is still unknown
}

// find lists the windows that are missing and that no lane will write. The windows of a partition
// are in the order of offsets. Partitions take turns, so that a long backlog of one does not delay
// another.
func (a *Agent) find(ctx context.Context) (f found, err error) {
	chains := a.opt.Chains(ctx)
	f.whole = chains != nil && (a.opt.Whole == nil || a.opt.Whole())
	maps.DeleteFunc(a.views, func(p record.Partition, _ *view) bool { _, there := chains[p]; return !there })
	a.silent = false
	a.dating = asof.Now(ctx)
	partitions := slices.SortedFunc(maps.Keys(chains), record.Partition.Compare)
	due, supposed := make([][]record.Span, len(partitions)), make([][]record.Span, len(partitions))
	for i, p := range partitions {
		m, merr := a.missing(ctx, p, chains[p])
		if merr != nil {
			err = errors.Join(err, fmt.Errorf("finding gaps of %v: %w", p, merr))
		}
		if merr == nil && !m.unknown && a.opt.Unattended(p) {
			m.supposed = append(m.supposed, a.recent(ctx, p, chains[p], m)...)
		}
		f.lost += a.lost(p, chains[p]).Len()
		due[i], supposed[i] = m.due, m.supposed
		f.whole = f.whole && !m.unknown
	}
	f.due, f.supposed = inTurns(partitions, due), inTurns(partitions, supposed)
	if a.opt.Owners != nil {
		f.due, f.supposed = a.inSequence(f, chains)
	} else if len(f.due) > 0 { // the earliest window stays first, because its records decide the types of new columns
		apartFrom(f.due[1:], a.opt.Node, a.claimName)
	}
	return f, err
}

// inTurns returns the first window of each partition, then the second of each, and so on.
func inTurns(partitions []record.Partition, spans [][]record.Span) (out []window) {
	longest := 0
	for _, s := range spans {
		longest = max(longest, len(s))
	}
	for n := range longest {
		for i, p := range partitions {
			if n < len(spans[i]) {
				out = append(out, window{p, spans[i][n]})
			}
		}
	}
	return out
}

// missing is the result for one partition.
type missing struct {
	due, supposed []record.Span
	unknown       bool
}

// missing lists the windows of one partition.
func (a *Agent) missing(ctx context.Context, p record.Partition, raw record.Span) (m missing, err error) {
	v := a.look(p, raw)
	if a.opt.Lane.Ranges() != nil {
		return a.missingFiles(ctx, p, raw, v)
	}
	gaps, known := a.opt.Lane.Gaps(p, raw)
	if !known {
		m.supposed, known, err = a.assumeCovered(ctx, p, raw, v)
		m.unknown = !known
		return m, err
	}
	gaps = a.withoutNoted(ctx, p, raw, v, gaps)
	if len(gaps) == 0 {
		return m, nil
	}
	old, err := a.oldUpTo(p, raw, v, gaps[0])
	if err != nil {
		return m, err
	}
	left, filled := a.opt.Lane.Filled(p)
	if filled { // what the lane is behind with counts, and is the lane's to write
		m.supposed = Windows(within(gaps, record.Span{From: left, To: old}), a.opt.Window)
	} else {
		left = old
		if lost := a.lost(p, raw).Spans(); len(lost) > 0 { // no lane is about to write them, however recent they are
			left = max(old, lost[len(lost)-1].To)
		}
	}
	if gaps[0].From >= left {
		return m, nil
	}
	if gaps, err = a.refresh(ctx, p, raw, v, gaps); len(gaps) == 0 || gaps[0].From >= left {
		return m, err
	}
	m.due = Windows(within(gaps, record.Span{To: left}), a.opt.Window)
	return m, err
}

// lost returns what a table has lost of a partition that this node's lane does not fill, as far as raw
// still has it.
func (a *Agent) lost(p record.Partition, raw record.Span) (set record.SpanSet) {
	if _, filled := a.opt.Lane.Filled(p); filled {
		return set
	}
	return a.opt.Lane.Lost(p).Within(record.Span{From: raw.From, To: math.MaxInt64})
}

// recent lists the windows that the sink lacks and m does not have, because a lane may still write them.
func (a *Agent) recent(ctx context.Context, p record.Partition, raw record.Span, m missing) []record.Span {
	v := a.views[p]
	have, _ := a.Coverage(p)
	if have.Union(v.files.state.Covered); a.opt.Lane.Ranges() == nil && !have.Covers(raw) {
		noted, _ := a.readNoted(ctx, p, v)
		have.Union(noted)
	}
	for _, s := range slices.Concat(m.due, m.supposed) {
		have.Add(s)
	}
	return Windows(have.Missing(raw), a.opt.Window)
}

// within returns the parts of gaps that lie in a span.
func within(gaps []record.Span, s record.Span) (out []record.Span) {
	for _, g := range gaps {
		if g = g.Intersect(s); !g.Empty() {
			out = append(out, g)
		}
	}
	return out
}

// margin is how long after it was stored a record may still be written by the lane that fills its
// partition, with a reserve.
func (a *Agent) margin() time.Duration {
	deadline := a.opt.Lane.Deadline()
	return deadline + max(deadline/4, 10*time.Second)
}

// oldUpTo returns the offset below which recovery may fill a partition that another process reads, or
// none: everything there has been in raw for longer than its lane may take. No record is lost or
// doubled if that is wrong, because any number of processes may write the same rows.
func (a *Agent) oldUpTo(p record.Partition, raw record.Span, v *view, first record.Span) (int64, error) {
	if a.opt.Abandoned(p) {
		return raw.To, nil
	}
	if time.Since(v.born) >= a.margin() {
		return min(max(v.old, v.stored), raw.To), nil
	}
	if !time.Now().Before(v.search) {
		if err := a.searchOld(p, raw, v, first); err != nil {
			return 0, err
		}
	}
	return min(max(v.old, v.stored), raw.To), nil
}

// searchOld finds this offset by the wall time of the commits, for a process that has not watched the
// partition long enough. Commits are ordered by time, so the search continues from the last result.
//
// Usually even the first missing offset is recent. No later one can then be old before it is, so the next search
// waits until that time.
func (a *Agent) searchOld(p record.Partition, raw record.Span, v *view, first record.Span) error {
	now := time.Now()
	limit := now.Add(-a.margin())
	rest := record.Span{From: max(v.stored, first.From), To: raw.To}
	at, stored, err := a.opt.Raw.Written(a.dating, p, rest.From)
	if err != nil {
		return err
	}
	if stored && !at.Before(limit) && !at.After(now) { // a time in the future says nothing
		v.stored = rest.From
		v.search = now.Add(max(at.Sub(limit), roundTime))
		return nil
	}
	end, err := sinks.StoredBefore(a.dating, a.opt.Raw, p, rest, limit, now)
	if err != nil {
		return err
	}
	v.stored = end
	v.search = now.Add(roundTime)
	return nil
}

// view is what an agent knows of a partition.
type view struct {
	born time.Time // when the partition was first seen
	sightings
	stored  int64     // offsets below are old by the time of their commits
	search  time.Time // when to search for that again
	answers int64     // number of the sink's answers, as the lane counts them
	upTo    int64     // end of raw at the last answer; below it only the sink's own answer counts
	again   time.Time // when the sink may be asked again

	readAt time.Time // when to read again what is noted of the sink's coverage

	files ranges // of a file sink
}

// look records where raw ends.
func (a *Agent) look(p record.Partition, raw record.Span) *view {
	v, now := a.views[p], time.Now()
	if v == nil {
		v = &view{born: now}
		a.views[p] = v
	}
	v.see(raw.To, now, a.margin())
	return v
}

// readNoted returns what the owner of a partition has noted of the sink's coverage, and reads it again at
// intervals. It only saves requests to the sink, so an error has no effect.
func (a *Agent) readNoted(ctx context.Context, p record.Partition, v *view) (set record.SpanSet, known bool) {
	if a.opt.Noted != nil && !time.Now().Before(v.readAt) {
		now, err := a.opt.Noted(ctx, p)
		v.readAt = time.Now().Add(roundTime)
		if err != nil {
			a.opt.Log.Debug("cannot read the sink coverage recorded in raw", "error", err)
		} else {
			a.mu.Lock()
			a.noted[p] = now
			a.mu.Unlock()
		}
	}
	set, known = a.noted[p] // this goroutine alone writes it
	return set, known
}

// notedLater returns what the note of another node adds to the sink's own answer: only offsets that raw got
// after it. Below that, only the sink's answer counts, so that a table that was emptied is filled again
// after a restart, whatever the note says.
func (a *Agent) notedLater(ctx context.Context, p record.Partition, v *view) record.SpanSet {
	set, _ := a.readNoted(ctx, p, v)
	return set.Within(record.Span{From: v.upTo, To: 1<<63 - 1})
}

// withoutNoted removes from gaps what others have noted as covered.
func (a *Agent) withoutNoted(ctx context.Context, p record.Partition, raw record.Span, v *view, gaps []record.Span) []record.Span {
	if n := a.opt.Lane.Answers(p); n != v.answers {
		v.answers, v.upTo = n, raw.To
	}
	if len(gaps) == 0 {
		return nil
	}
	return less(gaps, a.notedLater(ctx, p, v))
}

// less returns gaps without the offsets of set.
func less(gaps []record.Span, set record.SpanSet) (out []record.Span) {
	for _, g := range gaps {
		out = append(out, set.Missing(g)...)
	}
	return out
}

// refresh asks the sink whether the gaps are still there, because other processes fill them too. It
// does so at most once per roundTime, and for at most a twentieth of the time. If the sink does not
// answer, the gaps are returned unchanged.
func (a *Agent) refresh(ctx context.Context, p record.Partition, raw record.Span, v *view, gaps []record.Span) ([]record.Span, error) {
	begin := time.Now()
	if begin.Before(v.again) || a.silent {
		return gaps, nil
	}
	err := a.opt.Lane.Outage(p.Topic)
	if err == nil {
		err = a.opt.Lane.Ask(ctx, p)
	}
	v.again = time.Now().Add(max(roundTime, 20*time.Since(begin)))
	if err != nil {
		a.silent = destination(err)
		return gaps, err
	}
	v.answers, v.upTo = a.opt.Lane.Answers(p), raw.To
	gaps, _ = a.opt.Lane.Gaps(p, raw)
	return gaps, nil
}

// assumeCovered lists the windows that are missing by what is noted, for a sink that does not answer. Notes
// lag, so it may return too many windows, but never too few. known is false if they cannot be read either.
func (a *Agent) assumeCovered(ctx context.Context, p record.Partition, raw record.Span, v *view) (spans []record.Span, known bool, err error) {
	have, known := a.readNoted(ctx, p, v)
	if !known {
		return nil, false, nil
	}
	have = have.Clone()
	for _, s := range a.opt.Lane.Holding(p) {
		have.Add(s)
	}
	gaps := have.Missing(raw)
	if len(gaps) == 0 {
		return nil, true, nil
	}
	old, err := a.oldUpTo(p, raw, v, gaps[0])
	return Windows(within(gaps, record.Span{To: old}), a.opt.Window), err == nil, err
}
