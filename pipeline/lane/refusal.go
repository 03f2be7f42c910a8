package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// If a sink refuses every row of a topic for one reason, the cause is hardly the rows: a column has
// the wrong type, or the topic does not belong there. Such a topic is blocked in this sink, before its
// rows count as rejected, and tried again at intervals. The other topics go on.

// A topic is blocked after so many refused rows in a row, or fewer if the sink has never taken a row
// of it.
const (
	refusedOfKnown = 1000
	refusedOfNew   = 100
)

// refusedAgain is the interval at which a blocked topic is tried again.
const refusedAgain = time.Minute

// refusal is what a lane knows of the rows of one topic that its sink refuses.
type refusal struct {
	known   bool      // the sink has taken a row of it
	why     string    // of the last refused rows
	bySink  bool      // see tally
	rows    int       // refused in a row for that reason
	blocked time.Time // since when the topic is blocked
	tried   time.Time // when the sink refused it last; zero after doubtRefusal
	text    string    // for the status, while it is blocked

	accepted time.Time // until when it may be refused entirely, since an operator has said so
}

// tally counts the records of one topic in a load. If the commit is tried again, the lane repeats its
// rejects and the sink does not, so they are counted by their offsets.
type tally struct {
	records int
	refused map[int32]record.SpanSet // by partition
	why     string
	cause   string // of the first one, for people
	mixed   bool   // there are several reasons
	bySink  bool   // the first one was decoded, and refused by the sink itself
	passed  int    // other records, which a derived table has filtered out or rejected
}

// mayBlock reports whether a reject counts toward blocking its topic. The user's own rules may reject
// everything, and a record that its source could not parse would wait in vain.
func mayBlock(r *sinks.Reject) bool { return r.Reason != sinks.ReasonQuality && !r.Unparsed }

func (t *tally) take(s sifted) {
	t.passed += s.passed
	if s.rows.Index() == nil {
		t.records += len(s.rows.Records)
	} else {
		for range s.rows.EachRecord() {
			t.records++
		}
	}
	for i := range s.rejects {
		if mayBlock(&s.rejects[i]) {
			t.records++
		}
	}
}

func (t *tally) refuse(r *sinks.Reject) {
	if t.refused == nil {
		t.refused, t.why, t.cause, t.bySink = map[int32]record.SpanSet{}, r.Why(), r.Cause(), r.Reason == sinks.ReasonSink
	}
	t.mixed = t.mixed || r.Why() != t.why
	set := t.refused[r.Partition.Number]
	set.Add(record.Span{From: r.Offset, To: r.Offset + 1})
	t.refused[r.Partition.Number] = set
}

func (t *tally) rejects() (n int) {
	for _, set := range t.refused {
		n += int(set.Len())
	}
	return n
}

// whole reports whether all records of the topic were refused for one reason. Records that a derived
// table has passed over show that the topic can be decoded, but not that the sink takes its rows.
func (t *tally) whole() bool {
	return t.records > 0 && t.rejects() == t.records && !t.mixed && (t.passed == 0 || t.bySink)
}

// blocks decides whether a topic is blocked after the load with this tally.
func (r *refusal) blocks(t *tally) bool {
	if !t.whole() {
		return false
	}
	rows, most := t.records, refusedOfNew
	if r.why == t.why {
		rows += r.rows
	}
	if r.known {
		most = refusedOfKnown
	}
	return rows >= most || !r.blocked.IsZero()
}

// note applies the tally of a load that was committed. The topic is not blocked then.
func (r *refusal) note(t *tally) {
	next := refusal{known: r.known || t.records > t.rejects(), accepted: r.accepted}
	if t.whole() {
		next.why, next.bySink, next.rows = t.why, t.bySink, t.records
		if r.why == t.why {
			next.rows += r.rows
		}
	}
	*r = next
}

// refusedTopic is the error of a load with a topic that is blocked.
type refusedTopic struct {
	topic topic
	text  string
	// bySink is true if the sink has blocked the topic, and false if it has rejected all its rows.
	bySink bool
}

func (e *refusedTopic) Error() string { return e.text }

// report passes the rejects of a load on, unless they are all rows of a topic.
func (l *Lane) report(ld *load) sinks.Report {
	return func(ctx context.Context, rejects []sinks.Reject) error {
		for i := range rejects {
			if mayBlock(&rejects[i]) {
				ld.tally(topicOf(rejects[i].Partition)).refuse(&rejects[i])
			}
		}
		for t, n := range ld.tallies {
			if !l.blocks(t, n) {
				continue
			}
			switch accepted, err := l.accepts(ctx, t); {
			case err != nil:
				return err
			case accepted:
				continue
			}
			return l.refuse(t, fmt.Sprintf("it rejects every record of topic %s (%s); the records stay in %s, and other topics continue. "+
				"To skip them, run `twgd sink accept-rejects -c FILE %s/%s --topic %s`", t.name, n.cause, l.origin(), l.opt.Stream, l.opt.Name, t.name))
		}
		return l.opt.Report(ctx, rejects)
	}
}

func (l *Lane) admitTopics(ctx context.Context, ld *load) error {
	if l.opt.AdmitTopic == nil {
		return nil
	}
	for p := range ld.sink.Spans() {
		if err := l.opt.AdmitTopic(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// accepts asks whether a topic may be refused entirely. A yes is valid for a while.
func (l *Lane) accepts(ctx context.Context, t topic) (bool, error) {
	l.mu.Lock()
	valid := time.Now().Before(l.refusal(t).accepted)
	l.mu.Unlock()
	if valid || l.opt.Accepts == nil {
		return valid, nil
	}
	yes, err := l.opt.Accepts(ctx, t.name)
	if yes {
		l.mu.Lock()
		l.refusal(t).accepted = time.Now().Add(refusedAgain)
		l.mu.Unlock()
	}
	return yes, err
}

// refuse blocks a topic.
func (l *Lane) refuse(t topic, text string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.refusal(t)
	if r.blocked.IsZero() {
		r.blocked = time.Now()
		l.opt.Log.Error("topic blocked in sink; action required", "sink", l.opt.Name, "reason", text)
	}
	r.text, r.tried = text, time.Now()
	return &refusedTopic{topic: t, text: text}
}

func (l *Lane) blocks(t topic, n *tally) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refusal(t).blocks(n)
}

// refusal returns what is known of a topic. The mutex is held.
func (l *Lane) refusal(t topic) *refusal {
	r := l.mu.refusals[t]
	if r == nil {
		r = &refusal{}
		l.mu.refusals[t] = r
	}
	return r
}

// noteRefusals applies the tallies of a load that was committed.
func (l *Lane) noteRefusals(ld *load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for t, n := range ld.tallies {
		r := l.refusal(t)
		if n.records == 0 && (n.passed == 0 || r.bySink) { // a gap, duplicates, or filtered records
			continue
		}
		if !r.blocked.IsZero() {
			l.opt.Log.Info("topic no longer blocked in sink", "sink", l.opt.Name, "topic", t.name, "event", true)
		}
		r.note(n)
	}
}

// block discards a load with a topic that the sink refuses. The topic waits in raw, and the other
// rows are read from there at once.
func (l *Lane) block(ld *load, e *refusedTopic, now time.Time) {
	partitions := ld.sink.Spans()
	l.discard(ld)
	if l.InOrder() { // later loads must not overtake its rows
		l.returnToRaw(ld.unit, now)
	}
	l.noteAnswered(ld.unit)
	if e.bySink {
		_ = l.refuse(e.topic, e.text) // it returns an error like e
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dropEntries(func(queued *entry) bool { return topicOf(queued.Batch.Partition) == e.topic })
	for p := range l.mu.progress {
		if _, loaded := partitions[p]; loaded || topicOf(p) == e.topic {
			l.rewind(p, false, now)
		}
		if topicOf(p) == e.topic {
			l.mu.progress[p].retry.until = now.Add(refusedAgain)
		}
	}
}

// isBlocked reports whether the rows of a topic go into loads of their own, so that they hold up no
// others.
func (l *Lane) isBlocked(t topic) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.mu.refusals[t]
	return r != nil && !r.blocked.IsZero()
}

// caughtUp reports whether no more rows are on their way into the loads. It ignores topics that are blocked or wait
// for a migration, and suspended tables, since these may get no rows for minutes. The mutex is held.
func (l *Lane) caughtUp() bool {
	now := time.Now()
	return len(l.mu.queue)+len(l.mu.reading) == 0 && !slices.ContainsFunc(l.mu.toRead, func(p record.Partition) bool {
		r, g := l.mu.refusals[topicOf(p)], l.mu.progress[p]
		refused := r != nil && !r.blocked.IsZero() && g != nil && !g.retry.over(now)
		return !refused && !l.tableOf(p.Topic).suspended() && !l.opt.Gate.Holds(p.Topic)
	})
}

// isBlockedHere reports whether the topic is blocked. One that is no longer tried has moved to another node.
func (r *refusal) isBlockedHere() bool {
	return r != nil && !r.blocked.IsZero() && time.Since(r.tried) < 5*refusedAgain
}

// fault describes a blocked topic.
func (r *refusal) fault() health { return health{state: blocked, reason: r.text, since: r.blocked} }

// doubtRefusal removes a blocked topic from the status until the sink refuses it again, because a later request
// suggests that the cause has ended. The mutex is held.
func (l *Lane) doubtRefusal(p record.Partition) {
	if r := l.mu.refusals[topicOf(p)]; r != nil {
		r.tried = time.Time{}
	}
}

// blockedTopic returns the topic that has been blocked for the longest time, or nil. The mutex is held.
func (l *Lane) blockedTopic() (first *refusal) {
	for _, r := range l.mu.refusals {
		if r.isBlockedHere() && (first == nil || r.blocked.Before(first.blocked)) {
			first = r
		}
	}
	return first
}

// OfTopic reports whether an error concerns one topic alone, because the sink refuses its records or its table
// is independent of the others.
func OfTopic(err error) bool {
	return errors.As(err, new(*refusedTopic)) || errors.As(err, new(tableError))
}

// refused converts the error of a sink that could not report rejects because of a blocked topic, or
// that has blocked a topic itself.
func refused(err error) error {
	if t, ok := errors.AsType[*sinks.TopicError](err); ok {
		err = &refusedTopic{topicOf(t.Partition), fmt.Sprintf("topic %s: %s; its records are pending, and other topics continue", t.Partition.Topic, t.Err.Reason), true}
	}
	var e *refusedTopic
	if errors.As(err, &e) {
		return &sinks.Error{Kind: sinks.Blocked, Reason: e.text, Err: e}
	}
	return err
}
