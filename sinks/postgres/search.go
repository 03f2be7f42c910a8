package postgres

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// foundAtOnce bounds the ids that a search holds in memory.
const foundAtOnce = 10 * erasedAtOnce

// searchSQL defines the rows that match or may match. A row is unsure if it has no metadata, or if
// another topic or generation of the same name has written its offset too. Offsets that only such
// a twin has written are left out.
const searchSQL = `WITH keys AS (SELECT unnest($6::bytea[]) AS key),
framed AS (SELECT unnest($10::bytea[]) AS payload),
times AS (SELECT $7::bigint AS first, $8::bigint AS last),
covered AS (SELECT (topic_id, generation) = ($4::uuid, $5::integer) AS own, unnest(spans) AS span
  FROM %[2]s WHERE table_name = $9 AND topic = $1::text AND partition = $2::integer),
candidates AS (SELECT %[6]s AS id, __kafka_offset AS at, %[5]s AS key, %[3]s AS bare,
    __kafka_offset::bigint <@ ANY (ARRAY(SELECT span FROM covered WHERE own)) AS own,
    __kafka_offset::bigint <@ ANY (ARRAY(SELECT span FROM covered WHERE NOT own)) AS twin
  FROM %[1]s r WHERE __kafka_topic = $1::text AND __kafka_partition = $2::integer
    AND __kafka_offset < $3::bigint AND (%[3]s OR %[4]s)),
found AS (SELECT id, at, key, bare OR twin AS unsure FROM candidates WHERE own OR NOT twin) `

const (
	totalSQL = `SELECT concat_ws(' ', count(*) FILTER (WHERE NOT unsure),
  coalesce(min(at) FILTER (WHERE unsure), 0), coalesce(max(at) FILTER (WHERE unsure) + 1, 0))
FROM found`
	foundKeysSQL = "SELECT DISTINCT encode(key, 'hex') FROM found WHERE NOT unsure"
	idsSQL       = "SELECT id, at::bigint FROM found WHERE NOT unsure ORDER BY 2 LIMIT %d"
)

// Search implements sinks.Eraser. Like Count, it reads the whole table unless an operator has
// created an index on partition and offset. Only ctx limits its time.
func (s *Sink) Search(ctx context.Context, p record.Partition, q sinks.Query) (out sinks.EraseResult, err error) {
	rows, err := s.search(ctx, p, q, totalSQL)
	if err != nil {
		return out, err
	}
	var n int64
	if _, err := fmt.Sscan(string(rows[0][0]), &n, &out.Unsearched.From, &out.Unsearched.To); err != nil {
		return out, s.failure("count the rows of "+p.String(), err)
	}
	if s.KeepsLatest() {
		foreign, err := s.hasForeignRows(ctx, s.table())
		if err != nil {
			return out, err
		}
		if foreign {
			out.Unsearched = record.Span{To: q.Below}
		}
	}
	if n > 0 && len(q.Keys) > 0 {
		if out.Keys, err = s.foundKeys(ctx, p, q); err != nil {
			return out, err
		}
	}
	if !q.Erase {
		out.Rows = n
		return out, nil
	}
	for ; n > 0; n -= foundAtOnce {
		if rows, err = s.search(ctx, p, q, fmt.Sprintf(idsSQL, foundAtOnce)); err != nil {
			return out, err
		}
		ids := make([]string, len(rows))
		for i, row := range rows {
			ids[i] = string(row[0])
			at, err := strconv.ParseInt(string(row[1]), 10, 64)
			if err != nil {
				return out, s.failure("read the offsets of "+p.String(), err)
			}
			out.Offsets = record.AppendOffset(out.Offsets, at)
		}
		deleted, err := s.eraseIDs(ctx, p, ids)
		if out.Rows += deleted; err != nil {
			return out, err
		}
	}
	if s.KeepsLatest() && s.opts.ValueAs == Typed {
		err = s.eraseMatching(ctx, s.table(), p, q)
	}
	return out, err
}

// foundKeys returns the distinct keys of the matching rows.
func (s *Sink) foundKeys(ctx context.Context, p record.Partition, q sinks.Query) (map[string]bool, error) {
	rows, err := s.search(ctx, p, q, foundKeysSQL)
	keys := make(map[string]bool, len(rows))
	for _, row := range rows {
		key, err := hex.DecodeString(string(row[0]))
		if err != nil {
			return nil, s.failure("read the keys of "+p.String(), err)
		}
		keys[string(key)] = true
	}
	return keys, err
}

func keyArray(keys map[string]bool) string {
	items := make([]string, 0, len(keys))
	for k := range keys {
		items = append(items, `\x`+hex.EncodeToString([]byte(k)))
	}
	return array(items)
}

// search runs a SELECT on the rows that searchSQL defines.
func (s *Sink) search(ctx context.Context, p record.Partition, q sinks.Query, selectSQL string) (rows [][][]byte, err error) {
	t := s.table()
	if t == nil {
		return nil, s.notOpen()
	}
	key := "__kafka_key"
	if t.layout[colKey] == 0 {
		key = "NULL::bytea"
	}
	bare, matches := filterSQL(t, q.Filter)
	handle, _ := t.handleSQL()
	st := sql(fmt.Sprintf(searchSQL, t.name.sql(), t.coverage.sql(), bare, matches, key, handle)+selectSQL,
		p.Topic, number(p), offset(q.Below), topicID(p), generation(p),
		keyArray(q.Keys), fmt.Sprint(q.First), fmt.Sprint(q.Last), t.name.table, keyArray(q.Framed))
	err = s.sessionFor(ctx, maintenance, "search the rows of "+p.String(), func(ss *session) (err error) {
		// With row_security on, rows that a policy hides would seem to be gone.
		if _, err := ss.batch(ctx, sql("BEGIN READ ONLY"), sql("SET LOCAL statement_timeout = 0"),
			sql("SET LOCAL row_security = off")); err != nil {
			return err
		}
		if rows, err = ss.scan(ctx, st); err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
	return rows, err
}

// filterSQL returns the SQL for rows without metadata, and for rows that match.
func filterSQL(t *table, f sinks.Filter) (bare, matches string) {
	key, timestamp := t.layout[colKey] != 0, t.layout[colTimestamp] != 0
	if len(f.Keys) == 0 && !f.Timed() {
		return "false", "true"
	}
	if !key && len(f.Keys) > 0 || !timestamp && f.Timed() {
		return "true", "false"
	}
	matches = "true"
	if len(f.Keys) > 0 {
		matches = "__kafka_key IN (SELECT key FROM keys)"
	}
	if len(f.Framed) > 0 {
		matches = "(" + matches + " OR substr(__kafka_key, 1, 1) = decode('00', 'hex') AND substr(__kafka_key, 6) IN (SELECT payload FROM framed))"
	}
	if f.Timed() {
		matches += " AND coalesce((extract(epoch FROM __kafka_timestamp) * 1000)::bigint, -1)" +
			" BETWEEN (SELECT first FROM times) AND (SELECT last FROM times)"
	}
	// A row may be older than the columns. Of those that the table has, the first is the least likely to be null otherwise.
	witnesses := []int{colTimestampType, colHeaders, colKey, colTimestamp}
	return names[witnesses[slices.IndexFunc(witnesses, func(c int) bool { return t.layout[c] != 0 })]] + " IS NULL", matches
}
