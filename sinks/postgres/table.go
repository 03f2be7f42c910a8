package postgres

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// table is what Open found out about the table.
type table struct {
	name     name   // with its schema
	coverage name   // the coverage table, in the same schema
	stream   string // the stream's id when the table was opened
	layout   layout
	metadata metacol.Layout
	columns  []target         // those that every row has; a typed sink has more
	others   map[string]found // by name
	// keyed is true if there is a unique index on exactly rowColumns, which ON CONFLICT needs.
	keyed bool
	// indexed is true for unnested rows.
	indexed bool
	owned   bool // the user may alter the table
	source  sourceColumns

	claims        claims
	checkedClaims sync.Map // has the names of the columns that commits have claimed since Open

	relaxed []string // the omitted metadata columns whose NOT NULL Open drops; a read-only Open only assumes that

	readOnly bool     // Open must not create or alter it
	latest   *Latest  // nil if it has a row for each record; otherwise the fields below apply
	key      []found  // sorted by name; empty until the first row of a new table
	lacks    []target // columns that a read-only Open has assumed
	// everFed has the columns that records had filled before Open, including any that were dropped.
	everFed map[string]bool
	carries bool // carriedTable can be used
}

const coverageTable = "_twg_coverage"

// openLock is the advisory lock that is held while tables are checked and created, because two
// nodes may start at the same time.
const openLock = "8391027745602113771"

// oldest is the first server version that has all features used here (generated columns in the
// catalogue).
const oldest = 120000

// Open implements sinks.Sink. It creates the coverage table if it is missing. It creates the target
// only if Create is set and no coverage says that it held rows before. If a table with rows has
// disappeared, an operator must decide: creating it again silently would hide the loss.
func (s *Sink) Open(ctx context.Context) error { return s.reopen(ctx, s.opts.ReadOnly) }

func (s *Sink) reopen(ctx context.Context, readOnly bool) error {
	if s.badName != nil {
		return s.blocks("%v", s.badName)
	}
	var t *table
	err := s.openSession(ctx, func(ss *session) error {
		found, err := s.open(ctx, ss, readOnly)
		if err != nil {
			return err
		}
		t = found
		return ss.exec(ctx, "COMMIT")
	})
	if err != nil {
		return err
	}
	s.setTable(t)
	if len(t.lacks) > 0 {
		return notAdopted(t)
	}
	if t.latest != nil && s.opts.ValueAs == Typed && !t.carries && !readOnly {
		s.opts.Log.Warn("cannot use "+carriedTable+", so an unchanged value is lost after a rejected record or a change of the key; "+
			"grant CREATE on the schema, or SELECT, INSERT, UPDATE and DELETE on that table", "table", t.name.String())
	}
	if !t.keyed && t.latest == nil {
		s.opts.Log.Warn("no unique index on exactly "+strings.Join(t.rowColumns(), ", ")+": merges are slow, because they read the whole table; create one if you can", "table", t.name.String())
	}
	return nil
}

// openSession runs f, which takes openLock. It first caches the stream's id, so that other sinks do not wait
// for this stream's raw store.
func (s *Sink) openSession(ctx context.Context, f func(*session) error) error {
	if _, err := s.streamID(ctx); err != nil {
		return err
	}
	return s.sessionFor(ctx, opening, "open "+s.shownName(), f)
}

func (s *Sink) open(ctx context.Context, ss *session, readOnly bool) (*table, error) {
	n, err := s.lockSchema(ctx, ss)
	if err != nil {
		return nil, err
	}
	t := &table{name: n, coverage: name{n.schema, coverageTable}, readOnly: readOnly, latest: s.opts.Latest, indexed: s.opts.Indexed, source: s.opts.source}
	if t.stream, err = s.streamID(ctx); err != nil {
		return nil, err
	}
	if err := s.ensureSchema(ctx, ss, t); err != nil {
		return nil, err
	}
	if err := s.ensureCoverage(ctx, ss, t); err != nil {
		return nil, err
	}
	if t.latest != nil {
		if err := s.ensureSideTables(ctx, ss, t); err != nil {
			return nil, err
		}
	}
	if s.opts.ValueAs == Typed {
		if err := readClaims(ctx, ss, t, !readOnly); err != nil {
			return nil, err
		}
	}
	if err := s.ensureTable(ctx, ss, t); err != nil {
		return nil, err
	}
	if err := s.inspect(ctx, ss, t); err != nil {
		return nil, err
	}
	if err := s.relaxOmitted(ctx, ss, t); err != nil {
		return nil, err
	}
	if t.latest != nil {
		if err := s.checkTriggers(ctx, ss, t); err != nil {
			return nil, err
		}
		return t, s.adopt(ctx, ss, t)
	}
	if err := s.knowRows(ctx, ss, t); err != nil {
		return nil, err
	}
	return t, s.addNewParts(ctx, ss, t)
}

// lockSchema begins a transaction in which tables may be created or altered, and locates the table.
func (s *Sink) lockSchema(ctx context.Context, ss *session) (name, error) {
	if _, err := ss.batch(ctx, ss.limitLockWaits(append(begin(ss.timeout), sql("SELECT pg_advisory_xact_lock($1)", openLock)))...); err != nil {
		return name{}, err
	}
	return s.locate(ctx, ss)
}

// locate checks the version of the server and completes the table's name.
func (s *Sink) locate(ctx context.Context, ss *session) (name, error) {
	rows, err := ss.query(ctx, "SELECT current_setting('server_version_num'), current_schema()")
	if err != nil {
		return name{}, err
	}
	if v, _ := strconv.Atoi(string(rows[0][0])); v < oldest {
		return name{}, s.blocks("unsupported server version %d: PostgreSQL 12 or newer is required", v)
	}
	n := s.name
	if n.schema == "" {
		if rows[0][1] == nil {
			return name{}, s.blocks("schema missing: no schema in search_path exists")
		}
		n.schema = string(rows[0][1])
	}
	return n, nil
}

func (s *Sink) blocks(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	return &sinks.Error{Kind: sinks.Blocked, Reason: err.Error(), Err: remedy.Only(err)}
}

const existsSQL = `SELECT c.oid, c.relkind, c.relpersistence FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = $1 AND c.relname = $2`

// ensureCoverage creates the coverage table if it is missing. It returns an error if this sink's
// rows there belong to another target.
func (s *Sink) ensureCoverage(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, existsSQL, t.coverage.schema, t.coverage.table)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return ss.exec(ctx, coverageDDL(t.coverage))
	}
	if string(rows[0][2]) != "p" {
		return s.blocks("table %s is unlogged or temporary: a server crash would empty it", t.coverage)
	}
	if err := s.refuseFormat1(ctx, ss, t.coverage.schema); err != nil {
		return err
	}
	// $4 may be a pattern. The sink of one topic checks only that topic.
	others, err := ss.query(ctx, "SELECT DISTINCT table_name, topic FROM "+t.coverage.sql()+" WHERE stream = $1 AND sink = $2 AND stream_id = $3 AND table_name <> $4 AND $5 IN ('', topic)",
		s.opts.Stream, s.opts.Sink, t.stream, t.name.table, s.topic)
	renamed := map[string]string{}
	for _, other := range others {
		target, _ := s.opts.nameFor(t.name, string(other[1])) // a commit reports an invalid name
		from, to := string(other[0]), target.table
		if from == to || renamed[from] == to {
			continue
		}
		if err := s.followRename(ctx, ss, t, name{t.name.schema, from}, name{t.name.schema, to}); err != nil {
			return err
		}
		renamed[from] = to
	}
	if err != nil || s.topic == "" {
		return err
	}
	return s.refuseOtherTopics(ctx, ss, t)
}

// ensureTable creates the target if that is allowed.
func (s *Sink) ensureTable(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, existsSQL, t.name.schema, t.name.table)
	if err != nil || len(rows) > 0 {
		return err
	}
	held, err := s.hasWritten(ctx, ss, t)
	if err != nil {
		return err
	}
	if held {
		return s.blocks("table missing: %s (it previously held rows; restore it, or run %w to write it again from raw)", t.name, remedy.ErrApply)
	}
	if s.opts.Create && !t.readOnly {
		return ss.exec(ctx, s.opts.tableDDL(t.name))
	}
	missing := &sinks.Error{Kind: sinks.Blocked, Reason: "table missing: " + t.name.String()}
	if s.opts.Create {
		missing.Err = sinks.ErrNotCreated
	}
	return missing
}

// hasWritten reports whether the sink has committed any offset to the table.
func (s *Sink) hasWritten(ctx context.Context, ss *session, t *table) (bool, error) {
	rows, err := ss.query(ctx, "SELECT 1 FROM "+t.coverage.sql()+" WHERE stream = $1 AND sink = $2 AND stream_id = $3 AND table_name = $4 AND spans <> '{}' LIMIT 1",
		s.opts.Stream, s.opts.Sink, t.stream, t.name.table)
	return len(rows) > 0, err
}

// tableDDL makes the target.
func (o Options) tableDDL(n name) string {
	return "CREATE TABLE " + n.sql() + " (\n  " + strings.Join(o.definitions(o.policy().New()), ",\n  ") + "\n);"
}

// definitions returns the columns and the key that a table has before its first row.
func (o Options) definitions(m metacol.Layout) (lines []string) {
	for i, c := range o.columns(m) {
		line := c.name + " " + c.sqlType
		switch {
		case i == colID && o.Latest == nil && !o.Indexed:
			line += " PRIMARY KEY"
		case c.notNull:
			line += " NOT NULL"
		}
		lines = append(lines, line)
	}
	if o.ValueAs == Typed {
		lines = append(lines, column.Extra+" jsonb")
	}
	if o.Indexed {
		lines = append(lines, column.RowIndex+" integer NOT NULL")
	}
	if o.Indexed || m.NoID && o.Latest == nil {
		lines = append(lines, "PRIMARY KEY "+keyText(rowColumns(m.NoID, o.Indexed)))
	}
	return lines
}

func coverageDDL(n name) string {
	return "CREATE TABLE " + n.sql() + ` (
  stream_id uuid NOT NULL,
  stream text NOT NULL,
  sink text NOT NULL,
  topic text NOT NULL,
  topic_id uuid NOT NULL,
  partition integer NOT NULL,
  generation integer NOT NULL,
  table_name text NOT NULL,
  spans int8range[] NOT NULL,
  PRIMARY KEY (stream_id, stream, sink, topic, topic_id, partition, generation)
);`
}

const columnsSQL = `SELECT a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod), coalesce(b.typreceive, t.typreceive)::text,
  a.attnotnull, a.atthasdef OR a.attidentity <> '', a.attgenerated <> '',
  has_column_privilege(a.attrelid, a.attnum, 'INSERT'), has_column_privilege(a.attrelid, a.attnum, 'SELECT'),
  a.atttypid, a.atttypmod, t.typreceive::text, pg_catalog.col_description(a.attrelid, a.attnum) LIKE '%` + addedComment + `', a.attidentity = 'a'
FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type t ON t.oid = a.atttypid LEFT JOIN pg_catalog.pg_type b ON b.oid = t.typbasetype
WHERE a.attrelid = $1::oid AND a.attnum > 0 AND NOT a.attisdropped`

// inspect checks that our rows fit into the table.
func (s *Sink) inspect(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, existsSQL, t.name.schema, t.name.table)
	if err != nil {
		return err
	}
	oid, kind, persistence := string(rows[0][0]), string(rows[0][1]), string(rows[0][2])
	if kind != "r" && kind != "p" {
		return s.blocks("%s is not a table", t.name)
	}
	if persistence != "p" {
		return s.blocks("table %s is unlogged or temporary: a server crash would empty it", t.name)
	}
	columns, err := ss.query(ctx, columnsSQL, oid)
	if err != nil {
		return err
	}
	if err := s.fit(t, columns); err != nil {
		return err
	}
	owners, err := ss.query(ctx, ownerSQL, oid)
	if err != nil {
		return err
	}
	_, unique, err := uniqueIndexes(ctx, ss, t)
	if err != nil {
		return err
	}
	t.keyed, t.owned = hasIndexOn(unique, t.rowColumns()), len(owners) > 0
	if err := s.checkRowKey(t, unique); err != nil {
		return err
	}
	return ss.describe(ctx, t, columns)
}

// knowRows returns an error if a table without a unique index has rows, but this sink has no
// coverage. The rows may be its own, written under another name or before the coverage was lost.
// Only coverage makes a commit look for existing ids in such a table, so every row would be written
// twice.
//
// One statement reads both tables in one snapshot, because another node may commit the sink's first
// rows meanwhile.
func (s *Sink) knowRows(ctx context.Context, ss *session, t *table) error {
	if t.keyed {
		return nil
	}
	rows, err := ss.query(ctx, "SELECT NOT EXISTS (SELECT FROM "+t.coverage.sql()+" WHERE stream = $1 AND sink = $2 AND stream_id = $3 AND table_name = $4 AND spans <> '{}') AND EXISTS (SELECT FROM "+
		t.name.sql()+")", s.opts.Stream, s.opts.Sink, t.stream, t.name.table)
	if err != nil || string(rows[0][0]) != "t" {
		return err
	}
	return s.blocks("table %s holds rows, but %s has no coverage for stream %s and sink %s; without a unique index on %s they could be duplicated: "+
		"add that index, empty the table, or restore the sink's former name", t.name, coverageTable, s.opts.Stream, s.opts.Sink, strings.Join(t.rowColumns(), ", "))
}

// columnsIn parses the result of columnsSQL.
func columnsIn(rows [][][]byte) map[string]found {
	columns := map[string]found{}
	for _, r := range rows {
		yes := func(i int) bool { return string(r[i]) == "t" }
		columns[string(r[0])] = found{name: string(r[0]), sqlType: string(r[1]), receive: receiver(string(r[2])),
			notNull: yes(3), filled: yes(4), generated: yes(5), insert: yes(6), selects: yes(7), added: yes(11), always: yes(12)}
	}
	return columns
}

// errConvertible ends the error for a table of another form. Only one that the sink has written can be converted.
var errConvertible = fmt.Errorf("if this sink wrote the table, undo the edit, or run %w to convert it", remedy.ErrConvert)

func (s *Sink) fit(t *table, rows [][][]byte) error {
	columns := columnsIn(rows)
	if s.opts.ReadOnly {
		excuseReader(columns)
	}
	if err := s.checkIDColumn(t, columns); err != nil {
		return err
	}
	var problems []string
	if s.opts.ValueAs == Typed {
		t.metadata = s.opts.policy().ForTable(func(name string) bool { return columns[name].name != "" })
		s.opts.assumeNewParts(t, columns)
		t.assumeNullable(columns)
	}
	if t.latest != nil {
		problems = s.opts.assumeColumns(t, columns)
	} else if _, ok := columns[versionColumn]; ok {
		return s.blocks("table %s has one row per key, which needs keep: latest; %w", t.name, errConvertible)
	}
	if err := s.checkAdopted(t, columns); err != nil {
		return err
	}
	for _, c := range s.opts.columns(t.metadata) {
		t.columns = append(t.columns, target{c.name, columns[c.name].sqlType})
	}
	l, more := s.opts.fit(t.metadata, columns)
	if problems = append(problems, more...); len(problems) > 0 {
		slices.Sort(problems)
		if slices.ContainsFunc(problems, func(p string) bool {
			return strings.HasPrefix(p, "column missing") || strings.HasPrefix(p, "column "+names[colValue])
		}) {
			return s.blocks("table %s: %s; if this sink wrote the table, run %w", t.name, strings.Join(problems, "; "), remedy.ErrApply)
		}
		return s.blocks("table %s: %s", t.name, strings.Join(problems, "; "))
	}
	t.layout, t.others = l, columns
	return nil
}

// checkAdopted returns an error if a table has none of the metadata columns. It has one statement that adds all
// that the sink needs, since the table may have another program's rows.
func (s *Sink) checkAdopted(t *table, columns map[string]found) error {
	var missing []target
	for _, c := range s.opts.columns(t.metadata) {
		if _, ok := columns[c.name]; ok {
			return nil
		}
		missing = append(missing, target{c.name, c.sqlType})
	}
	if t.indexed {
		missing = append(missing, target{column.RowIndex, "integer"})
	}
	if s.opts.ValueAs == Typed && s.opts.Create {
		missing = append(missing, target{column.Extra, "jsonb"})
	}
	return s.blocks("table %s: all metadata columns, such as %s, are missing; choose a new table name for twgd to create, "+
		"set keep: latest to take over a table with a primary key, or have the owner run: %s, ADD UNIQUE %s;",
		t.name, missing[0].name, addColumnsSQL(t, missing), keyText(t.rowColumns()))
}

// receiver returns a function's name without its schema, because an extension's type may be in any
// schema.
func receiver(f string) string { return f[strings.LastIndexByte(f, '.')+1:] }

// The columns that twgd writes, in the order in which rows are encoded.
const (
	colID = iota
	colTopic
	colPartition
	colOffset
	colTimestamp
	colTimestampType
	colLeaderEpoch
	colProducerID
	colProducerEpoch
	colHeaders
	colKey
	colValue
	columnCount
)

// format is the binary form of a column. It follows from the receive function of the column's type:
// varchar, text and a domain over them take the same bytes.
type format uint8

const (
	formatUUID format = iota + 1
	formatText
	formatBytea
	formatJSON
	formatJSONB
	formatTimestamp
	formatInt2
	formatInt4
	formatInt8
	formatBool
	formatFloat4
	formatFloat8
	formatNumeric
	formatDate
	formatTime
	formatLocalTimestamp
)

// receivers maps PostgreSQL's receive functions to the form that they take.
var receivers = map[string]format{
	"uuid_recv": formatUUID, "bytearecv": formatBytea, "json_recv": formatJSON, "jsonb_recv": formatJSONB,
	"textrecv": formatText, "varcharrecv": formatText, "bpcharrecv": formatText, "citextrecv": formatText,
	"timestamptz_recv": formatTimestamp, "timestamp_recv": formatLocalTimestamp, "date_recv": formatDate, "time_recv": formatTime,
	"int2recv": formatInt2, "int4recv": formatInt4, "int8recv": formatInt8, "numeric_recv": formatNumeric,
	"float4recv": formatFloat4, "float8recv": formatFloat8, "boolrecv": formatBool,
}

// ownColumn is a column that every row has: how we create it, and which forms we accept if a user has
// created it.
type ownColumn struct {
	name    string
	sqlType string
	notNull bool
	takes   []format
}

// columnsFor returns the columns that every row has in a table whose values are of type v.
func columnsFor(v ValueAs) [columnCount]ownColumn {
	value := ownColumn{"__kafka_value", string(v), false, map[ValueAs][]format{Bytea: {formatBytea}, Text: {formatText}, JSONB: {formatJSONB, formatJSON}}[v]}
	if v == Typed {
		value = ownColumn{"__kafka_tombstone", "boolean", true, []format{formatBool}}
	}
	return [columnCount]ownColumn{
		colID:            {"_twg_record_id", "uuid", true, []format{formatUUID}},
		colTopic:         {"__kafka_topic", "text", true, []format{formatText}},
		colPartition:     {"__kafka_partition", "integer", true, []format{formatInt4, formatInt8}},
		colOffset:        {"__kafka_offset", "bigint", true, []format{formatInt8}},
		colTimestamp:     {"__kafka_timestamp", "timestamp with time zone", false, []format{formatTimestamp}},
		colTimestampType: {"__kafka_timestamp_type", "smallint", true, []format{formatInt2, formatInt4, formatInt8}},
		colLeaderEpoch:   {"__kafka_leader_epoch", "integer", true, []format{formatInt4, formatInt8}},
		colProducerID:    {"__kafka_producer_id", "bigint", true, []format{formatInt8}},
		colProducerEpoch: {"__kafka_producer_epoch", "smallint", true, []format{formatInt2, formatInt4, formatInt8}},
		colHeaders:       {"__kafka_headers", "jsonb", true, []format{formatJSONB, formatJSON}},
		colKey:           {"__kafka_key", "bytea", false, []format{formatBytea}},
		colValue:         value,
	}
}

// columns returns the columns that every row has in this sink's table.
func (o Options) columns(m metacol.Layout) iter.Seq2[int, ownColumn] {
	return func(yield func(int, ownColumn) bool) {
		for i, c := range columnsFor(o.ValueAs) {
			if !m.HasColumn(c.name) {
				continue
			}
			if !yield(i, c) {
				return
			}
		}
	}
}

// layout holds the form of each column of a table, 0 for one that it does not have. It is comparable: if the table's layout has
// changed since a load was encoded, the load is encoded again.
type layout [columnCount]format

// noTombstone is at colValue in the layout of typed rows without that column.
const noTombstone format = math.MaxUint8

func (l *layout) typed() bool { return l[colValue] == formatBool || l[colValue] == noTombstone }

// names holds the names of the columns, in order.
var names = func() (n [columnCount]string) {
	for i, c := range columnsFor(Bytea) {
		n[i] = c.name
	}
	return n
}()

// columnList returns the names of columns for a statement.
func columnList(columns []target) string {
	list := ""
	for i, c := range columns {
		if i > 0 {
			list += ", "
		}
		list += quote(c.name)
	}
	return list
}

// found is a column of the table according to the catalogue.
type found struct {
	name      string
	sqlType   string // as in DDL
	receive   string // the receive function of its base type
	notNull   bool
	filled    bool // has a default, is an identity or generated
	generated bool
	always    bool // an identity that only an INSERT can set
	insert    bool // we may insert into it
	selects   bool // we may select it
	added     bool // by the sink, for a field
	inKey     bool // of a table of latest rows
	typ       valueType

	usualInterval bool // in a plan: it is the interval column that twgd adds for its field
}

// fit checks the table's columns. It returns their layout, or what an operator must change.
func (o Options) fit(m metacol.Layout, columns map[string]found) (l layout, problems []string) {
	own, may := 0, 0 // columns that are there, and those of them that we may write
	for _, want := range o.columns(m) {
		if f, ok := columns[want.name]; ok {
			own++
			if f.insert {
				may++
			}
		}
	}
	if own > 0 && may == 0 {
		return l, []string{"permission denied: the user lacks the INSERT privilege"}
	}
	for i, want := range o.columns(m) {
		f, ok := columns[want.name]
		if !ok {
			problems = append(problems, fmt.Sprintf("column missing: %s %s", want.name, want.sqlType))
			continue
		}
		l[i] = receivers[f.receive]
		if p := unfit(want, f, l[i], i); p != "" {
			problems = append(problems, p)
		}
		delete(columns, want.name)
	}
	if !m.Has(record.PartTombstone) {
		l[colValue] = noTombstone
	}
	for _, f := range columns {
		fillable := o.ValueAs == Typed && f.insert && (f.name == column.Extra || !reservedColumn(f.name)) || f.name == versionColumn || f.name == column.RowIndex
		if f.notNull && !f.filled && !fillable {
			problems = append(problems, fmt.Sprintf("column %s is not null and has no default", f.name))
		}
	}
	return l, problems
}

// unfit returns what is wrong with one of our columns, or "".
func unfit(want ownColumn, f found, has format, i int) string {
	fits := false
	for _, t := range want.takes {
		fits = fits || t == has
	}
	switch {
	case !fits:
		return fmt.Sprintf("column %s is %s, expected %s", f.name, f.sqlType, want.sqlType)
	case f.generated:
		return fmt.Sprintf("column %s is generated and cannot be written", f.name)
	case !f.insert:
		return fmt.Sprintf("permission denied: INSERT on column %s", f.name)
	case !f.selects && i <= colOffset && i != colTimestamp:
		return fmt.Sprintf("permission denied: SELECT on column %s", f.name)
	}
	return ""
}
