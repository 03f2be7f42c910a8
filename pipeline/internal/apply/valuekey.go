package apply

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// valueKeyOf compares the key of an edited replica with the keys that its rows were written with.
func valueKeyOf(ctx context.Context, options sinks.Config, k *change.Sink, tap *tables.Tap) (key change.ValueKey, _ error) {
	edited := slices.ContainsFunc(k.Written, func(old change.Settings) bool { return !maps.Equal(old, k.Settings) })
	var columns []string // of all keys that come from the value
	for _, keying := range ability.Keyings(options) {
		if keying.FromValue {
			columns = append(columns, keying.Columns...)
		}
	}
	if !edited || len(columns) == 0 || !sinks.KeepsLatest(options) {
		return key, nil
	}
	now, err := tap.Formula(ctx, k.Settings[change.Query], columns)
	if err != nil {
		return key, IgnoreBlocked(err) // the sink reports it
	}
	key = change.ValueKey{Fields: now.Fields, Computed: now.Computed}
	for _, old := range k.Written {
		was, err := tap.Formula(ctx, old[change.Query], columns)
		if IgnoreBlocked(err) != nil {
			return key, err
		}
		if err != nil { // the plan or its lookup is not stored, so assume that only a copied key has stayed
			key.Edited = key.Edited || now.Computed
		} else if was.Text != now.Text {
			key.Edited = true
		}
	}
	return key, nil
}
