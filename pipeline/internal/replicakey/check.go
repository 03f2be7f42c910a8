package replicakey

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// Check examines one sink. It is safe for concurrent use.
type Check struct {
	Sink   sinks.Sink
	Key    func(topic string) []string // as configured for its table
	Source sources.TableSource
	Store  sources.Store

	admitted sync.Map // by topic
}

// replicas returns the sink's tables by ability.TableName.
func (c *Check) replicas(ctx context.Context) (map[string]replica, error) {
	tables, err := c.Source.CapturedTables(ctx, c.Store)
	if err != nil {
		return nil, &sinks.Error{Kind: sinks.Retry, Reason: "cannot compare the key with the source's catalog: " + err.Error()}
	}
	out := map[string]replica{}
	for _, t := range tables {
		name := ability.TableName(c.Sink, t.Topic)
		out[name] = replica{c.Key(t.Topic), append(out[name].tables, t)}
	}
	return out, nil
}

// hasWritten reports whether the sink covers anything of a topic.
func (c *Check) hasWritten(ctx context.Context, topic string, stored []record.Partition) (bool, error) {
	for _, p := range stored {
		if p.Topic != topic {
			continue
		}
		if set, err := c.Sink.Coverage(ctx, p); err != nil || set.Len() > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// written returns the tables that a replica has rows of. It does not ask the sink if no refusal depends on that.
func (c *Check) written(ctx context.Context, r replica, stored []record.Partition) (out []sources.Table, _ error) {
	if !slices.ContainsFunc(r.tables, func(t sources.Table) bool { return r.refusal(t, nil) != "" }) {
		return nil, nil
	}
	for _, t := range r.tables {
		if has, err := c.hasWritten(ctx, t.Topic, stored); err != nil {
			return nil, err
		} else if has {
			out = append(out, t)
		}
	}
	return out, nil
}

// Refusals returns the reason for each topic whose rows would replace unrelated ones. stored has the partitions
// that the sink may have written.
func (c *Check) Refusals(ctx context.Context, stored []record.Partition) (map[string]string, error) {
	replicas, err := c.replicas(ctx)
	out := map[string]string{}
	for _, r := range replicas {
		written, err := c.written(ctx, r, stored)
		if err != nil {
			return nil, err
		}
		for _, t := range r.tables {
			if reason := r.refusal(t, written); reason != "" {
				out[t.Topic] = reason
			} else if len(t.Columns) > 0 {
				c.admitted.Store(t.Topic, true)
			}
		}
	}
	return out, err
}

// Admit returns a sinks.TopicError if p's topic is among the Refusals. It needs the source only before the topic's
// first commit. partitions lists those of raw.
func (c *Check) Admit(ctx context.Context, p record.Partition, partitions func(context.Context) ([]record.Partition, error)) error {
	if _, ok := c.admitted.Load(p.Topic); ok {
		return nil
	}
	stored, err := partitions(ctx)
	if err != nil && !slices.Contains(stored, p) { // damage to another partition does not stop this one
		return err
	}
	settled, err := c.settled(ctx, p.Topic, stored)
	var refusals map[string]string
	if err == nil && !settled {
		refusals, err = c.Refusals(ctx, stored)
	}
	if reason := refusals[p.Topic]; reason != "" {
		return &sinks.TopicError{Partition: p, Err: &sinks.Error{Kind: sinks.Blocked, Reason: reason}}
	}
	if err == nil {
		c.admitted.Store(p.Topic, true)
	}
	return err
}

// settled reports whether a topic is admitted whatever the catalog says.
func (c *Check) settled(ctx context.Context, topic string, stored []record.Partition) (bool, error) {
	name := ability.TableName(c.Sink, topic)
	shares := func(p record.Partition) bool { return p.Topic != topic && ability.TableName(c.Sink, p.Topic) == name }
	if len(c.Key(topic)) == 0 && name != "" && !slices.ContainsFunc(stored, shares) {
		return true, nil
	}
	return c.hasWritten(ctx, topic, stored)
}

// Doubts describes the merges that the catalog cannot rule out. The sink need not be open.
func (c *Check) Doubts(ctx context.Context) (out []string, err error) {
	replicas, err := c.replicas(ctx)
	for _, name := range slices.Sorted(maps.Keys(replicas)) {
		out = append(out, replicas[name].doubts()...)
	}
	return out, err
}
