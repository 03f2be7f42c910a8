package postgres

import (
	"context"
	"iter"
	"strconv"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

var (
	_, _ ability.Examiner = (*Sink)(nil), (*topicTables)(nil)
	_, _ ability.Seeker   = (*Sink)(nil), (*topicTables)(nil)
)

// smallTable is the size in bytes up to which any audit may scan a table.
const smallTable = 64 << 20

// lookupSQL selects the size of a table with its partitions, and whether it has an index for a range of offsets.
const lookupSQL = `WITH RECURSIVE tree (oid) AS (SELECT $1::regclass::oid UNION SELECT inhrelid FROM pg_catalog.pg_inherits, tree WHERE inhparent = tree.oid)
SELECT (SELECT coalesce(sum(pg_catalog.pg_relation_size(oid)), 0) FROM tree), EXISTS (
  SELECT FROM pg_catalog.pg_index i WHERE i.indrelid = $1::regclass AND i.indisvalid AND i.indpred IS NULL AND '__kafka_offset' = (
    SELECT a.attname FROM unnest(i.indkey::smallint[]) WITH ORDINALITY k (attnum, n)
      LEFT JOIN pg_catalog.pg_attribute a ON (a.attrelid, a.attnum) = (i.indrelid, k.attnum)
    WHERE coalesce(a.attname, '') NOT IN ('__kafka_topic', '__kafka_partition') ORDER BY k.n LIMIT 1))`

func tableAccess(ctx context.Context, ss *session, t *table) (small, indexed bool, _ error) {
	rows, err := ss.query(ctx, lookupSQL, t.name.sql())
	if err != nil {
		return false, false, err
	}
	size, err := strconv.ParseInt(string(rows[0][0]), 10, 64)
	return size <= smallTable, string(rows[0][1]) == "t", err
}

// Lookup implements ability.Seeker.
func (s *Sink) Lookup(ctx context.Context, _ string) (how ability.Lookup, err error) {
	t := s.table()
	if t == nil {
		return how, s.notOpen()
	}
	err = s.sessionFor(ctx, maintenance, "examine "+t.name.String(), func(ss *session) error {
		small, indexed, err := tableAccess(ctx, ss, t)
		switch {
		case small || indexed:
			how = ability.ByOffset
		case t.keyed && t.latest == nil && !t.metadata.NoID:
			how = ability.ByID
		default:
			how = ability.ByScan
		}
		return err
	})
	return how, err
}

// SeekRows implements ability.Seeker.
func (s *Sink) SeekRows(ctx context.Context, p record.Partition, within record.Span, ids []record.ID) iter.Seq2[sinks.StoredRow, error] {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = id.String()
	}
	return s.readRows(ctx, p, []record.Span{within}, array(texts))
}

// Examine implements ability.Examiner. It counts the rows at offsets that no stream covers, and those whose
// record id is no UUID of version 8.
func (s *Sink) Examine(ctx context.Context, _ []record.Partition, thorough bool) (found ability.Examination, err error) {
	t := s.table()
	if t == nil {
		return found, s.notOpen()
	}
	found.LacksIDs = t.metadata.NoID
	err = s.sessionFor(ctx, maintenance, "examine "+t.name.String(), func(ss *session) error {
		if small, _, err := tableAccess(ctx, ss, t); err != nil || !small && !thorough {
			found.Uncounted = true
			return err
		}
		madeUp := "substr(r._twg_record_id::text, 15, 1) <> '8'"
		if t.metadata.NoID {
			madeUp = "false"
		}
		rows, err := ss.scan(ctx, sql("SELECT count(*) FROM "+t.name.sql()+" r WHERE NOT EXISTS (SELECT FROM "+t.coverage.sql()+
			" c WHERE c.topic = r.__kafka_topic::text AND c.partition = r.__kafka_partition AND r.__kafka_offset::bigint <@ ANY (c.spans)"+
			" AND ("+madeUp+") IS NOT TRUE)"))
		if err == nil {
			found.ForeignRows, err = strconv.ParseInt(string(rows[0][0]), 10, 64)
		}
		return err
	})
	return found, err
}

func (m *topicTables) Lookup(ctx context.Context, topic string) (ability.Lookup, error) {
	s, err := m.existing(ctx, topic)
	if s == nil {
		return ability.ByOffset, err
	}
	return s.Lookup(ctx, topic)
}

// SeekRows follows Lookup, which has opened the table.
func (m *topicTables) SeekRows(ctx context.Context, p record.Partition, within record.Span, ids []record.ID) iter.Seq2[sinks.StoredRow, error] {
	return m.sink(p.Topic).SeekRows(ctx, p, within, ids)
}

// Examine skips a table that does not open. If it has had rows, Coverage reports that.
func (m *topicTables) Examine(ctx context.Context, partitions []record.Partition, thorough bool) (all ability.Examination, _ error) {
	seen := map[string]bool{}
	for _, p := range partitions {
		name := m.TableName(p.Topic)
		if seen[name] {
			continue
		}
		seen[name] = true
		s, err := m.existing(ctx, p.Topic)
		if s == nil {
			all.Uncounted = all.Uncounted || err != nil
			continue
		}
		found, err := s.Examine(ctx, nil, thorough)
		if err != nil {
			return all, err
		}
		all.ForeignRows += found.ForeignRows
		all.Uncounted = all.Uncounted || found.Uncounted
		all.LacksIDs = all.LacksIDs || found.LacksIDs
	}
	return all, nil
}
