package pipeline

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// checkSnapshots refuses the sinks that would keep the rows of earlier snapshots.
func (s *Config) checkSnapshots(d *config.File, path string) {
	if source, ok := s.Source.Options.(sources.Sharded); ok && source.Unordered() && s.keepsLatest() {
		d.Problem(path+".source."+s.Source.Kind+".shards", config.Problem{Text: "snapshots must stay in order; remove this key"})
	}
	for i, k := range s.Sinks {
		at := fmt.Sprintf("%s.sinks[%d].%s", path, i, k.Kind)
		switch keying, keyed := sinks.KeyingOf(k.Options); {
		case k.Options == nil:
		case !keyed || !sinks.KeepsLatest(k.Options) || !k.Options.Typed():
			d.Problem(at, config.Problem{Text: "the source's snapshot replaces earlier rows, which needs a postgres, iceberg or delta sink with keep: latest and rows: typed"})
		case keying.IgnoreDeletes:
			d.Problem(at+".deletes", config.Problem{Text: "ignore would keep the rows of earlier snapshots; remove this key"})
		}
	}
}
