package lane

import (
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
)

// damage describes a corrupt part of a partition in raw.
type damage struct {
	since  time.Time      // since when the reader has been stuck at it; zero if it is not
	step   int64          // how many offsets were skipped last
	passed record.SpanSet // the offsets that are skipped until the partition is assigned again
}

// firstStep is how many offsets are skipped at first. It doubles until raw can be read again,
// because nothing tells where the damage ends.
const firstStep = 1000

// passOver skips a part of raw that has been corrupt for the deadline, so that it does not keep all later records
// from the sink. at is the reserved file that cannot be written, or an empty span where the damage begins. Other
// faults are temporary, and skip nothing. An ordered sink cannot have a hole, so its partition is blocked instead.
func (l *Lane) passOver(p record.Partition, g *progress, at record.Span, err error) {
	if !errors.Is(err, avrofile.ErrDamaged) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g.damage == nil {
		g.damage = new(damage)
	}
	d, now := g.damage, time.Now()
	if d.since.IsZero() {
		d.since = now
	}
	if l.mustNotSkip() || now.Sub(d.since) < l.Deadline() {
		return
	}
	if at.Empty() {
		d.step = max(2*d.step, firstStep)
		at.To = min(at.From+d.step, g.raw.To)
	}
	d.passed.Add(at)
	l.opt.Log.Error("raw is corrupt; the sink skips the unreadable offsets", "sink", l.opt.Name, "partition", p.String(), "offsets", at.String(), "error", err)
}

// mustNotSkip reports whether the sink could not take skipped offsets later.
func (l *Lane) mustNotSkip() bool { return l.opt.Ordered || l.opt.Sink.Traits().Sequenced }

const damageAdvice = "; the sink cannot skip offsets, so restore the corrupt file (`twgd raw verify` names it)"

// isBlockedByDamage reports whether the reader has been unable to read a partition's backlog for the deadline.
func (l *Lane) isBlockedByDamage(g *progress) bool {
	if g.damage == nil {
		return false
	}
	since := g.damage.since
	return !since.IsZero() && time.Since(since) >= l.Deadline() && g.behind && g.fault != ""
}

// blockedByDamage returns why a partition of an ordered sink cannot continue, and since when. The mutex is held.
func (l *Lane) blockedByDamage() (reason string, since time.Time) {
	for _, g := range l.mu.progress {
		if l.isBlockedByDamage(g) && (reason == "" || g.damage.since.Before(since)) {
			reason, since = g.fault+damageAdvice, g.damage.since
		}
	}
	return reason, since
}

// unread returns what the reader has to fetch of p. The mutex is held.
func (l *Lane) unread(p record.Partition, g *progress) []record.Span {
	gaps := l.gaps(p, record.Span{From: g.from, To: g.raw.To})
	gaps = outside(gaps, g.skipped())
	if g.wait != nil {
		gaps = outside(gaps, g.wait.parked)
	}
	return gaps
}

// skipped returns the corrupt offsets that the reader passes over.
func (g *progress) skipped() record.SpanSet {
	if g.damage == nil {
		return record.SpanSet{}
	}
	return g.damage.passed
}

// outside returns the parts of spans that are not in a set.
func outside(spans []record.Span, set record.SpanSet) (out []record.Span) {
	if set.Len() == 0 {
		return spans
	}
	for _, s := range spans {
		out = append(out, set.Missing(s)...)
	}
	return out
}
