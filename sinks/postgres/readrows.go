package postgres

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

var _ sinks.RowReader = (*Sink)(nil)

// outputSettingsSQL makes the transaction's output independent of the role's settings.
const outputSettingsSQL = `SELECT set_config('TimeZone', 'UTC', true), set_config('DateStyle', 'ISO, YMD', true),
  set_config('extra_float_digits', '3', true), set_config('bytea_output', 'hex', true)`

// storedColumnsSQL lists the columns that can be written, each with its type below all domains and arrays.
const storedColumnsSQL = `WITH RECURSIVE below (attnum, type, list, filled, depth) AS (
  SELECT attnum, atttypid, false, atthasdef OR attidentity <> '', 0 FROM pg_catalog.pg_attribute
  WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
  UNION ALL
  SELECT b.attnum, CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END, b.list OR t.typtype <> 'd',
    b.filled OR NOT b.list AND t.typdefault IS NOT NULL, b.depth + 1
  FROM below b JOIN pg_catalog.pg_type t ON t.oid = b.type WHERE t.typtype = 'd' OR t.typcategory = 'A')
SELECT DISTINCT ON (b.attnum) a.attname, pg_catalog.format_type(a.atttypid, -1), t.typreceive::text, b.list, b.filled
FROM below b JOIN pg_catalog.pg_type t ON t.oid = b.type
  JOIN pg_catalog.pg_attribute a ON a.attrelid = $1::regclass AND a.attnum = b.attnum
ORDER BY b.attnum, b.depth DESC`

// errReadStopped ends a scan whose consumer needs no more rows.
var errReadStopped = errors.New("read stopped")

// ReadRows implements sinks.RowReader. It streams the result of one query. Without an index on
// partition and offset, the server scans the table and sorts the rows. Only ctx limits its time.
func (s *Sink) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return s.readRows(ctx, p, offsets.Spans(), "")
}

func (s *Sink) readRows(ctx context.Context, p record.Partition, spans []record.Span, ids string) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		scan := rowScan{sink: s, table: s.table(), partition: p, spans: spans, ids: ids}
		if scan.table == nil {
			yield(sinks.StoredRow{}, s.notOpen())
			return
		}
		stopped := false
		err := s.sessionFor(ctx, maintenance, "read the rows of "+p.String(), func(ss *session) error {
			err := scan.run(ctx, ss, func(r sinks.StoredRow) bool { return yield(r, nil) })
			stopped = errors.Is(err, errReadStopped)
			return err
		})
		if err != nil && !stopped {
			yield(sinks.StoredRow{}, err)
		}
	}
}

// rowScan reads the rows of one partition.
type rowScan struct {
	sink      *Sink
	table     *table
	partition record.Partition
	spans     []record.Span
	ids       string // an array that limits the rows further, or empty
	byVersion bool   // rows without ids are told from those of another topic by their versions

	layout sinks.RowLayout
	types  []storedType // of layout.Columns
}

func (r *rowScan) run(ctx context.Context, ss *session, yield func(sinks.StoredRow) bool) error {
	begin := beginRead()
	if r.ids != "" {
		begin = append(begin, sql("SET LOCAL enable_seqscan = off"), sql("SET LOCAL jit = off"))
	}
	if _, err := ss.batch(ctx, begin...); err != nil {
		return err
	}
	if err := r.read(ctx, ss, yield); err != nil {
		return err
	}
	return ss.exec(ctx, "COMMIT")
}

// beginRead turns row_security off, because rows that a policy hides would seem to be missing.
func beginRead() []statement {
	return []statement{sql("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"), sql("SET LOCAL statement_timeout = 0"), sql("SET LOCAL row_security = off"),
		sql("SET LOCAL idle_in_transaction_session_timeout = 0"), sql(outputSettingsSQL)}
}

// read runs in a transaction from beginRead.
func (r *rowScan) read(ctx context.Context, ss *session, yield func(sinks.StoredRow) bool) error {
	catalog, err := ss.query(ctx, storedColumnsSQL, r.table.name.sql())
	if err != nil {
		return err
	}
	r.describe(catalog)
	if r.layout.Shared, err = r.sink.hasTwin(ctx, ss, r.table, r.partition, bounds(r.spans)); err != nil {
		return err
	}
	if r.byVersion = r.layout.Shared && r.table.metadata.NoID && r.table.latest != nil; r.byVersion {
		r.layout.Shared = false
	}
	return r.stream(ctx, ss, yield)
}

// describe selects the columns to read from the result of storedColumnsSQL.
func (r *rowScan) describe(catalog [][][]byte) {
	r.layout = sinks.RowLayout{Typed: r.sink.opts.ValueAs == Typed, UserDefined: true, ReplacesNUL: r.sink.opts.ReplaceNUL}
	var metadata []string
	for _, c := range r.sink.opts.columns(r.table.metadata) {
		metadata = append(metadata, c.name)
	}
	for _, row := range catalog {
		c := sinks.StoredColumn{Name: string(row[0]), HasDefault: string(row[4]) == "t"}
		if !slices.Contains(metadata, c.Name) && (!r.layout.Typed || strings.HasPrefix(c.Name, "__kafka_") || c.Name == versionColumn || c.Name == unchangedColumn) {
			continue
		}
		t := storedType{sqlType: string(row[1]), receive: receiver(string(row[2])), list: string(row[3]) == "t"}
		c.Normalize = func(ctx context.Context, v datum.Value) (datum.Value, error) { return r.normalize(ctx, t, v) }
		r.layout.Columns, r.types = append(r.layout.Columns, c), append(r.types, t)
	}
}

func (r *rowScan) query() statement {
	selected, within := []string{"r.__kafka_offset"}, []string{"false"}
	for _, c := range r.layout.Columns {
		selected = append(selected, "pg_catalog.to_json(r."+quote(c.Name)+")")
	}
	if r.table.latest != nil {
		selected = append(selected, "encode(substr(r."+versionColumn+", 1, 8), 'hex')", "r."+unchangedColumn)
	}
	for _, s := range r.spans {
		within = append(within, fmt.Sprintf("__kafka_offset >= %d AND __kafka_offset < %d", s.From, s.To))
	}
	order := "1"
	if r.table.indexed {
		order += ", r._twg_index"
	}
	where, params := "__kafka_topic = $1 AND __kafka_partition = $2 AND ("+strings.Join(within, " OR ")+")", []string{r.partition.Topic, number(r.partition)}
	if r.byVersion {
		handle, _ := r.table.handleSQL()
		where += " AND starts_with(" + handle + ", '" + strings.TrimSuffix(versionPosition(r.partition, 0), "0000000000000000") + "')"
	}
	if r.ids != "" && !r.table.metadata.NoID {
		where, params = where+" AND _twg_record_id = ANY ($3::uuid[])", append(params, r.ids)
	}
	return sql("SELECT "+strings.Join(selected, ", ")+" FROM "+r.table.name.sql()+" r WHERE "+where+" ORDER BY "+order, params...)
}

func (r *rowScan) stream(ctx context.Context, ss *session, yield func(sinks.StoredRow) bool) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st := r.query()
	result := ss.conn.ExecParams(ctx, st.sql, st.params, nil, nil, nil)
	row := sinks.StoredRow{Layout: &r.layout, Values: make([]datum.Value, len(r.types))}
	for err == nil && result.NextRow() {
		if err = r.parse(&row, result.Values()); err == nil && !yield(row) {
			err = errReadStopped
		}
	}
	if err != nil {
		cancel() // otherwise Close would read all remaining rows
	}
	if _, closeErr := result.Close(); err == nil {
		err = closeErr
	}
	return err
}

func (r *rowScan) parse(row *sinks.StoredRow, cells [][]byte) (err error) {
	if row.Offset, err = strconv.ParseInt(string(cells[0]), 10, 64); err != nil {
		return err
	}
	for i, t := range r.types {
		if row.Values[i], err = t.parse(cells[i+1]); err != nil {
			return fmt.Errorf("offset %d, column %q: %w", row.Offset, r.layout.Columns[i].Name, err)
		}
	}
	if row.Missing = nil; r.table.latest != nil {
		var version keyed.Version
		row.Timestamp = 0
		if n, _ := hex.Decode(version[:], cells[len(cells)-2]); n == keyed.VersionLog { // a row from before a takeover has none
			row.Timestamp = version.Timestamp()
		}
		for name, from := range lineagesOf(cells[len(cells)-1]) {
			if from.unknown() {
				row.Missing = append(row.Missing, name)
			}
		}
	}
	return nil
}

// normalize has the server parse and print v, on a second connection.
func (r *rowScan) normalize(ctx context.Context, t storedType, v datum.Value) (out datum.Value, err error) {
	if r.table.likeJDBC() && t.receive == "timestamp_recv" {
		return inUTC(v), nil
	}
	if !t.parsedByServer(v) {
		return out, nil
	}
	st := sql("SELECT pg_catalog.to_json(v) FROM pg_catalog.json_to_record($1) AS r (v "+t.sqlType+")", `{"v":`+v.String()+"}")
	err = r.sink.sessionFor(ctx, maintenance, "parse a value as "+t.sqlType, func(ss *session) error {
		results, err := ss.batch(ctx, sql(outputSettingsSQL), st)
		var refused *pgconn.PgError
		// Input functions report data errors, domain violations, syntax errors and, in extensions, internal errors.
		if errors.As(err, &refused) && slices.Contains([]string{"22", "23", "42", "XX"}, class(refused)) {
			return nil
		}
		if err == nil {
			out, err = t.parse(results[1].Rows[0][0])
		}
		return err
	})
	return out, err
}
