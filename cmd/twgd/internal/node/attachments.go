package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
)

// changedAttachments returns a change for each schema file or module with new contents, unless known has it already.
// It fails if one of them cannot be used, so that its stream continues with the old contents.
func changedAttachments(from, to *nodeconfig.Config, known []config.Change) (changes []config.Change, err error) {
	for i := range to.Streams {
		s := &to.Streams[i]
		for _, a := range to.Attachments(s.Name) {
			change := config.Change{Path: fmt.Sprintf("streams[%s].%s", s.Name, a.Option), How: "changed"}
			edited := slices.ContainsFunc(from.Attachments(s.Name), func(old nodeconfig.Attachment) bool { return old.Option == a.Option && old.Digest != a.Digest })
			if !edited || slices.Contains(known, change) {
				continue
			}
			if err := checkAttachments(s); err != nil {
				return nil, fmt.Errorf("stream %s: %w", s.Name, err)
			}
			changes = append(changes, change)
		}
	}
	return changes, nil
}

func checkAttachments(s *pipeline.Config) error {
	if _, err := s.Decode.CheckFiles(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), reloadTimeout)
	defer cancel()
	for _, c := range s.CheckTables(ctx, false) {
		if c.Unusable {
			return c.Unchecked
		}
	}
	return nil
}
