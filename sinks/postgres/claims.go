package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Fields are matched to columns by name, and the catalog does not say who has filled a column. The sink therefore
// claims a column before it first writes to it. If the column already has values, it is shared with the user: new
// records fill it, but a rewrite would lose the user's values.
//
// A claim never permits clearing a column: those of an upgrade are guesses, and a claim outlives a dropped column.

const (
	claimsTable   = "_twg_columns"
	claimsColumns = "table_name text NOT NULL, column_name text NOT NULL, shared boolean NOT NULL, PRIMARY KEY (table_name, column_name)"
)

// claim says where the values of a column come from.
type claim uint8

const (
	unclaimed claim = iota
	claimedAlone
	claimedShared
)

// claims has the claims on the columns of one table, by name. It is nil if the user may not use claimsTable, and
// empty until the table's first commit by a release that has claims.
type claims map[string]claim

// readClaims sets t.claims. If create is set, it creates claimsTable, provided that the user may.
func readClaims(ctx context.Context, ss *session, t *table, create bool) error {
	stored := name{t.name.schema, claimsTable}
	usable, err := ss.useOptional(ctx, stored, claimsColumns, create)
	if !usable && err == nil && t.readOnly { // an audit must find the fields in the same columns as the writer
		usable, err = ss.mayRead(ctx, stored)
	}
	if !usable {
		return err
	}
	rows, err := ss.query(ctx, "SELECT column_name, shared FROM "+t.side(claimsTable)+" WHERE table_name = $1", t.name.table)
	t.claims = claims{}
	for _, r := range rows {
		t.claims[string(r[0])] = claimedAlone
		if string(r[1]) == "t" {
			t.claims[string(r[0])] = claimedShared
		}
	}
	return err
}

// fillsAlone reports whether the values of a column are assumed to come from records.
func (t *table) fillsAlone(c found) bool { return c.added || t.claims[c.name] == claimedAlone }

// claimSQL returns the statement that claims columns if a condition holds. A column never becomes shared once it is
// claimed, because its values may be those of another node.
func (t *table) claimSQL(columns []string, shared bool, condition string) string {
	return fmt.Sprintf("INSERT INTO %s AS c SELECT DISTINCT %s, name, %t FROM unnest(%s::text[]) name WHERE %s ORDER BY name"+
		" ON CONFLICT (table_name, column_name) DO UPDATE SET shared = c.shared AND EXCLUDED.shared; ",
		t.side(claimsTable), literal(t.name.table), shared, literal(array(columns)), condition)
}

func (t *table) hasClaimsSQL() string {
	return "EXISTS (SELECT FROM " + t.side(claimsTable) + " WHERE table_name = " + literal(t.name.table) + ")"
}

// claimMoreSQL claims columns that have no values to protect. It leaves a table without claims to claimFirst.
func (t *table) claimMoreSQL(columns ...string) string {
	if t.claims == nil || len(columns) == 0 {
		return ""
	}
	return t.claimSQL(columns, false, t.hasClaimsSQL())
}

// claimColumns claims the columns of a load before its transaction begins.
func (w *writer) claimColumns(ctx context.Context) error {
	if w.plan == nil || w.table.claims == nil {
		return nil
	}
	var columns []string
	for _, k := range w.survey.written() {
		name := w.plan.columns[k].name
		_, checked := w.table.checkedClaims.Load(name)
		if w.table.claims[name] != claimedAlone && !checked {
			columns = append(columns, name)
		}
	}
	if len(columns) == 0 {
		return nil
	}
	if err := w.claimFirst(ctx, columns); err != nil {
		return err
	}
	now := &table{name: w.table.name}
	if err := readClaims(ctx, w.session, now, false); err != nil {
		return err
	}
	for _, name := range columns {
		if !now.fillsAlone(w.table.others[name]) {
			if err := w.claimExisting(ctx, w.table.others[name]); err != nil {
				return err
			}
		}
		w.table.checkedClaims.Store(name, true)
	}
	return nil
}

// claimFirst gives a table its first claims. If an earlier release has written the table, it may have filled any column.
func (w *writer) claimFirst(ctx context.Context, columns []string) error {
	t := w.table
	if len(t.claims) > 0 {
		return nil
	}
	first := "NOT " + t.hasClaimsSQL()
	written := fmt.Sprintf(" AND EXISTS (SELECT FROM %s WHERE table_name = %s AND spans <> '{}')", t.coverage.sql(), literal(t.name.table))
	all := slices.DeleteFunc(slices.Collect(maps.Keys(t.others)), reservedColumn)
	return w.commitScript(ctx, t.claimSQL(all, false, first+written)+t.claimSQL(columns, false, first))
}

// claimExisting claims a column that the sink has not added. It stops a rewrite if the column is shared.
func (w *writer) claimExisting(ctx context.Context, c found) error {
	shared, err := w.mayHaveValues(ctx, c)
	if err != nil {
		return err
	}
	if err := w.commitScript(ctx, w.table.claimSQL([]string{c.name}, shared, "true")); err != nil || !shared {
		return err
	}
	if w.load.rewrite != nil {
		return w.table.refuseOverwrite(c.name)
	}
	w.load.sink.opts.Log.Warn("a field now fills a column that has other values; to keep them apart, rename the column",
		"table", w.table.name.String(), "column", c.name, "event", true)
	return nil
}

// commitScript runs statements in a transaction of their own.
func (s *session) commitScript(ctx context.Context, script string) error {
	if _, err := s.batch(ctx, begin(s.timeout)...); err != nil {
		return err
	}
	return s.exec(ctx, script+"COMMIT")
}

// mayHaveValues searches a column for a value. New records must not wait for the scan of a large table, so only a
// rewrite always gets an exact answer.
func (w *writer) mayHaveValues(ctx context.Context, c found) (bool, error) {
	limit := w.timeout.Milliseconds() / 6
	if w.load.rewrite != nil {
		limit = 0
	}
	if err := w.exec(ctx, "BEGIN; SET LOCAL statement_timeout = "+strconv.FormatInt(limit, 10)); err != nil {
		return false, err
	}
	has, err := w.hasValues(ctx, w.table, c, "true")
	e, refused := errors.AsType[*pgconn.PgError](err)
	timedOut := refused && e.Code == "57014"
	if err != nil && !timedOut {
		return false, err
	}
	return has || timedOut, w.exec(ctx, "ROLLBACK")
}

// hasValues reports whether a row t that meets a condition has a value in a column that the user may read.
func (s *session) hasValues(ctx context.Context, t *table, c found, condition string) (bool, error) {
	if !c.selects {
		return false, nil
	}
	rows, err := s.scan(ctx, sql("SELECT FROM "+t.name.sql()+" t WHERE num_nonnulls(t."+quote(c.name)+") > 0 AND "+condition+" LIMIT 1"))
	return len(rows) > 0, err
}

// overwriteLoss describes the loss of the user's values in a column.
func (t *table) overwriteLoss(column string) string {
	return fmt.Sprintf("column %s of table %s has values that twgd did not write, and a field of that name would overwrite or clear them; to keep them, rename the column", column, t.name)
}

func (t *table) refuseOverwrite(column string) error {
	return &sinks.Error{Kind: sinks.Blocked, Reason: t.overwriteLoss(column) + "; to discard them, add --allow-loss", Err: ability.ErrLoss}
}

// usersColumns returns the writable columns that may have values of the user. A table without claims does not tell.
func (t *table) usersColumns() (columns []found) {
	if len(t.claims) == 0 {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(t.others)) {
		c := t.others[name]
		if !t.fillsAlone(c) && !reservedColumn(name) && c.unwritable() == "" {
			columns = append(columns, c)
		}
	}
	return columns
}

// findOverwritten sets d.overwritten. A migration is checked by its swap, because the user may have added the
// source's new column with the source's values.
func (d *diagnosis) findOverwritten(ctx context.Context, ss *session) error {
	t := d.table
	if d.goal.Migration != nil || d.sink.opts.ValueAs != Typed {
		return nil
	}
	fed := d.fedColumns()
	undeclared := slices.ContainsFunc(d.shapes(), func(s *column.Shape) bool { return s.Index(column.Extra) >= 0 })
	for _, c := range t.usersColumns() {
		condition := "true"
		switch {
		case slices.Contains(fed, c.name), undeclared && t.claims[c.name] == claimedShared:
		case undeclared && d.goal.Whole && t.others[column.Extra].sqlType == "jsonb": // the field may be older than the column
			condition = "EXISTS (SELECT FROM " + t.name.sql() + " WHERE _extra ? " + literal(c.name) + ")"
		default:
			continue
		}
		has, err := ss.hasValues(ctx, t, c, condition)
		if err != nil {
			return err
		}
		if has {
			d.overwritten = append(d.overwritten, c.name)
		}
	}
	if len(d.overwritten) > 0 && d.goal.AllowLoss && d.goal.Verify {
		d.Chores = append(d.Chores, fmt.Sprintf("fields take over columns of table %s", t.name))
	}
	return nil
}

// checkOverwritten refuses a stage that has other values for a column of the user.
func (w *swap) checkOverwritten(ctx context.Context, ss *session) error {
	for _, c := range w.table.usersColumns() {
		prepared := w.goal.Migration != nil && c.filled // the user has run the migration on the replica first
		if !w.isStaged(c) || prepared {
			continue
		}
		differs := fmt.Sprintf("NOT EXISTS (SELECT FROM %s l WHERE %s AND l.%[3]s::text = t.%[3]s::text)", w.stage.name.sql(), w.sameRowSQL(), quote(c.name))
		lost, err := ss.hasValues(ctx, w.table, c, differs)
		if err != nil {
			return err
		}
		if lost {
			return w.table.refuseOverwrite(c.name)
		}
	}
	return nil
}

// followClaims claims the columns that a migration adds, and moves the claims of those that it renames.
func (a *alteration) followClaims(ctx context.Context) error {
	t := a.table
	if err := readClaims(ctx, a.session, t, false); err != nil {
		return err
	}
	var columns []string
	for _, pair := range a.renamed {
		_, stays := t.others[pair[0]]
		if pair[0] == "" || !stays && t.claims[pair[0]] == claimedAlone {
			columns = append(columns, pair[1])
		}
	}
	return a.exec(ctx, t.claimMoreSQL(columns...))
}
