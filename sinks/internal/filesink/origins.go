package filesink

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

var _ sinks.Inventory = (*Sink)(nil)

// Origins implements sinks.Inventory. It takes the ids from the names of the folders that have files of the format.
func (s *Sink) Origins(ctx context.Context, _ string) (origins []sinks.Origin, err error) {
	root := s.options.Stream + "/"
	dirs, err := s.options.Bucket.Dirs(ctx, root)
	if err != nil {
		return nil, Classify("list "+root, err)
	}
	for _, dir := range dirs {
		_, id, _, _, err := record.ParsePath(dir + "/0")
		if err != nil { // not a topic's folder
			continue
		}
		listed, err := s.options.Bucket.List(ctx, root+dir+"/", "", SampleSize)
		if err != nil {
			return nil, Classify("list "+root+dir, err)
		}
		if slices.ContainsFunc(listed, func(e objstore.Entry) bool { return strings.HasSuffix(e.Key, s.options.Suffix) }) {
			origins = append(origins, sinks.Origin{TopicID: id, Removal: "delete the folder " + root + dir + "/"})
		}
	}
	return origins, nil
}
