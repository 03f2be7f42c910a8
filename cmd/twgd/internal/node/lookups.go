package node

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// changedLookups reads the files of lookups, and returns a change for each whose rows differ from those in effect.
// It fails if a file that a table joins is refused, so that the streams continue with the rows that they have.
// A stream that is already refused has no rows to keep, and must not prevent the reload of others.
func changedLookups(from, to *nodeconfig.Config, refused map[string]error) (changes []config.Change, err error) {
	for _, s := range to.Streams {
		var before []tables.LookupConfig
		if i := slices.IndexFunc(from.Streams, func(old pipeline.Config) bool { return old.Name == s.Name }); i >= 0 {
			before = from.Streams[i].Lookups
		}
		for _, l := range s.Lookups {
			digest, err := l.Digest()
			if err != nil && refused[s.Name] == nil && s.Definitions().Joins(l.Name) {
				return nil, fmt.Errorf("stream %s: %w", s.Name, err)
			}
			i := slices.IndexFunc(before, func(old tables.LookupConfig) bool { return old.Name == l.Name && old.File == l.File })
			if i < 0 {
				continue // the configuration has changed too
			}
			if old, _ := before[i].Digest(); old != digest {
				changes = append(changes, config.Change{Path: fmt.Sprintf("streams[%s].lookups[%s].file", s.Name, l.Name), How: "changed"})
			}
		}
	}
	return changes, nil
}
