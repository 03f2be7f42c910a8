package kafka

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// Prefixes of the sink's notes. docs/internals/formats/kafka-coverage.md describes them.
const (
	periodNote  = "kafka-period-"
	createdNote = "kafka-created-"
)

// loadHistory reads the sink's notes once. It starts a new period if delivery or coverage_topic has changed.
func (s *sink) loadHistory(ctx context.Context) error {
	if s.historyLoaded || s.deps.Notes == nil {
		return nil
	}
	notes, _, err := s.deps.Notes.Load(ctx)
	if err != nil {
		return forward.Failure(sinks.Retry, err, "cannot read the stream's store")
	}
	period, mode := 0, "none"
	for _, note := range notes {
		if topic, ok := strings.CutPrefix(note, createdNote); ok {
			s.warnOfGap(topic)
		} else if strings.HasPrefix(note, periodNote) {
			period++
		}
	}
	if s.config.ExactlyOnce() {
		hash := sha256.Sum256([]byte(s.config.CoverageTopic))
		mode = hex.EncodeToString(hash[:8])
	}
	name := func() string { return fmt.Sprintf("%s%d-%s", periodNote, period, mode) }
	if (period > 0 || s.config.ExactlyOnce()) && !slices.Contains(notes, name()) {
		if period++; !s.deps.ReadOnly {
			if err := s.deps.Notes.Add(ctx, name()); err != nil {
				return forward.Failure(sinks.Retry, err, "cannot write to the stream's store")
			}
		}
	}
	s.period, s.transacted, s.historyLoaded = period, slices.Contains(notes, transactionsNote), true
	return nil
}

// current reports whether a coverage record is from the present period. Nothing has then been delivered without
// one since, so later offsets in the noted coverage are those that the brokers have lost.
func (s *sink) current(at position) bool { return s.period > 0 && at.Period == s.period }

// positionAt returns the coverage record for a source partition whose rows have been routed.
func (s *sink) positionAt(p record.Partition, next int64) position {
	at, name := position{Version: 1, Next: next, Period: s.period}, s.config.TopicFor(p.Topic)
	if t := s.topics[name]; t != nil {
		at.Topic, at.TopicID = name, t.hexID()
	} else if s.config.TopicColumn != "" {
		at.Topic = name
	}
	return at
}

// hexID is empty if the brokers have no topic ids.
func (t *topic) hexID() string {
	if t.id == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(t.id[:])
}

// checkDestination blocks a source partition whose covered records are not in the topic that it is written to now.
func (s *sink) checkDestination(ctx context.Context, p record.Partition, at position) error {
	name := s.config.TopicFor(p.Topic)
	if at.Topic == "" {
		return nil
	}
	if at.Topic != name {
		return forward.Failure(sinks.Blocked, nil, "the sink has written %v to topic %q, so topic %s would lack its earlier records; restore the option topic, or, %s", p, at.Topic, name, forward.SendAgain(s.deps.Name))
	}
	if s.config.TopicColumn != "" { // create notices a deleted topic
		return nil
	}
	t, err := s.existing(ctx, name)
	if err == kerr.UnknownTopicOrPartition || err == nil && at.TopicID != "" && t.hexID() != "" && t.hexID() != at.TopicID {
		return forward.Failure(sinks.Blocked, nil, "topic %s was deleted after the sink wrote %v to it, so those records are gone; %s", name, p, forward.SendAgain(s.deps.Name))
	}
	return s.topicError(name, err)
}

// noteCreation warns, also after a restart, if a topic that the sink has just created lacks delivered records.
func (s *sink) noteCreation(ctx context.Context, name, source string) {
	var written bool
	var err error
	switch p, routed := s.routed[source]; {
	case s.deps.Notes == nil:
	case s.config.TopicColumn != "":
		written = s.computed.Has(name)
	case s.config.fixedTopic():
		_, written, err = s.deps.Notes.Load(ctx)
	case routed && s.deps.Noted != nil:
		var covered record.SpanSet
		covered, err = s.deps.Noted(ctx, p)
		written = covered.Len() > 0
	}
	if written {
		name = name[:min(len(name), 200)] // a note is named like a file
		s.deps.Log.Warn(s.warnOfGap(name))
		err = s.deps.Notes.Add(ctx, createdNote+name)
	}
	if err != nil {
		s.deps.Log.Warn("cannot use the stream's store to track whether the new topic lacks earlier records", "topic", name, "error", err)
	}
}

// warnOfGap adds a warning for a topic, and returns it.
func (s *sink) warnOfGap(topic string) string {
	text := fmt.Sprintf("topic %s was created after the sink had started to deliver, so it lacks any earlier records; %s", topic, forward.SendAgain(s.deps.Name))
	if known := s.gapWarnings(); !slices.Contains(known, text) {
		known = append(known, text)
		s.warnings.Store(&known)
	}
	return text
}

// Warnings implements sinks.Warner.
func (s *sink) Warnings() []string {
	if _, throttled := s.quota.pause(); throttled {
		return append(s.gapWarnings(), s.quotaWarning())
	}
	return s.gapWarnings()
}

func (s *sink) gapWarnings() []string {
	if known := s.warnings.Load(); known != nil {
		return slices.Clone(*known)
	}
	return nil
}
