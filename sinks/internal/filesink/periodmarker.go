package filesink

import (
	"context"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// partitionMarker, followed by day or hour, is an empty object in the stream's folder.
const partitionMarker = "_partition_by."

// checkPartitioning refuses a destination that is partitioned differently, and reports whether it has
// the sink's marker.
func (s *Sink) checkPartitioning(ctx context.Context) (marked bool, err error) {
	prefix := s.options.Stream + "/" + partitionMarker
	listed, err := s.Markers(ctx, prefix)
	if err != nil {
		return false, err
	}
	if len(listed) > 1 {
		return false, Blocked(fmt.Sprintf("both %s and %s exist: configure the same partition_by on all nodes, then delete the other object", listed[0].Key, listed[1].Key))
	}
	if len(listed) == 1 {
		if by := Partitionings[strings.TrimPrefix(listed[0].Key, prefix)]; by != s.by {
			return false, s.otherPartitioning(by)
		}
		return true, nil
	}
	if s.by == 0 {
		return false, nil
	}
	return false, s.sampleTopics(ctx, func(e objstore.Entry) (bool, error) { return true, s.checkKey(e.Key) })
}

// checkKey refuses a file that the sink would have written with another partitioning.
func (s *Sink) checkKey(key string) error {
	for _, by := range []Partitioning{0, byDay, byHour} {
		if _, _, ok := s.parseKey(by, key); ok && by != s.by {
			return s.otherPartitioning(by)
		}
	}
	return nil
}

func (s *Sink) otherPartitioning(existing Partitioning) error {
	return Differs("the folder %s/ uses partition_by: %s, not %s", s.options.Stream, existing, s.by)
}

// sampleTopics calls f with the first objects in the folder of each topic, until it returns false.
func (s *Sink) sampleTopics(ctx context.Context, f func(objstore.Entry) (bool, error)) error {
	if s.Converting() { // the files say nothing about those to come
		return nil
	}
	root := s.options.Stream + "/"
	dirs, err := s.options.Bucket.Dirs(ctx, root)
	if err != nil {
		return Classify("list "+root, err)
	}
	for _, dir := range dirs {
		if !strings.Contains(dir, "~") {
			continue
		}
		listed, err := s.options.Bucket.List(ctx, root+dir+"/", "", SampleSize)
		if err != nil {
			return Classify("list "+root+dir, err)
		}
		for _, e := range listed {
			if more, err := f(e); !more || err != nil {
				return err
			}
		}
	}
	return nil
}
