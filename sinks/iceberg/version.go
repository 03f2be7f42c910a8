package iceberg

import (
	"context"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// Current implements lakehouse.Table.
func (t *table) Current(ctx context.Context) (lakehouse.Version, error) {
	s, err := t.current(ctx)
	if s == nil || err != nil {
		return nil, err
	}
	return s, nil
}

func (s *scan) Rows() *tablesink.Scan { return s.rows }
func (s *scan) Keyed() upsert.Files   { return s.keyed(s.data) }

// AddDeleted implements lakehouse.Version.
func (s *scan) AddDeleted(ctx context.Context, rows []upsert.Deletion) error {
	return s.addDeletedKeys(ctx, rows)
}

// Renamed pairs the names that a field id has in different versions of the schema.
func (s *scan) Renamed() (pairs [][2]string, _ error) {
	previous := map[int]string{}
	for _, schema := range s.meta.Schemas {
		columns, err := ice.IndexByID(schema)
		if err != nil {
			return nil, err
		}
		for id, c := range columns {
			if name, ok := previous[id]; ok && name != c.Name {
				pairs = append(pairs, [2]string{name, c.Name})
			}
			previous[id] = c.Name
		}
	}
	return pairs, nil
}

// AuditView implements lakehouse.Version.
func (s *scan) AuditView(ctx context.Context) (out upsert.View, _ error) {
	key, err := s.sink.coverageKey(ctx)
	if err != nil {
		return out, err
	}
	have, err := s.coverage(ctx, key, s.sink.config.LostCoverage)
	if err != nil {
		return out, err
	}
	out.Rows, out.Coverage = s.Keyed(), have.Spans
	if out.Key, err = s.key(); err != nil {
		return out, err
	}
	if out.Renamed, err = s.Renamed(); err != nil {
		return out, err
	}
	out.Deleted, err = s.readDeletedKeys(ctx)
	return out, err
}
