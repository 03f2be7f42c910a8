package parquet

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/removal"
	"github.com/stream-arrow/twgd/internal/client/glue"
	"github.com/stream-arrow/twgd/internal/objstore/preflight"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
)

// Preflight implements ability.Preflighter.
func (s *Sink) Preflight(ctx context.Context, rowsFor time.Duration) preflight.Findings {
	f := s.lake.Preflight(ctx, rowsFor)
	if s.catalog != nil {
		f.NotChecked = append(f.NotChecked, "changing Glue's tables and partitions")
	}
	return f
}

// Cataloged implements ability.Cataloger.
func (s *Sink) Cataloged() bool { return s.catalog != nil }

// InspectCatalog implements ability.Cataloger.
func (s *Sink) InspectCatalog(ctx context.Context, topic record.Partition, shape *column.Shape) preflight.Findings {
	var files *layout
	if shape != nil {
		l, err := s.lake.LayoutFor(shape)
		if err != nil {
			return preflight.Findings{Faults: []string{err.Error()}}
		}
		files = l.(*layout)
	}
	table, _ := s.glueTable(topic, files)
	return s.catalog.Inspect(ctx, table)
}

// Scratch implements ability.Rehearsable.
func (c *Config) Scratch(name string) ability.Scratch {
	scratch := filesink.Scratch(c.To, name, "types")
	if c.Glue.Database == "" {
		return scratch
	}
	if !c.Glue.Manage {
		scratch.NotTried = []string{"Glue, because glue.manage is false"}
		return scratch
	}
	table := removal.Item{What: "the Glue table " + c.Glue.Database + "." + name, Delete: func(ctx context.Context) error { return c.dropGlueTable(ctx, name) }}
	files := scratch.Remains
	scratch.Place += " and " + table.What
	scratch.Inherit = append(scratch.Inherit, "glue.database", "glue.catalog_id", "glue.aws")
	scratch.Set = map[string]string{"glue.table": name}
	scratch.Remains = func(ctx context.Context) []removal.Item { return append(files(ctx), table) }
	return scratch
}

func (c *Config) dropGlueTable(ctx context.Context, name string) error {
	to, err := url.Parse(string(c.To))
	if err != nil {
		return err
	}
	options := glue.Config(c.Glue)
	options.AWS.Region = cmp.Or(options.AWS.Region, to.Query().Get("region"))
	return glue.New(options, slog.New(slog.DiscardHandler)).Drop(ctx, name)
}
