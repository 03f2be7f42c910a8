package postgres

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
)

var _, _ complete.Store = (*Sink)(nil), (*topicTables)(nil)

// completeTable says through what time each table of a schema is complete. A row is written after the coverage that it
// depends on, so a backup or a standby never has it too early. The sink works without this table.
const (
	completeTable   = "_twg_complete"
	completeColumns = "stream text NOT NULL, sink text NOT NULL, table_name text NOT NULL, complete_through timestamptz NOT NULL, PRIMARY KEY (stream, sink, table_name)"
)

// ReadCompleteness returns the coverage of the table with these partitions, and the time through which it is complete.
// twgd calls it for the status and for `twgd wait`.
func (s *Sink) ReadCompleteness(ctx context.Context, partitions []record.Partition) (v complete.Version, _ error) {
	err := s.withTableOf(ctx, "read the coverage of", partitions, func(ss *session, target name) (err error) {
		v, err = s.readVersion(ctx, ss, target, partitions)
		return err
	})
	return v, err
}

// StoreCompleteness stores the time of a cut in the table _twg_complete, if the coverage has reached it.
func (s *Sink) StoreCompleteness(ctx context.Context, cut complete.Cut) error {
	partitions := slices.Collect(cut.Needs.Partitions())
	return s.withTableOf(ctx, "store the complete time of", partitions, func(ss *session, target name) error {
		v, err := s.readVersion(ctx, ss, target, partitions)
		if err != nil || !v.Exists || !cut.ReachedIn(v) {
			return err
		}
		times := name{target.schema, completeTable}
		if err := s.ensureTimes(ctx, ss, times); err != nil {
			return err
		}
		_, err = ss.query(ctx, "INSERT INTO "+times.sql()+" AS t VALUES ($1, $2, $3, $4) ON CONFLICT (stream, sink, table_name)"+
			" DO UPDATE SET complete_through = greatest(t.complete_through, EXCLUDED.complete_through)", s.opts.Stream, s.opts.Sink, target.table, complete.Format(cut.Time))
		return err
	})
}

// WithdrawCompleteness deletes the row of a table in _twg_complete, even if that table was dropped.
func (s *Sink) WithdrawCompleteness(ctx context.Context, _ []record.Partition) error {
	if s.badName != nil { // it has never had a table
		return nil
	}
	return s.session(ctx, "withdraw the complete time of "+s.shownName(), func(ss *session) error {
		target, err := s.locate(ctx, ss)
		if err != nil {
			return err
		}
		return editOptional(ctx, ss, name{target.schema, completeTable}, func(times string) statement {
			return sql("DELETE FROM "+times+" WHERE stream = $1 AND sink = $2 AND table_name = $3", s.opts.Stream, s.opts.Sink, target.table)
		})
	})
}

func (m *topicTables) WithdrawCompleteness(ctx context.Context, partitions []record.Partition) error {
	return m.sink(partitions[0].Topic).WithdrawCompleteness(ctx, partitions)
}

func (m *topicTables) ReadCompleteness(ctx context.Context, partitions []record.Partition) (complete.Version, error) {
	return m.root.ReadCompleteness(ctx, partitions)
}

func (m *topicTables) StoreCompleteness(ctx context.Context, cut complete.Cut) error {
	return m.root.StoreCompleteness(ctx, cut)
}

// withTableOf calls f with a session, and the name of the table that has some partitions.
func (s *Sink) withTableOf(ctx context.Context, doing string, partitions []record.Partition, f func(*session, name) error) error {
	t := s.table()
	if t == nil {
		return s.notOpen()
	}
	target := t.name
	if target.perTopic() {
		var err error
		if target, err = s.opts.nameFor(t.name, partitions[0].Topic); err != nil {
			return s.blocks("%v", err)
		}
	}
	return s.session(ctx, doing+" table "+target.String(), func(ss *session) error { return f(ss, target) })
}

// readVersion returns the zero value if the table was dropped, although its coverage remains until a repair.
func (s *Sink) readVersion(ctx context.Context, ss *session, target name, partitions []record.Partition) (v complete.Version, _ error) {
	id, err := s.streamID(ctx)
	if err != nil {
		return v, err
	}
	found, err := ss.batch(ctx, sql(existsSQL, target.schema, target.table), sql(existsSQL, target.schema, coverageTable), sql(optionalAccessSQL, target.schema, completeTable))
	if err != nil || len(found[0].Rows) == 0 || len(found[1].Rows) == 0 {
		return v, err
	}
	o := s.opts
	queries := []statement{sql("SELECT topic, topic_id, partition, generation, spans FROM "+name{target.schema, coverageTable}.sql()+
		" WHERE stream_id = $1 AND stream = $2 AND sink = $3 AND topic = ANY ($4::text[])", id, o.Stream, o.Sink, array(record.TopicNames(partitions)))}
	if access := found[2].Rows[0]; string(access[0]) == "t" && string(access[1]) == "t" {
		queries = append(queries, sql(`SELECT to_char(complete_through AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') FROM `+name{target.schema, completeTable}.sql()+
			" WHERE stream = $1 AND sink = $2 AND table_name = $3", o.Stream, o.Sink, target.table))
	}
	results, err := ss.batch(ctx, queries...)
	if err != nil {
		return v, err
	}
	covered, err := readCoverage(results[0])
	coverage := complete.Coverage{}
	for _, p := range partitions {
		coverage[p] = covered[keyOf(p)]
	}
	v = complete.Version{Exists: true, Coverage: complete.NewCompact(coverage)}
	if len(results) > 1 && len(results[1].Rows) > 0 {
		v.Stored = complete.Parse(string(results[1].Rows[0][0]))
	}
	return v, err
}

// ensureTimes creates completeTable if it is missing.
func (s *Sink) ensureTimes(ctx context.Context, ss *session, times name) error {
	usable, err := ss.useOptional(ctx, times, completeColumns, false)
	if usable || err != nil {
		return err
	}
	if _, err := s.lockSchema(ctx, ss); err != nil {
		return err
	}
	if usable, err = ss.useOptional(ctx, times, completeColumns, true); err != nil {
		return err
	}
	if err := ss.exec(ctx, "COMMIT"); usable || err != nil {
		return err
	}
	return s.blocks("cannot write the table %s; grant CREATE on its schema, or SELECT, INSERT, UPDATE and DELETE on that table", times)
}

// withdrawTimes deletes the times of a table that may lack rows once the session's transaction is committed.
func (s *session) withdrawTimes(ctx context.Context, target name) error {
	return editOptional(ctx, s, name{target.schema, completeTable}, func(times string) statement {
		return sql("DELETE FROM "+times+" WHERE table_name = $1", target.table)
	})
}
