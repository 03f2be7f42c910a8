package kafka

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// resentSuffix follows a partition's key in the key and the transactional id of its resent rejects.
const resentSuffix = ".resent"

// resender sends rejected records in one transaction with the list of all offsets that were resent. It has a transactional
// id of its own, so it fences other resenders, but not the partition's owner.
type resender struct{ *writer }

// Resend implements ability.Resender.
func (s *sink) Resend() (sinks.Writer, error) {
	w := s.newWriter()
	w.late = true
	if !s.config.ExactlyOnce() {
		return w, nil
	}
	return resender{w}, nil
}

// WatchRejects implements ability.Resender.
func (s *sink) WatchRejects(logged func(context.Context) (map[record.Partition]record.SpanSet, error)) {
	s.loggedRejects = logged
}

// checkUncompacted returns why rejects cannot be sent to a topic after newer records.
func checkUncompacted(topic string, settings map[string]string) error {
	switch policy, known := settings[cleanupPolicy]; {
	case !known:
		return forward.Failure(sinks.Blocked, errors.ErrUnsupported, "cannot read whether topic %s is compacted, in which case a late record could replace a newer value; grant DESCRIBE_CONFIGS on it, and run `twgd apply`", topic)
	case strings.Contains(policy, "compact"):
		return forward.Failure(sinks.Blocked, errors.ErrUnsupported, "topic %s is compacted, so a late record could replace a newer value; produce the current values of those keys at the source", topic)
	}
	return nil
}

// readRejects gives the sessions of some parts the rejects that failed transactions have logged.
func (s *sink) readRejects(ctx context.Context, parts []part) error {
	if s.loggedRejects == nil {
		return nil
	}
	logged, err := s.loggedRejects(ctx)
	if err != nil {
		return forward.Failure(sinks.Retry, err, "cannot read the reject log")
	}
	for _, p := range parts {
		p.logged = logged[p.source].Within(record.Span{From: p.next, To: math.MaxInt64})
	}
	return nil
}

// noteDelivered adds the logged rejects that a part has delivered to its coverage record.
func (w *writer) noteDelivered(p *part) error {
	delivered, err := w.sink.resentIn(p.key, p.last)
	for _, span := range p.logged.Within(record.Span{From: p.next, To: p.end()}).Spans() {
		for _, r := range w.runs {
			if r.source == p.source {
				addDelivered(&delivered, r.between(span.From, span.To))
			}
		}
	}
	p.after.Resent = encodeResent(delivered)
	return err
}

// addDelivered adds the offsets of the rows that are not rejected to a set, and counts their messages.
func addDelivered(to *record.SpanSet, rows []row) (messages int64) {
	for i := range rows {
		if r := &rows[i]; !r.isRejected() {
			to.Add(record.Span{From: r.offset, To: r.offset + 1})
			messages += int64(r.messages())
		}
	}
	return messages
}

func (s *sink) resentIn(key string, at position) (record.SpanSet, error) {
	set, err := decodeResent(at.Resent)
	if err != nil {
		return set, forward.Failure(sinks.Blocked, nil, "cannot read key %s of the coverage topic %s: %v", key, s.config.CoverageTopic, err)
	}
	return set, nil
}

func (w resender) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	receipt := sinks.Receipt{Spans: w.Spans()}
	for source := range w.spans {
		err := w.sink.exclusive(ctx, func() error {
			for {
				rows, err := w.resend(ctx, source)
				if !errors.Is(err, errPartlyRefused) { // after which the next attempt has fewer records
					receipt.Rows += rows
					return err
				}
			}
		})
		if err != nil {
			return sinks.Receipt{}, err
		}
	}
	receipt.Bytes, receipt.Rejected = w.sent, int64(len(w.rejects))
	return receipt, w.report(ctx, report)
}

// resend is one transaction. It returns the number of messages.
func (w resender) resend(ctx context.Context, source record.Partition) (messages int64, err error) {
	p, resent, err := w.sink.takeOverResending(ctx, source)
	if err != nil {
		return 0, err
	}
	defer abort(ctx, []part{p})
	clear(w.queues)
	w.partlyRefused = false
	var due [][]row
	for _, r := range w.runs {
		for _, span := range resent.Missing(record.Span{To: math.MaxInt64}) {
			if rows := r.between(span.From, span.To); r.source == source && len(rows) > 0 {
				due = append(due, rows)
			}
		}
	}
	if len(due) == 0 {
		return 0, nil
	}
	for _, rows := range due {
		if err := w.route(ctx, source, rows, &p.producer); err != nil {
			return 0, err
		}
	}
	p.after = w.sink.positionAt(source, p.end())
	if err := w.writeRows(ctx, []part{p}); err != nil {
		return 0, err
	}
	for _, rows := range due {
		messages += addDelivered(&resent, rows)
	}
	p.after.Resent = encodeResent(resent)
	return messages, w.commitParts(ctx, []part{p})
}

// takeOverResending fences earlier resenders, and then reads what they and the owner have sent.
func (s *sink) takeOverResending(ctx context.Context, source record.Partition) (p part, resent record.SpanSet, err error) {
	owner, err := s.session(ctx, source)
	if err != nil {
		return p, resent, err
	}
	t := &session{key: owner.key + resentSuffix}
	t.transactionalID, t.client = owner.transactionalID+resentSuffix, owner.client
	if err := t.takeEpoch(ctx); err != nil {
		return p, resent, err
	}
	if err := s.awaitDecision(ctx, t.key); err != nil {
		return p, resent, err
	}
	if _, open := s.ledger.undecided(t.key); open {
		return p, resent, forward.Failure(sinks.Retry, nil, "an earlier transaction for %v is still open in topic %s", source, s.config.CoverageTopic)
	}
	for _, key := range []string{t.key, owner.key} {
		set, err := s.resentIn(key, s.ledger.committed[key])
		if err != nil {
			return p, resent, err
		}
		resent.Union(set)
	}
	t.last = s.ledger.committed[owner.key]
	// The part's one offset stands for the transaction, so that it counts as written once that is committed.
	return part{session: t, source: source, spans: sinks.Prefix(1)}, resent, s.checkDestination(ctx, source, t.last)
}

// encodeResent writes each span as its distance from the previous one, and its length.
func encodeResent(set record.SpanSet) string {
	var text []byte
	var end int64
	for _, s := range set.Spans() {
		text, end = fmt.Appendf(text, " %d+%d", s.From-end, s.Len()), s.To
	}
	return strings.TrimSpace(string(text))
}

func decodeResent(text string) (set record.SpanSet, _ error) {
	var end int64
	for field := range strings.FieldsSeq(text) {
		first, second, _ := strings.Cut(field, "+")
		distance, badDistance := strconv.ParseInt(first, 10, 64)
		length, badLength := strconv.ParseInt(second, 10, 64)
		s := record.Span{From: end + distance, To: end + distance + length}
		if badDistance != nil || badLength != nil || s.From < end || s.To <= s.From {
			return record.SpanSet{}, errors.New("its list of offsets is corrupt")
		}
		set.Add(s)
		end = s.To
	}
	return set, nil
}
