package iceberg

import (
	"context"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

type spans = tablesink.Spans

// load implements sinks.Writer.
type load struct {
	*tablesink.Load
	tables map[*tablesink.Part]*tableLoad
}

func (s *Sink) newLoad() *load {
	return &load{s.shared.Encoder.Begin(func(topic string) tablesink.Table { return s.tableOf(topic) }, s.perTopic()), map[*tablesink.Part]*tableLoad{}}
}

// Commit implements sinks.Writer.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return l.commit(ctx, report, func(ctx context.Context, t *tableLoad) error {
		return t.table.sink.shared.Append(ctx, t.table, t.Part, t)
	})
}

func (l *load) commit(ctx context.Context, report sinks.Report, commit func(context.Context, *tableLoad) error) (sinks.Receipt, error) {
	for _, part := range l.Parts() {
		if l.tables[part] == nil {
			l.tables[part] = &tableLoad{Part: part, table: part.Table.(*table)}
		}
	}
	return l.CommitWith(ctx, report, func(ctx context.Context, part *tablesink.Part) error { return commit(ctx, l.tables[part]) })
}

// Discard implements sinks.Writer.
func (l *load) Discard() {
	ctx, cancel := cleanupContext()
	defer cancel()
	for _, t := range l.tables {
		t.upload.abandon(ctx)
	}
	l.Load.Discard()
	clear(l.tables)
}
