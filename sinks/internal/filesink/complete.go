package filesink

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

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
		stored, err := s.readTime(ctx, key)
		if err != nil {
			return v, err
		}
		if stored.After(v.Stored) {
			v.Stored = stored
		}
	}
	return v, nil
}

// readTime returns the zero time if the object is missing, or has none.
func (s *Sink) readTime(ctx context.Context, key string) (time.Time, error) {
	const longest = 100
	body, err := s.options.Bucket.ReadRange(ctx, key, 0, longest)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrArchived) {
		return time.Time{}, Classify("read "+key, err)
	}
	return complete.Parse(strings.TrimSpace(string(body))), nil
}

// WithdrawCompleteness implements complete.Store.
func (s *Sink) WithdrawCompleteness(ctx context.Context, partitions []record.Partition) error {
	for _, key := range s.completeKeys(partitions) {
		stored, err := s.readTime(ctx, key)
		if err == nil && !stored.IsZero() {
			err = s.writeTime(ctx, key, complete.Unknown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Sink) writeTime(ctx context.Context, key, text string) error {
	if err := s.options.Bucket.Replace(ctx, key, []byte(text+"\n")); err != nil {
		return Classify("write "+key, err)
	}
	return nil
}

// StoreCompleteness implements complete.Store. It creates no folder for a topic without records.
func (s *Sink) StoreCompleteness(ctx context.Context, cut complete.Cut) error {
	used := slices.DeleteFunc(slices.Collect(cut.Needs.Partitions()), func(p record.Partition) bool { return cut.Needs.Of(p).Empty() })
	for _, key := range s.completeKeys(used) {
		if err := s.writeTime(ctx, key, complete.Format(cut.Time)); err != nil {
			return err
		}
	}
	return nil
}
