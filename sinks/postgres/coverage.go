package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Coverage implements sinks.Sink.
func (s *Sink) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	return s.spansOf(ctx, s.opts.Sink, p)
}

// spansOf reads a row of the coverage table.
func (s *Sink) spansOf(ctx context.Context, sink string, p record.Partition) (set record.SpanSet, err error) {
	t := s.table()
	if t == nil {
		return set, s.notOpen()
	}
	id, err := s.streamID(ctx)
	if err != nil {
		return set, err
	}
	err = s.session(ctx, "read the coverage of "+p.String(), func(ss *session) (err error) {
		in := t
		if target, _ := s.opts.nameFor(t.name, p.Topic); target.schema != t.name.schema {
			in = &table{coverage: name{target.schema, coverageTable}}
			if exists, err := isTable(ctx, ss, in.coverage); !exists {
				return err
			}
		}
		set, err = s.readSpans(ctx, ss, in, id, sink, p)
		return err
	})
	return set, err
}

func (s *Sink) readSpans(ctx context.Context, ss *session, t *table, streamID, sink string, p record.Partition) (record.SpanSet, error) {
	rows, err := ss.query(ctx, "SELECT spans FROM "+t.coverage.sql()+
		" WHERE stream = $1 AND sink = $2 AND topic = $3 AND topic_id = $4 AND partition = $5 AND generation = $6 AND stream_id = $7",
		s.opts.Stream, sink, p.Topic, topicID(p), number(p), generation(p), streamID)
	if err != nil || len(rows) == 0 {
		return record.SpanSet{}, err
	}
	return parseSpans(string(rows[0][0]))
}

// streamID returns the id under which the stream's coverage is kept. It is asked for until there is one.
func (s *Sink) streamID(ctx context.Context) (string, error) {
	s.mu.Lock()
	id := s.mu.id
	s.mu.Unlock()
	if id != (record.ID{}) || s.opts.StreamID == nil {
		return id.String(), nil
	}
	id, err := s.opts.StreamID(ctx)
	if err != nil {
		return "", &sinks.Error{Kind: sinks.Retry, Reason: "postgres: look up stream ID: " + err.Error(), Err: err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.id = id
	return id.String(), nil
}

// lockCoverage begins the transaction and locks the coverage of the load's partitions, in one round
// trip. It returns a function for the statements that write the new coverage, and whether part of the
// load is covered already.
//
// Missing rows are inserted first, then all rows are locked, both in the order of the key. A writer
// that waits for an insert holds only rows that it inserted earlier in that order, and no locks. A
// writer that waits for a lock holds only earlier locks. So two writers cannot deadlock.
func (w *writer) lockCoverage(ctx context.Context) (cover func() ([]statement, error), overlaps bool, err error) {
	id, err := w.load.sink.streamID(ctx)
	if err != nil {
		return nil, false, err
	}
	keys := w.load.coverageKeys()
	o := w.load.sink.opts
	table := w.table.coverage.sql()
	params := []string{o.Stream, o.Sink, keys.topics(), keys.ids(), keys.numbers(), keys.generations(), id}
	const wanted = "unnest($3::text[], $4::uuid[], $5::integer[], $6::integer[])"
	batch := w.limitLockWaits(begin(w.copyTimeout(w.load.sent)))
	if o.Client != "" {
		batch = append(batch, w.load.sink.mark())
	}
	if o.NotDurable && w.load.rewrite == nil { // coverage would not reveal a lost rewrite
		batch = append(batch, sql("SET LOCAL synchronous_commit = off"))
	}
	batch = append(batch,
		sql("INSERT INTO "+table+" AS c (stream_id, stream, sink, topic, topic_id, partition, generation, table_name, spans) SELECT $7, $1, $2, t, i, p, g, $8, '{}'::int8range[] FROM "+
			wanted+" AS u (t, i, p, g) ORDER BY t, i, p, g ON CONFLICT DO NOTHING", append(params, w.table.name.table)...),
		sql("SELECT topic, topic_id, partition, generation, spans FROM "+table+" WHERE stream_id = $7 AND stream = $1 AND sink = $2 AND (topic, topic_id, partition, generation) IN (SELECT * FROM "+
			wanted+") ORDER BY topic, topic_id, partition, generation FOR UPDATE", params...))
	results, err := w.batch(ctx, batch...)
	if err != nil {
		return nil, false, err
	}
	covered, err := readCoverage(results[len(results)-1])
	if err != nil {
		return nil, false, err
	}
	return func() ([]statement, error) {
		w.waits, w.written, w.holds = w.waiting(), w.load.Spans(), map[record.Partition]record.SpanSet{}
		var spans []string
		for _, p := range keys.partitions {
			if wait, ok := w.waits[p]; ok {
				w.written[p] = w.written[p].Difference(wait.Offsets)
			}
			set := covered[keyOf(p)]
			set.Union(w.written[p])
			w.holds[p], spans = set, append(spans, formatSpans(set))
		}
		steps, err := w.noteWaits(ctx, id)
		return append(steps, sql("UPDATE "+table+" c SET spans = u.s::int8range[] FROM unnest($3::text[], $4::uuid[], $5::integer[], $6::integer[], $8::text[]) AS u (t, i, p, g, s)"+
			" WHERE c.stream_id = $7 AND c.stream = $1 AND c.sink = $2 AND c.topic = u.t AND c.topic_id = u.i AND c.partition = u.p AND c.generation = u.g",
			append(params, array(spans))...)), err
	}, w.load.overlaps(covered), nil
}

// coverageKey identifies a partition in the coverage table.
type coverageKey struct{ topic, id, number, generation string }

func keyOf(p record.Partition) coverageKey {
	return coverageKey{p.Topic, topicID(p), number(p), generation(p)}
}

func number(p record.Partition) string     { return strconv.Itoa(int(p.Number)) }
func generation(p record.Partition) string { return strconv.Itoa(int(p.Generation)) }

// topicID returns the topic id in PostgreSQL's text form of a UUID.
func topicID(p record.Partition) string { return record.ID(p.TopicID).String() }

// coverageKeys holds the partitions of a load and their keys.
type coverageKeys struct {
	partitions []record.Partition
	keys       []coverageKey
}

func (l *load) coverageKeys() (c coverageKeys) {
	for p := range l.spans {
		c.partitions = append(c.partitions, p)
		c.keys = append(c.keys, keyOf(p))
	}
	return c
}

func (c coverageKeys) column(f func(coverageKey) string) string {
	items := make([]string, len(c.keys))
	for i, k := range c.keys {
		items[i] = f(k)
	}
	return array(items)
}

func (c coverageKeys) topics() string { return c.column(func(k coverageKey) string { return k.topic }) }
func (c coverageKeys) ids() string    { return c.column(func(k coverageKey) string { return k.id }) }
func (c coverageKeys) numbers() string {
	return c.column(func(k coverageKey) string { return k.number })
}
func (c coverageKeys) generations() string {
	return c.column(func(k coverageKey) string { return k.generation })
}

func readCoverage(r *pgconn.Result) (map[coverageKey]record.SpanSet, error) {
	covered := map[coverageKey]record.SpanSet{}
	for _, row := range r.Rows {
		set, err := parseSpans(string(row[4]))
		if err != nil {
			return nil, err
		}
		covered[coverageKey{string(row[0]), string(row[1]), string(row[2]), string(row[3])}] = set
	}
	return covered, nil
}

// overlaps reports whether part of the load is covered.
func (l *load) overlaps(covered map[coverageKey]record.SpanSet) bool {
	for p, spans := range l.spans {
		if set := covered[keyOf(p)]; slices.ContainsFunc(spans.Spans(), set.Overlaps) {
			return true
		}
	}
	return false
}

// formatSpans formats a set as int8range[].
func formatSpans(set record.SpanSet) string {
	var items []string
	for _, s := range set.Spans() {
		items = append(items, fmt.Sprintf("[%d,%d)", s.From, s.To))
	}
	return array(items)
}

// parseSpans reads int8range[] as PostgreSQL prints it: {"[0,100)","[200,300)"}.
func parseSpans(text string) (set record.SpanSet, err error) {
	inner := strings.TrimSuffix(strings.TrimPrefix(text, "{"), "}")
	for len(inner) > 0 {
		var item string
		item, inner, _ = strings.Cut(strings.TrimPrefix(inner, `"`), `"`)
		inner = strings.TrimPrefix(inner, ",")
		var s record.Span
		if n, err := fmt.Sscanf(item, "[%d,%d)", &s.From, &s.To); n != 2 || err != nil {
			return set, fmt.Errorf("the coverage %q is not of the form {\"[from,to)\",…}", text)
		}
		set.Add(s)
	}
	return set, nil
}

// Count implements sinks.Sink. It reads the whole table once, for any number of spans, unless an
// operator has created an index on partition and offset. twgd creates none, because counts are rare
// and an index slows down every write. Only ctx limits its time.
//
// The table identifies topics by name. If the coverage says that another topic of the same name, or
// another generation, has offsets in these spans too, Count computes the id of each row to tell
// them apart. That costs one SHA-256 per row. It is impossible with jsonb, which does not keep the
// original bytes of a value; Count then returns an error.
func (s *Sink) Count(ctx context.Context, p record.Partition, spans []record.Span) (counts []int64, err error) {
	if s.KeepsLatest() {
		return nil, errNoCount
	}
	t := s.table()
	if t == nil {
		return nil, s.notOpen()
	}
	within := bounds(spans)
	if within.Empty() {
		return make([]int64, len(spans)), nil
	}
	err = s.sessionFor(ctx, maintenance, "count the rows of "+p.String(), func(ss *session) error {
		twin, err := s.hasTwin(ctx, ss, t, p, within)
		if err != nil {
			return err
		}
		st, cuts, err := countStatement(t, p, spans, twin)
		if err != nil {
			return err
		}
		rows, err := ss.scan(ctx, st)
		if err != nil {
			return err
		}
		counts, err = sumCells(spans, cuts, rows)
		return err
	})
	return counts, err
}

var errNoCount = fmt.Errorf("keep: latest has one row per key, so rows cannot be counted by offset: %w", errors.ErrUnsupported)

func (s *Sink) notOpen() error {
	return &sinks.Error{Kind: sinks.Retry, Reason: "postgres: the table has not been opened yet"}
}

// bounds returns the smallest span that contains all spans.
func bounds(spans []record.Span) (b record.Span) {
	for _, sp := range spans {
		b = b.Hull(sp)
	}
	return b
}

// hasTwin reports whether another partition with the same topic name and number has rows in the
// span, written by any stream.
func (s *Sink) hasTwin(ctx context.Context, ss *session, t *table, p record.Partition, within record.Span) (bool, error) {
	rows, err := ss.query(ctx, "SELECT 1 FROM "+t.coverage.sql()+" WHERE table_name = $1 AND topic = $2 AND partition = $3 AND (topic_id, generation) <> ($4::uuid, $5::integer)"+
		" AND EXISTS (SELECT FROM unnest(spans) r WHERE r && int8range($6, $7)) LIMIT 1",
		t.name.table, p.Topic, number(p), topicID(p), generation(p), offset(within.From), offset(within.To))
	return len(rows) > 0, err
}

func offset(o int64) string { return strconv.FormatInt(o, 10) }

// countStatement returns a statement that counts rows per cell, and the cuts between the cells: the
// sorted ends of all spans. Cell i lies between cuts[i-1] and cuts[i].
func countStatement(t *table, p record.Partition, spans []record.Span, twin bool) (statement, []int64, error) {
	var cuts []int64
	for _, sp := range spans {
		cuts = append(cuts, sp.From, max(sp.From, sp.To))
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	items := make([]string, len(cuts))
	for i, c := range cuts {
		items[i] = offset(c)
	}
	st := sql("SELECT width_bucket(__kafka_offset, $1::bigint[]), count(*) FROM "+t.name.sql()+
		" WHERE __kafka_topic = $2 AND __kafka_partition = $3 AND __kafka_offset >= $4 AND __kafka_offset < $5",
		array(items), p.Topic, number(p), items[0], items[len(items)-1])
	if twin {
		id, ok := idSQL(t.layout[colValue])
		if !ok {
			return st, nil, &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("postgres: the rows of %v cannot be counted: another topic or generation "+
				"with this name has the same offsets, and the table does not keep the bytes needed to distinguish them", p)}
		}
		st.sql += " AND _twg_record_id = " + id
		for _, v := range []string{p.Cluster, topicID(p), generation(p)} {
			st.params = append(st.params, []byte(v))
		}
	}
	st.sql += " GROUP BY 1"
	return st, cuts, nil
}

// sumCells returns the sum of the cells in each span.
func sumCells(spans []record.Span, cuts []int64, rows [][][]byte) ([]int64, error) {
	cells := make([]int64, len(cuts)+1)
	for _, r := range rows {
		i, err := strconv.Atoi(string(r[0]))
		if err != nil || i >= len(cells) {
			return nil, fmt.Errorf("unexpected bucket %q in row count", r[0])
		}
		if cells[i], err = strconv.ParseInt(string(r[1]), 10, 64); err != nil {
			return nil, fmt.Errorf("invalid row count %q", r[1])
		}
	}
	counts := make([]int64, len(spans))
	for i, sp := range spans {
		for c := 1; c < len(cuts); c++ {
			if cuts[c-1] >= sp.From && cuts[c] <= sp.To {
				counts[i] += cells[c]
			}
		}
	}
	return counts, nil
}

// idSQL returns an SQL expression for the id of a row, equal to record.Hasher. $2 is the topic, $6
// the cluster, $7 the topic id and $8 the generation. It returns false if the column does not keep
// the bytes of the value.
func idSQL(value format) (string, bool) {
	bytes := map[format]string{formatBytea: "__kafka_value", formatText: "convert_to(__kafka_value, 'UTF8')"}[value]
	if bytes == "" {
		return "", false
	}
	nullable := func(c string) string {
		return "CASE WHEN " + c + ` IS NULL THEN '\x00'::bytea ELSE '\x01'::bytea || int4send(octet_length(` + c + ")) || " + c + " END"
	}
	sized := func(p string) string {
		return "int4send(octet_length(convert_to(" + p + "::text, 'UTF8'))) || convert_to(" + p + "::text, 'UTF8')"
	}
	return `(SELECT encode(set_byte(set_byte(raw, 6, get_byte(raw, 6) & 15 | 128), 8, get_byte(raw, 8) & 63 | 128), 'hex')::uuid FROM (
  SELECT substr(int8send(least(greatest(coalesce((extract(epoch FROM __kafka_timestamp) * 1000)::bigint, -1), 0), 281474976710655) << 16), 1, 6) ||
    substr(sha256(` + sized("$6") + " || " + sized("$2") + ` || uuid_send($7::uuid) || int4send(__kafka_partition::integer) || int4send($8::integer) ||
      int8send(__kafka_offset) || ` + nullable("__kafka_key") + " || " + nullable(bytes) + `), 1, 10) AS raw) AS computed)`, true
}
