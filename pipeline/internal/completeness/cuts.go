package completeness

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/pipeline/internal/split"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// cutter turns the positions of a source into the offsets of raw's chains. One goroutine uses it.
type cutter struct {
	source complete.Positions // nil if senders are acknowledged only after raw has their records
	raw    *raw.Store

	renamed map[record.Partition]record.Partition // the chains that have another name than their partitions
	heads   map[record.Partition]head
	begun   map[string]time.Time // by topic: a time at which raw had a record of it

	split   *split.Rule             // may be nil
	parents map[string]*parentTopic // by the name of a split topic
}

// head is the last reading of a chain.
type head struct {
	span   record.Span
	readAt time.Time
}

// reading is the state of the whole stream at a time.
type reading struct {
	time time.Time // zero if only the partitions are known
	// listed means that ends has all topics of the source. Otherwise it may have only those of raw.
	listed bool
	// ends has all partitions, with the end in the source or else endOfRaw.
	ends map[record.Partition]int64
	held map[string]string // see complete.Position.Held
	// rawSince is the time after which raw's ends must have been read.
	rawSince time.Time
	// needs has the last result of cutter.needs for the first partition of each table, which the tables of other sinks share.
	needs map[record.Partition]complete.Needs
}

// endOfRaw stands for the end of a chain for which the source has none.
const endOfRaw = -1

// formerChainAge is how long the end of a chain is trusted whose partition has left the source.
const formerChainAge = 10 * time.Minute

// read returns the source's latest position. If that is unavailable, it returns raw's partitions and an error.
func (c *cutter) read(ctx context.Context) (reading, error) {
	position := complete.Position{Time: time.Now()}
	var fault error
	if c.source != nil {
		position, fault = c.source.Next(ctx)
	}
	if fault != nil {
		position, fault = complete.Position{}, fmt.Errorf("the position of the source cannot be read: %w", fault)
	}
	r := reading{ends: map[record.Partition]int64{}, held: position.Held, rawSince: time.Now(),
		needs: map[record.Partition]complete.Needs{}}
	listed := position.Listed || !position.Time.IsZero()
	listing := ctx
	if position.Ends != nil || !listed { // the listing only adds the chains of deleted topics
		listing = raw.Polling(ctx)
		r.rawSince = r.rawSince.Add(-formerChainAge)
	}
	advanced, err := c.advanceParents(ctx, position)
	if err != nil {
		return r, err
	}
	if advanced { // a route may be new
		listing = ctx
	}
	chains, err := c.raw.Chains(listing)
	if err != nil {
		return r, errors.New("raw cannot be read: " + objstore.Describe(err))
	}
	for _, p := range chains {
		r.ends[p] = endOfRaw
	}
	for p, end := range position.Ends {
		if _, inRaw := r.ends[p]; !inRaw {
			if p, err = c.chainOf(ctx, p); err != nil {
				return r, errors.New("raw cannot be read: " + objstore.Describe(err))
			}
		}
		r.ends[p] = max(end, 0)
	}
	c.noteRoutesListed()
	r.addHeldTopics()
	r.time, r.listed = position.Time, listed
	return r, fault
}

// addHeldTopics adds a partition for each held topic that has none, so that its table is listed.
func (r *reading) addHeldTopics() {
	unlisted := maps.Clone(r.held)
	for p := range r.ends {
		delete(unlisted, p.Topic)
	}
	for topic := range unlisted {
		r.ends[record.Partition{Topic: topic}] = 0
	}
}

// chainOf returns the name that raw has for a partition, or the partition itself if raw has not begun it.
func (c *cutter) chainOf(ctx context.Context, p record.Partition) (record.Partition, error) {
	if chain, known := c.renamed[p]; known {
		return chain, nil
	}
	chain, found, err := c.raw.Earlier(ctx, p)
	if !found || err != nil {
		return p, err
	}
	c.renamed[p] = chain
	return chain, nil
}

// head returns the offsets that a chain had at some time after since. They are empty if raw has not begun it.
func (c *cutter) head(ctx context.Context, p record.Partition, since time.Time) (record.Span, error) {
	if h, known := c.heads[p]; known && !h.readAt.Before(since) {
		return h.span, nil
	}
	began := time.Now()
	h, err := c.raw.Head(ctx, p)
	if errors.Is(err, sinks.ErrNoChain) {
		return record.Span{}, nil
	}
	if err != nil {
		return record.Span{}, errors.New("raw cannot be read: " + objstore.Describe(err))
	}
	c.heads[p] = head{record.Span{From: h.Genesis, To: h.Next}, began}
	return c.heads[p].span, nil
}

// readSince returns a time from which the stream is known to have read the topics of some partitions. A topic without
// records does not count. It returns false if raw has no record of one that has some.
func (c *cutter) readSince(ctx context.Context, r *reading, partitions []record.Partition) (since time.Time, known bool) {
	unread := map[string]bool{}
	for _, p := range partitions {
		if !c.begun[p.Topic].IsZero() {
			continue
		}
		span, err := c.head(ctx, p, time.Time{})
		if err == nil && max(r.ends[p], span.To) <= span.From && r.held[p.Topic] == "" {
			continue
		}
		unread[p.Topic] = true
		span, err = c.head(ctx, p, time.Now())
		if err != nil || span.Empty() {
			continue
		}
		if written, stored, err := c.raw.Written(ctx, p, span.From); stored && err == nil {
			c.begun[p.Topic] = written
		}
	}
	for _, p := range partitions {
		begun := c.begun[p.Topic]
		if begun.IsZero() && unread[p.Topic] {
			return time.Time{}, false
		}
		if begun.After(since) {
			since = begun
		}
	}
	return since, true
}

// needs returns the complete.Cut.Needs of some partitions. Raw's first offset may be outdated, which only asks for more.
func (c *cutter) needs(ctx context.Context, r *reading, partitions []record.Partition) (complete.Needs, error) {
	spans := make(map[record.Partition]record.Span, len(partitions))
	for _, p := range partitions {
		end := r.ends[p]
		var since time.Time
		if end == endOfRaw {
			since = r.rawSince
		}
		if parent := c.parentOf(p); parent != nil && end == endOfRaw && parent.reachedAt.After(since) {
			since = parent.reachedAt
		}
		span, err := c.head(ctx, p, since)
		if err != nil {
			return complete.Needs{}, err
		}
		if end != endOfRaw {
			span = record.Span{From: min(span.From, end), To: end}
		}
		spans[p] = span
	}
	needs := complete.NewCompact(spans)
	if len(partitions) == 0 {
		return needs, nil
	}
	if same := r.needs[partitions[0]]; complete.Equal(same, needs) {
		return same, nil
	}
	r.needs[partitions[0]] = needs
	return needs, nil
}
