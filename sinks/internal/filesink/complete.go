package filesink

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
)

// completeName is the object in a topic's folder that says through what time the topic's files are complete. Query
// engines skip names that start with an underscore.
const completeName = "_twg_complete"

// completeKeys returns the objects of the partitions of one topic. A topic that was recreated has several folders.
func (s *Sink) completeKeys(partitions []record.Partition) (keys []string) {
	for _, p := range partitions {
		keys = append(keys, s.TopicFolder(p)+completeName)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// ReadCompleteness implements complete.Store.
func (s *Sink) ReadCompleteness(ctx context.Context, partitions []record.Partition) (complete.Version, error) {
	v := complete.Version{Exists: true}
	for _, key := range s.completeKeys(partitions) {
		const longest = 100
		body, err := s.options.Bucket.ReadRange(ctx, key, 0, longest)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrArchived) {
			return v, Classify("read "+key, err)
		}
		if stored := complete.Parse(strings.TrimSpace(string(body))); stored.After(v.Stored) {
			v.Stored = stored
		}
	}
	return v, nil
}

// StoreCompleteness implements complete.Store. It creates no folder for a topic without records.
func (s *Sink) StoreCompleteness(ctx context.Context, cut complete.Cut) error {
	used := slices.DeleteFunc(slices.Collect(maps.Keys(cut.Needs)), func(p record.Partition) bool { return cut.Needs[p].Empty() })
	for _, key := range s.completeKeys(used) {
		if err := s.options.Bucket.Replace(ctx, key, []byte(complete.Format(cut.Time)+"\n")); err != nil {
			return Classify("write "+key, err)
		}
	}
	return nil
}
