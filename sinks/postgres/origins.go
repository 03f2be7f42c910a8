package postgres

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/sinks"
)

var (
	_ sinks.Inventory = (*Sink)(nil)
	_ sinks.Inventory = (*topicTables)(nil)
)

// Origins implements sinks.Inventory.
func (m *topicTables) Origins(ctx context.Context, topic string) ([]sinks.Origin, error) {
	return m.root.Origins(ctx, topic)
}

// Origins implements sinks.Inventory. It takes the ids from the coverage. A table with keep: latest has
// none, because its rows are replaced by key wherever they came from.
//
// Coverage outlives a TRUNCATE or a DROP, so that of another raw store counts only if the table has a row
// at its offsets. Otherwise a sink that may write clears it: once the same offsets are written again, the
// new rows would pass for the old ones.
func (s *Sink) Origins(ctx context.Context, topic string) (origins []sinks.Origin, err error) {
	t := s.table()
	if t == nil {
		return nil, s.notOpen()
	}
	target := t.name
	if target.perTopic() {
		target, err = target.forTopic(s.opts.rename.Apply(topic))
	}
	if err != nil || s.KeepsLatest() { // Commit reports a topic that cannot have a table
		return nil, nil
	}
	id, err := s.streamID(ctx)
	if err != nil {
		return nil, err
	}
	removal := fmt.Sprintf("empty the table %s", target)
	err = s.session(ctx, "list the writers of "+target.String(), func(ss *session) error {
		origins = nil
		rows, err := ss.query(ctx, "SELECT stream_id, sink, topic, topic_id, partition, generation, spans FROM "+t.coverage.sql()+
			" WHERE stream = $1 AND table_name = $2 AND spans <> '{}'", s.opts.Stream, target.table)
		if err != nil {
			return err
		}
		for _, r := range rows {
			c := coverageRow{string(r[0]), string(r[1]), string(r[2]), string(r[3]), string(r[4]), string(r[5]), string(r[6])}
			held := c.streamID == id
			if !held {
				held, err = c.hasRows(ctx, ss, target)
			}
			if held {
				origins = append(origins, sinks.Origin{TopicID: c.topicID[:8], Removal: removal})
			} else if err == nil && !s.opts.ReadOnly {
				err = c.clear(ctx, ss, t.coverage, s.opts.Stream)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return origins, err
}

// coverageRow is a row of the coverage table, as text.
type coverageRow struct{ streamID, sink, topic, topicID, partition, generation, spans string }

// hasRows reports whether a table has a row between the first and the last covered offset.
func (c coverageRow) hasRows(ctx context.Context, ss *session, target name) (bool, error) {
	set, err := parseSpans(c.spans)
	if err != nil {
		return false, err
	}
	rows, err := ss.query(ctx, existsSQL, target.schema, target.table)
	if err != nil || len(rows) == 0 {
		return false, err
	}
	within := bounds(set.Spans())
	rows, err = ss.scan(ctx, sql("SELECT 1 FROM "+target.sql()+" WHERE __kafka_topic = $1 AND __kafka_partition = $2 AND __kafka_offset >= $3 AND __kafka_offset < $4 LIMIT 1",
		c.topic, c.partition, offset(within.From), offset(within.To)))
	return len(rows) > 0, err
}

// clear empties the coverage, unless its writer has added to it since it was read. It needs no DELETE privilege.
func (c coverageRow) clear(ctx context.Context, ss *session, coverage name, stream string) error {
	_, err := ss.query(ctx, "UPDATE "+coverage.sql()+" SET spans = '{}' WHERE stream_id = $1 AND stream = $2 AND sink = $3 AND topic = $4 AND topic_id = $5"+
		" AND partition = $6 AND generation = $7 AND spans = $8", c.streamID, stream, c.sink, c.topic, c.topicID, c.partition, c.generation, c.spans)
	return err
}
