package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// uncommitted explains for which topics the group has no offsets although start is committed, which
// usually means a misspelled group. It returns "" if there are none. Empty topics do not count,
// because none of their records could be read twice.
func (w *wire) uncommitted(ctx context.Context, o *Options, topics map[string]topic) (string, error) {
	topics, wanted := maps.Clone(topics), o.wanted()
	maps.DeleteFunc(topics, func(name string, t topic) bool { return t.err != nil || !wanted(name) })
	if o.Start != StartCommitted || len(topics) == 0 {
		return "", nil
	}
	known, err := w.committed(ctx, o.Group, topics)
	if err != nil {
		return "", fmt.Errorf("fetching the offsets of group %s: %w", o.Group, err)
	}
	for k := range known {
		delete(topics, k.topic)
	}
	names := w.withRecords(ctx, topics)
	if len(names) == 0 {
		return "", nil
	}
	return fmt.Sprintf("group %s has no committed offsets for %s, so `start: committed` reads from the earliest offset; "+
		"check the group name, or set `start: earliest`", o.Group, strings.Join(names, ", ")), nil
}

// withRecords returns the sorted names of the topics that are not known to be empty.
func (w *wire) withRecords(ctx context.Context, topics map[string]topic) (names []string) {
	var spots []spot
	for name, t := range topics {
		for n, l := range t.partitions {
			spots = append(spots, spot{name, n, l})
		}
	}
	starts := w.offsets(ctx, spots, askEarliest, 0)
	for k, end := range w.offsets(ctx, spots, askLatest, 0) {
		if start := starts[k]; start.err != nil || end.err != nil || end.offset > start.offset {
			names = append(names, k.topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkCommitted fails if start is committed and the group has no offsets to start from.
func checkCommitted(ctx context.Context, w *wire, o *Options) error {
	if o.Start != StartCommitted {
		return nil
	}
	seen, err := w.topology(ctx, o.names())
	if err != nil {
		return fmt.Errorf("fetching topic metadata: %w", err)
	}
	problem, err := w.uncommitted(ctx, o, seen.topics)
	if problem != "" {
		return errors.New(problem)
	}
	return err
}
