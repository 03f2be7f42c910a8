package postgres

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/removal"
)

// Removals implements removal.Lister.
func (m *topicTables) Removals(ctx context.Context, topics []string) ([]removal.Item, error) {
	return m.root.Removals(ctx, topics)
}

// Removals lists the tables that `twgd remove --tables` deletes: those that the sink's coverage names.
func (s *Sink) Removals(ctx context.Context, _ []string) (items []removal.Item, _ error) {
	id, err := s.streamID(ctx)
	if err != nil {
		return nil, err
	}
	err = s.session(ctx, "list the tables of sink "+s.opts.Sink, func(ss *session) error {
		items = nil
		n, err := s.locate(ctx, ss)
		if err != nil {
			return err
		}
		coverage := name{n.schema, coverageTable}
		if exists, err := isTable(ctx, ss, coverage); !exists {
			return err
		}
		rows, err := ss.query(ctx, "SELECT DISTINCT table_name, CASE WHEN stream = $1 AND stream_id <> $3 THEN stream || ' of another raw store' ELSE stream END FROM "+coverage.sql()+
			" WHERE (spans <> '{}' OR stream_id = $3) AND table_name IN (SELECT table_name FROM "+coverage.sql()+" WHERE stream = $1 AND split_part(sink, '/', 1) = $2 AND stream_id = $3) ORDER BY 1, 2",
			s.opts.Stream, s.opts.Sink, id)
		var tables []string
		writers := map[string][]string{}
		for _, r := range rows {
			table := string(r[0])
			tables, writers[table] = append(tables, table), append(writers[table], string(r[1]))
		}
		for _, table := range slices.Compact(tables) {
			target := name{n.schema, table}
			items = append(items, removal.Item{What: "the table " + target.String(), Kept: removal.KeepsTable(s.opts.Stream, s.opts.Create, writers[table]),
				Delete: func(ctx context.Context) error { return s.dropTable(ctx, target) }})
		}
		return err
	})
	return items, err
}

// dropTable drops a table together with its state. It fails if a view depends on the table.
func (s *Sink) dropTable(ctx context.Context, target name) error {
	return s.openSession(ctx, func(ss *session) error {
		if _, err := s.lockSchema(ctx, ss); err != nil {
			return err
		}
		if err := ss.exec(ctx, "DROP TABLE IF EXISTS "+target.sql()); err != nil {
			return err
		}
		err := editState(ctx, ss, target.schema, func(state string) statement { return sql("DELETE FROM "+state+" WHERE table_name = $1", target.table) })
		if err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
}
