package pipeline

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
)

// KeepEarlierRows decides whether a sink may add to the rows that it has from earlier raw stores.
func (s *RawReader) KeepEarlierRows(ctx context.Context, sink string, keep bool) error {
	decide := earlier.Withdraw
	if keep {
		decide = earlier.Keep
	}
	if err := decide(ctx, s.Bucket, s.Config.Name, sink); err != nil {
		return fmt.Errorf("storing the decision on the earlier rows of sink %s: %w", sink, err)
	}
	return nil
}
