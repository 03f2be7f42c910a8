package kafka

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/client/kafkaconn"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/storedat"
	"github.com/stream-arrow/twgd/sources"
)

// Settings of a topic.
const (
	cleanupPolicy   = "cleanup.policy"
	deleteRetention = "delete.retention.ms"
)

// MayCompact reports whether a topic is compacted, or its cleanup policy cannot be read.
func (c *Config) MayCompact(ctx context.Context, topic string) bool {
	var settings map[string]string
	err := c.withWire(ctx, func(ctx context.Context, w *wire) (err error) {
		settings, err = kafkaconn.TopicSettings(ctx, w.Client, topic, cleanupPolicy)
		return err
	})
	return err != nil || mayCompact(settings)
}

func mayCompact(settings map[string]string) bool {
	value, known := settings[cleanupPolicy]
	return !known || strings.Contains(value, "compact")
}

// tombstoneRetention returns how long a topic keeps its tombstones at least. If the setting is not revealed, it returns
// Kafka's default.
func tombstoneRetention(settings map[string]string) time.Duration {
	const century = 100 * 365 * 24 * time.Hour // the setting can exceed a Duration
	millis, err := strconv.ParseInt(settings[deleteRetention], 10, 64)
	if err != nil {
		return 24 * time.Hour
	}
	return time.Duration(min(millis, century.Milliseconds())) * time.Millisecond
}

// hole is a range of offsets from which compaction has removed records. The zero value stands for none.
type hole struct {
	span record.Span
	// timestamp is that of the batch before the span. At the start of a chunk, it is that of the batch that ends the span.
	timestamp int64
}

// noteHole looks for missing records before and in k, the next batch of c. Transaction markers and aborted records
// are not missing, because the broker returns their batches.
func (c *chunk) noteHole(k *batch) {
	missing := record.Span{From: c.at, To: k.first}
	if k.first >= c.at && !k.control() && int64(k.count) < k.next-k.first {
		missing.To = k.next
	}
	if missing.From < missing.To && c.removed.span.Empty() {
		c.removed = hole{span: missing, timestamp: cmp.Or(c.passed, k.maxTimestamp)}
	}
	c.passed = k.maxTimestamp
}

// A partition may have millions of holes, so the next one is judged only after the topic's retention of tombstones has
// passed again, or within these bounds.
const (
	shortestJudgePause = time.Minute
	longestJudgePause  = time.Hour
)

// seeHole reports the hole in a chunk if it may have included tombstones. It returns after the report is stored, because
// the hole is not met again once raw has the chunk. It fails only if the source is closed.
func (s *Source) seeHole(c *chunk) error {
	p, storedTimes := c.part, storedat.Of(s.guard)
	if c.removed.span.Empty() || storedTimes == nil || time.Now().Before(p.nextJudge) {
		return nil
	}
	s.mu.Lock()
	id, dropped := p.id, c.dropped
	lag := backlog{hole: c.removed, resumed: p.stored}
	s.mu.Unlock()
	if dropped {
		return nil
	}
	retention, missed := s.judgeHole(id, &lag, storedTimes)
	p.nextJudge = time.Now().Add(min(max(retention, shortestJudgePause), longestJudgePause))
	if missed {
		s.reportHole(id, lag.span, retention)
	}
	return s.ctx.Err()
}

// judgeHole returns the topic's retention of tombstones, and whether the stream was behind for longer than that.
func (s *Source) judgeHole(id record.Partition, lag *backlog, storedTimes storedat.Times) (retention time.Duration, missed bool) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	settings, _ := kafkaconn.TopicSettings(ctx, s.wire.Client, id.Topic, cleanupPolicy, deleteRetention) // reading needs no such privilege
	retention = tombstoneRetention(settings)
	if !mayCompact(settings) {
		return retention, false
	}
	lag.oldestStored, lag.previousStored = storedTimes(ctx, id, lag.span.From-1)
	return retention, s.ctx.Err() == nil && lag.beganBefore(time.Now().Add(-retention))
}

// reportHole warns of missed tombstones. It retries until the suspicion is stored, or the source is closed.
func (s *Source) reportHole(id record.Partition, removed record.Span, retention time.Duration) {
	s.mu.Lock()
	s.tell(sources.Notice{Kind: "tombstones_missed", Partition: id, Span: removed, Text: fmt.Sprintf(
		"deletes may have been missed: compaction removed records of %s from offset %d on, while the stream was behind by more than the topic's %s (%v); "+
			"a sink with keep: latest may keep deleted rows, which `twgd audit --end-to-end` names", id, removed.From, deleteRetention, config.Duration(retention))})
	s.mu.Unlock()
	for failures := 1; s.o.MissedDeletes != nil; failures++ {
		err := s.o.MissedDeletes(s.ctx, id, removed)
		if err == nil || s.ctx.Err() != nil {
			return
		}
		if failures == 1 {
			s.o.Log.Error("storing the finding about missed deletes failed; reading waits until a retry succeeds", "partition", id.String(), "error", err)
		}
		if sleep(s.ctx, backoff(failures), nil) != nil {
			return
		}
	}
}

// backlog describes how far the stream was behind when it met a hole. The times are those of storedat.Times.
type backlog struct {
	hole
	resumed        bool // the partition had records in raw when it was assigned
	oldestStored   time.Time
	previousStored time.Time // of the offset before the hole
}

// beganBefore reports whether the stream may have read a key before a cutoff, and has been behind since then. A first
// load that began later cannot have read a key whose tombstone is gone, even if it was interrupted.
func (b *backlog) beganBefore(cutoff time.Time) bool {
	hadRead := b.resumed
	if !b.oldestStored.IsZero() {
		hadRead = b.oldestStored.Before(cutoff)
	}
	oldRecords := b.timestamp > 0 && b.timestamp < cutoff.UnixMilli()
	stopped := !b.previousStored.IsZero() && b.previousStored.Before(cutoff)
	return hadRead && (oldRecords || stopped)
}
