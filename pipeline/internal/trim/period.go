package trim

import (
	"context"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// RecordPeriod stores a configured period of row retention that needs no consent: a longer one, or that of a sink
// without rows. A later edit back to a shorter period then needs consent again.
func RecordPeriod(ctx context.Context, changes change.Store, store *raw.Store, k *change.Sink) error {
	if k.Keeps == k.Retain {
		return nil
	}
	if k.ShortensRetention() {
		written, err := mayHaveWritten(ctx, store, k)
		if written || err != nil {
			return err
		}
	}
	return changes.AcceptRetention(ctx, k.Name, k.Keeps)
}

// mayHaveWritten also asks raw, because early releases did not store the settings of a sink.
func mayHaveWritten(ctx context.Context, store *raw.Store, k *change.Sink) (bool, error) {
	if len(k.Written)+len(k.Corrupt) > 0 {
		return true, nil
	}
	partitions, err := store.Chains(ctx)
	for _, p := range partitions {
		if state, err := store.SinkState(ctx, p, k.Name); state != "" || err != nil {
			return true, err
		}
	}
	return false, err
}
