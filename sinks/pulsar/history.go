package pulsar

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/forward"
)

// The sink's notes beside raw. docs/internals/formats/pulsar-notes.md describes them.
const (
	topicNote      = "pulsar-topic-"
	resumedNote    = "pulsar-resumed-"
	reassignedNote = "pulsar-offsets-reassigned"
)

// history detects that the sink's coverage, or the broker's sequence ids, describe other deliveries than those
// that the sink is about to continue. It is safe for concurrent use.
type history struct {
	sink     string      // its id
	notes    sinks.Notes // may be nil
	topic    string      // with its namespace, Placeholder and rename_topic
	added    sync.Map    // the notes that are known to exist
	checked  sync.Map    // the routeKeys whose sequence ids are known to be offsets of this raw
	reported sync.Map    // routeKey → int64: the sequence id that Tail has returned, and that twgd has allowed for
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:8])
}

func (h *history) load(ctx context.Context) ([]string, error) {
	if h.notes == nil {
		return nil, nil
	}
	names, _, err := h.notes.Load(ctx)
	if err != nil {
		return nil, forward.Failure(sinks.Retry, err, "cannot read the sink's notes beside raw")
	}
	return names, nil
}

func (h *history) add(ctx context.Context, name string) error {
	if _, exists := h.added.Load(name); exists || h.notes == nil {
		return nil
	}
	if err := h.notes.Add(ctx, name); err != nil {
		return forward.Failure(sinks.Retry, err, "cannot store the sink's note beside raw")
	}
	h.added.Store(name, true)
	return nil
}

// check refuses a sink that cannot continue under its name.
func (h *history) check(ctx context.Context) error {
	names, err := h.load(ctx)
	if slices.Contains(names, reassignedNote) {
		return h.reassigned()
	}
	for _, name := range names {
		if hash, is := strings.CutPrefix(name, topicNote); is && hash != shortHash(h.topic) {
			return forward.Failure(sinks.Blocked, nil, "the sink has written to another topic, so %s would lack the earlier records; "+
				"restore topic, namespace and rename_topic, or, %s", h.topic, forward.SendAgain(h.sink))
		}
	}
	return err
}

// noteTopic must succeed before the sink covers an offset. Until then, the topic may be changed.
func (h *history) noteTopic(ctx context.Context) error {
	return h.add(ctx, topicNote+shortHash(h.topic))
}

func (h *history) reassigned() error {
	return forward.Failure(sinks.Blocked, nil, "the broker would drop new records as duplicates, because it has sequence ids for offsets that raw did not have, "+
		"as after raw is restored from an older copy; %s", forward.SendAgain(h.sink))
}

// assignedFrom returns the first offset of p that this process has assigned. A Kafka source assigns none: its
// offsets name the same records in any copy of raw.
func assignedFrom(ctx context.Context, p record.Partition) (first int64, assigns bool) {
	first, known := sinks.Inherited(ctx, p)
	return first, known && record.SourceKind(p.Cluster) != "kafka"
}

func resumedPrefix(p record.Partition) string {
	return resumedNote + shortHash(fmt.Sprintf("%q %q %x %d %d", p.Cluster, p.Topic, p.TopicID, p.Number, p.Generation)) + "-"
}

// noteResumed must succeed before a record is sent. If a former owner has stored it, that process may still be
// running, and must be able to tell this delivery from one that preceded a restore.
func (h *history) noteResumed(ctx context.Context, p record.Partition, offset int64) error {
	if first, assigns := assignedFrom(ctx, p); assigns && offset < first && !sinks.IsReplay(ctx) {
		return h.add(ctx, resumedPrefix(p)+strconv.FormatInt(first, 10))
	}
	return nil
}

// checkSequence must succeed before a route sends records of p up to an offset. last is the broker's sequence id.
// If that is an offset which this process has assigned, and neither it nor a later owner has sent it, then it was
// the offset of another record.
func (h *history) checkSequence(ctx context.Context, key routeKey, p record.Partition, offset, last int64) error {
	first, assigns := assignedFrom(ctx, p)
	if _, checked := h.checked.Load(key); checked || !assigns || offset < first {
		return nil
	}
	if reported, _ := h.reported.Load(key); last >= first && reported != last {
		names, err := h.load(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(names, func(name string) bool {
			text, is := strings.CutPrefix(name, resumedPrefix(p))
			end, err := strconv.ParseInt(text, 10, 64)
			return is && err == nil && end > first
		}) {
			if err := h.add(ctx, reassignedNote); err != nil { // the next process inherits these offsets, and could not tell
				return err
			}
			return h.reassigned()
		}
	}
	h.checked.Store(key, true)
	return nil
}
