package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/hunt"
)

// begin returns the statements that open a transaction. It depends on no setting of the user or the
// database. Timeouts make the server release the locks of a client that has disappeared.
// Constraints are checked immediately, while the row at fault can still be found. A commit is
// acknowledged only when it is on disk, because the source's position may move past it.
func begin(timeout time.Duration) []statement {
	return []statement{
		sql("BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE"),
		sql(`SELECT set_config('statement_timeout', $1, true), set_config('idle_in_transaction_session_timeout', $1, true),
  set_config('synchronous_commit', coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'on'), true)`,
			strconv.FormatInt(timeout.Milliseconds(), 10)),
		sql("SET CONSTRAINTS ALL IMMEDIATE"),
	}
}

// Commit implements sinks.Writer. Rows and coverage are written in one transaction.
//
// It first locks the coverage rows of its partitions, so that two writers of one partition run one
// after another. If none of the spans is covered yet, it copies the rows straight into the table.
// Otherwise, or if an id already exists, it copies them into a temporary table and inserts those
// with new ids. A hunt finds the rows that the server rejects.
//
// If the answer to COMMIT is lost, the outcome is unknown and the error is Retry. The next Commit
// sees in the coverage what happened, and merging existing rows changes nothing.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	receipt, err := l.attempt(ctx, report)
	if errors.Is(err, errAltered) {
		receipt, err = l.attempt(ctx, report)
	}
	if err != nil && sinks.KindOf(err) == sinks.Blocked {
		l.sink.setStale()
	}
	return receipt, err
}

// attempt is one transaction.
func (l *load) attempt(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	s := l.sink
	if s.isStale() {
		if err := s.Open(ctx); err != nil {
			return sinks.Receipt{}, err
		}
	}
	if s.opts.Latest != nil {
		if err := s.ensureKey(ctx, l); err != nil {
			return sinks.Receipt{}, err
		}
	}
	t, p := s.table(), (*plan)(nil)
	if s.opts.ValueAs == Typed {
		var err error
		if t, p, err = s.planned(ctx, l); err != nil {
			return sinks.Receipt{}, err
		}
	}
	if t.latest != nil && len(t.key) == 0 { // a concurrent Open may have looked before the key was added
		if fields, _ := l.keyFields(t); len(fields) > 0 {
			s.setStale()
			return sinks.Receipt{}, &sinks.Error{Kind: sinks.Retry, Reason: "postgres: table " + t.name.String() + " has no primary key yet", Err: errAltered}
		}
	}
	l.refit(t.layout)
	var w *writer
	err := s.sessionFor(ctx, committing, "commit to "+t.name.String(), func(ss *session) error {
		if t.latest != nil && s.triggers.due() {
			if err := s.checkTriggers(ctx, ss, t); err != nil {
				return err
			}
		}
		w = l.newWriter(ss, t, p)
		err := w.commit(ctx, report)
		if err != nil {
			l.relent(w.unfit) // the table may change before the next attempt
		}
		return err
	})
	if err != nil {
		return sinks.Receipt{}, err
	}
	receipt := sinks.Receipt{Spans: w.written, Waiting: w.waits, Rows: int64(len(l.rows) - len(l.refused)), Bytes: l.sent, Rejected: l.rejected(), Holds: w.holds}
	if w.latest != nil {
		receipt.Merged = l.merged
		receipt.Removed = l.removedRows
		s.noteKeyRuns(w.latest.keys.runs)
		for i := range w.latest.faults {
			if !l.isRefused(i) {
				receipt.Rows--
			}
		}
	}
	if p != nil {
		receipt.Misfits = s.tellMisfits(t, w.survey.count())
	}
	return receipt, nil
}

func (l *load) newWriter(ss *session, t *table, p *plan) *writer {
	w := &writer{load: l, session: ss, table: t, plan: p, columns: t.columns, staged: t.columns, live: l.live()}
	rows := w.live
	if t.latest != nil {
		rows = w.prepareLatest()
	}
	if p == nil {
		w.groups = []rowGroup{{rows: rows}}
	} else {
		w.survey = l.surveyRows(rows, p)
		w.groups = w.survey.groups
		w.staged, _ = w.targets(w.survey.written())
	}
	for _, i := range w.live {
		if l.isRefused(i) {
			w.unfit = append(w.unfit, i)
		}
	}
	return w
}

// targets returns all columns of typed rows that have the given columns of the plan.
func (w *writer) targets(planned []int) (columns []target, formats []format) {
	columns = slices.Clone(w.table.columns)
	formats = slices.DeleteFunc(slices.Clone(w.table.layout[:]), func(f format) bool { return f == 0 || f == noTombstone })
	add := func(c *found) {
		columns, formats = append(columns, target{c.name, c.sqlType}), append(formats, c.typ.format)
	}
	for _, k := range planned {
		add(&w.plan.columns[k])
	}
	if w.plan.extra != nil {
		add(w.plan.extra)
	}
	return columns, formats
}

// live returns the rows that are not known to be rejected.
func (l *load) live() []int {
	live := make([]int, 0, len(l.rows)-len(l.refused))
	for i := range l.rows {
		if _, bad := l.refused[i]; !bad {
			live = append(live, i)
		}
	}
	return live
}

// writer is one attempt to commit a load.
type writer struct {
	*session
	load    *load
	table   *table
	plan    *plan     // of a typed sink
	survey  *survey   // of a typed sink
	latest  *upserter // with keep: latest
	unfit   []int     // rows that the survey rejected
	groups  []rowGroup
	staged  []target // the columns of all groups
	group   rowGroup // that is being written
	columns []target // of that group
	text    []format // of the same columns if they need a text COPY, else nil
	live    []int    // the rows to write
	starts  []int    // of unnested rows: the first row of each record to write, then the number of rows
	merge   bool     // through the temporary table
	// next is put before the next statement. It ends the savepoint of the last try.
	next  string
	holds map[record.Partition]record.SpanSet // the coverage that the commit writes

	written map[record.Partition]record.SpanSet // the load's spans without waits
	waits   map[record.Partition]sinks.Wait
}

func (w *writer) commit(ctx context.Context, report sinks.Report) error {
	if err := w.claimColumns(ctx); err != nil {
		return err
	}
	cover, overlaps, err := w.lockCoverage(ctx)
	if err != nil {
		return err
	}
	if err := w.writeRows(ctx, overlaps || w.load.twice || w.load.rewrite != nil); err != nil {
		return err
	}
	if err := w.checkColumns(ctx); err != nil {
		return err
	}
	if err := w.checkPositions(ctx); err != nil {
		return err
	}
	if err := w.load.report(ctx, report); err != nil {
		return err
	}
	steps, err := cover()
	if err != nil {
		return err
	}
	if w.latest != nil {
		w.load.merged = max(w.load.merged, w.latest.countMerges())
		w.load.removedRows = max(w.load.removedRows, w.latest.removedRows)
	}
	return w.finish(ctx, steps)
}

// errAltered means that columns were altered or added since Open looked at the table.
var errAltered = errors.New("the table was altered since it was opened")

const typesSQL = `SELECT a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod), a.attnotnull, a.atthasdef OR a.attidentity <> ''
FROM pg_catalog.pg_attribute a
WHERE a.attrelid = $1::regclass AND a.attnum > 0 AND NOT a.attisdropped`

// checkColumns checks the columns again after the rows were sent, when the table's lock keeps them as
// they are. A column that was altered since Open may have taken the bytes for another value, or a row
// that it refused may fit now. In that case checkColumns withdraws the rejections, and the next
// attempt opens the table again. That is also how a column is noticed that an operator has added.
func (w *writer) checkColumns(ctx context.Context) error {
	if len(w.live) == 0 {
		return nil
	}
	rows, err := w.query(ctx, typesSQL, w.table.name.sql())
	if err != nil {
		return err
	}
	now := map[string]found{}
	for _, r := range rows {
		now[string(r[0])] = found{sqlType: string(r[1]), notNull: string(r[2]) == "t", filled: string(r[3]) == "t"}
	}
	if w.plan != nil && (!w.load.sink.opts.Create || w.survey.homeless) && len(now) > len(w.table.columns)+len(w.table.others) {
		return w.altered("has new columns")
	}
	for _, c := range w.table.columns {
		if now[c.name].sqlType != c.sqlType {
			return w.altered("has a changed column: " + c.name)
		}
	}
	if w.plan == nil {
		return nil
	}
	for name, c := range w.table.others { // one that did not fit may have been mended
		if n := now[name]; n.sqlType != c.sqlType || n.notNull != c.notNull || n.filled != c.filled {
			return w.altered("has a changed column: " + name)
		}
	}
	return nil
}

func (w *writer) altered(how string) error {
	w.load.relent(w.live)
	w.load.sink.setStale()
	return &sinks.Error{Kind: sinks.Retry, Reason: "postgres: table " + w.table.name.String() + " " + how, Err: errAltered}
}

// report reports the rejected rows that are not in the reject log yet. Once they are there they
// stay rejected, whatever a later attempt finds.
func (l *load) report(ctx context.Context, report sinks.Report) error {
	var rejects []sinks.Reject
	var rows []int
	for i := range l.refused {
		if !l.reported[i] {
			rows = append(rows, i)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	slices.Sort(rows)
	for _, i := range rows {
		if !l.rows[i].sibling {
			rejects = append(rejects, l.reject(i, l.refused[i]))
		}
	}
	if err := report(ctx, rejects); err != nil {
		return &sinks.Error{Kind: sinks.Retry, Reason: "postgres: report rejects", Err: err}
	}
	for _, i := range rows {
		l.reported[i] = true
	}
	return nil
}

// finish writes the coverage and commits. If the server has rolled back instead, the command tag of
// COMMIT says so.
func (w *writer) finish(ctx context.Context, cover []statement) error {
	results, err := w.batch(ctx, append(cover, sql("COMMIT"))...)
	if err != nil {
		return err
	}
	if tag := results[len(cover)].CommandTag.String(); tag != "COMMIT" {
		return fmt.Errorf("COMMIT failed: the server returned %s", tag)
	}
	return nil
}

const (
	savepoint = "SAVEPOINT _twg; "
	keep      = "RELEASE SAVEPOINT _twg; SAVEPOINT _twg; "
	undo      = "ROLLBACK TO SAVEPOINT _twg; "
	staging   = "pg_temp._twg_load"
)

// writeRows writes all rows that the server accepts, and records the others in the load.
func (w *writer) writeRows(ctx context.Context, merge bool) error {
	if w.latest != nil {
		return w.latest.writeRows(ctx)
	}
	if len(w.live) == 0 {
		return nil
	}
	w.next = savepoint
	if merge {
		w.startMerge()
	}
	if err := w.writeGroups(ctx); err != nil {
		return err
	}
	return w.settle(ctx)
}

func (w *writer) writeGroups(ctx context.Context) error {
	if w.table.indexed {
		return w.writeRecords(ctx)
	}
	for _, g := range w.groups {
		if err := w.writeGroup(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

// beginGroup selects the columns of the next COPY.
func (w *writer) beginGroup(g rowGroup) {
	if w.group = g; w.plan != nil {
		if w.columns, w.text = w.targets(g.columns); !slices.ContainsFunc(w.text, format.textual) {
			w.text = nil
		}
	}
}

func (w *writer) writeGroup(ctx context.Context, g rowGroup) error {
	w.beginGroup(g)
	h := hunt.New(len(g.rows))
	for s, more := h.Next(); more; s, more = h.Next() {
		err := w.put(ctx, g.rows[s.From:s.To])
		if err == nil {
			h.Good(s)
			w.next = keep
			continue
		}
		if err := w.judge(h, s, err); err != nil {
			return err
		}
	}
	return nil
}

// startMerge prepends the creation of the temporary table to the next statement. That table has the
// target's columns without its constraints.
func (w *writer) startMerge() {
	w.merge = true
	w.next += createTemporary(staging, w.staged) + keep
}

func createTemporary(table string, columns []target) string {
	var defined []string
	for _, c := range columns {
		defined = append(defined, quote(c.name)+" "+c.sqlType)
	}
	return "CREATE TEMPORARY TABLE " + table + " (" + strings.Join(defined, ", ") + ") ON COMMIT DROP; "
}

// judge decides if an error is the fault of a row in s. Any other error ends the attempt.
func (w *writer) judge(h *hunt.Hunt, s hunt.Stretch, err error) error {
	var e *pgconn.PgError
	if !errors.As(err, &e) || w.conn.IsClosed() {
		return err
	}
	f, isRow := w.rowFault(e)
	switch {
	case !isRow:
		return w.tableFault(e)
	case f.code == "23505" && !w.merge:
		w.next = undo
		w.startMerge()
		h.Again(s)
	default:
		w.next = undo
		line := faultLine(e)
		if w.latest != nil { // it sends other rows than those of s
			line = -1
		}
		if w.table.indexed {
			w.blameRecord(h, s, line, f)
		} else if h.Failed(s, line) {
			w.load.refuse(w.group.rows[s.From], f)
		}
	}
	return nil
}

// rowFault extends the function of that name to the errors of a text COPY.
func (w *writer) rowFault(e *pgconn.PgError) (fault, bool) {
	if w.text == nil {
		return rowFault(e)
	}
	into := w.table.name.table
	if w.merge {
		into = strings.TrimPrefix(staging, "pg_temp.")
	}
	var k int
	if e.Where, k = copyPosition(e.Where, into, w.columns); k >= 0 && w.text[k].textual() && invalidInput(e) {
		return fault{code: e.Code, column: w.columns[k].name}, true
	}
	return rowFault(e)
}

// tableFault handles an error that concerns the table and not a row. Unless the server is only
// busy, the table may have been altered, so the next Commit opens it again. An integer column of
// another width shows up as a protocol violation.
func (w *writer) tableFault(e *pgconn.PgError) error {
	switch class(e) {
	case "40", "53", "55", "57":
		return e
	}
	w.load.sink.setStale()
	if e.Code == "08P01" {
		e.Code = "22P03"
	}
	return e
}

// settle rolls back the last try if it failed. Otherwise COMMIT ends the savepoint.
func (w *writer) settle(ctx context.Context) error {
	if !strings.HasPrefix(w.next, undo) {
		return nil
	}
	return w.exec(ctx, w.next)
}

// put tries to write rows, all or none.
func (w *writer) put(ctx context.Context, rows []int) error {
	if w.latest != nil {
		return w.latest.put(ctx, rows)
	}
	into := w.table.name.sql()
	if w.merge {
		into = staging
	}
	script := w.next + "COPY " + into + " (" + columnList(w.columns) + ") FROM STDIN"
	if w.text == nil {
		script += " (FORMAT binary)"
	}
	w.next = ""
	n, err := w.copyIn(ctx, script, w.load.reader(rows, w.rowEncoder()), w.load.sent)
	if err != nil {
		return err
	}
	if w.merge {
		return w.exec(ctx, w.mergeSQL())
	}
	if n < int64(len(rows)) {
		w.load.sink.opts.Log.Warn("a table trigger suppressed rows", "table", w.table.name.String(), "rows", int64(len(rows))-n)
	}
	return nil
}

// mergeSQL returns the statements that insert the new rows from the temporary table and empty it
// for the next try.
func (w *writer) mergeSQL() string {
	columns := columnList(w.columns)
	insert := "INSERT INTO " + w.table.name.sql() + " (" + columns + ") OVERRIDING SYSTEM VALUE SELECT "
	if w.load.rewrite != nil {
		insert = w.load.rewrite(w) + insert
	}
	if w.table.keyed {
		insert += columns + " FROM " + staging + " ON CONFLICT " + keyText(w.table.rowColumns()) + " DO NOTHING"
	} else {
		insert += "DISTINCT ON " + keyText(w.table.rowColumns()) + " " + columns + " FROM " + staging + " l WHERE NOT EXISTS (SELECT FROM " +
			w.table.name.sql() + " t WHERE " + sameSQL(w.table.rowColumns()) + ")"
	}
	return insert + "; TRUNCATE " + staging
}
