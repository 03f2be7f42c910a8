package iceberg

import (
	"context"
	"errors"
	"strings"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	teardown "github.com/stream-arrow/twgd/internal/removal"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// Removals lists the tables that `twgd remove --tables` deletes.
func (s *Sink) Removals(ctx context.Context, topics []string) (items []teardown.Item, _ error) {
	seen := map[*table]bool{}
	for _, topic := range topics {
		t := s.tableOf(topic)
		if seen[t] {
			continue
		}
		seen[t] = true
		v, err := t.load(ctx)
		if errors.Is(err, catalog.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, lakehouse.Failure(t, "read the coverage of", err)
		}
		var writers []string
		for _, key := range v.writers() {
			stream, _, _ := strings.Cut(strings.TrimPrefix(key, coveragePrefix), ".")
			writers = append(writers, stream)
		}
		items = append(items, teardown.Item{What: "the table " + t.name.String() + ", whose files the catalog is asked to purge",
			Kept: teardown.KeepsTable(s.deps.Stream, s.config.Create, writers), Delete: t.dropTable})
	}
	return items, nil
}

func (t *table) dropTable(ctx context.Context) error {
	if t.deletedKeys != nil {
		if err := t.deletedKeys.dropTable(ctx); err != nil {
			return err
		}
	}
	return t.sink.catalog.Purge(ctx, t.name)
}
