package filesink

import (
	"context"
	"regexp"

	"github.com/stream-arrow/twgd/internal/change/removal"
)

// ownObject matches the markers and the topics' folders in a stream's folder.
var ownObject = regexp.MustCompile(`^(_|[^/]+~[0-9a-f]{8}/)`)

// Removals implements removal.Lister.
func (s *Sink) Removals(ctx context.Context, _ []string) ([]removal.Item, error) {
	root := s.options.Stream + "/"
	if found, err := s.options.Bucket.List(ctx, root, "", 1); err != nil || len(found) == 0 {
		return nil, err
	}
	return []removal.Item{{What: "the files in its folder " + root, Delete: func(ctx context.Context) error {
		return removal.DeleteObjects(ctx, s.options.Bucket, root, ownObject.MatchString)
	}}}, nil
}
