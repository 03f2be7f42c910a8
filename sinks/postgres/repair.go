package postgres

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/shortname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

var (
	_ ability.Repairer = (*Sink)(nil)
	_ ability.Replacer = (*Sink)(nil)
	_ ability.Repairer = (*topicTables)(nil)
	_ ability.Replacer = (*topicTables)(nil)
)

// repairer repairs the tables of a sink. It returns the Sink of a topic's table.
type repairer func(topic string) *Sink

// diagnosis compares one table with the sink's options.
type diagnosis struct {
	ability.Condition
	sink       *Sink
	goal       ability.Goal
	partitions []record.Partition

	table   *table // its others has all columns; nil if the sink has never written it
	missing bool
	former  string // the table that has the rows of a missing one, if the name with {topic} was edited
	hasRows bool
	primary []string
	unique  [][]string
	lacks   []target // dropped columns that can be added again

	overwritten []string // columns in which a rewrite would replace the user's values
}

// diagnoses are those of all tables of a sink.
type diagnoses []*diagnosis

// exists reports whether the sink has written the table, and it is still there.
func (d *diagnosis) exists() bool { return d.table != nil && !d.missing }

// diagnose examines the table of each topic once.
func (r repairer) diagnose(ctx context.Context, g ability.Goal) (all diagnoses, _ error) {
	byName := map[name]*diagnosis{}
	for _, p := range g.Partitions {
		s := r(p.Topic)
		if byName[s.name] == nil {
			byName[s.name] = &diagnosis{sink: s, goal: g}
			all = append(all, byName[s.name])
		}
		byName[s.name].partitions = append(byName[s.name].partitions, p)
	}
	for _, d := range all {
		d.goal.Rekeyed = g.Rekeys(d.partitions)
		if d.sink.badName != nil {
			continue
		}
		if err := d.with(ctx, "inspect", d.examine); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (d *diagnosis) with(ctx context.Context, verb string, f func(context.Context, *session) error) error {
	return d.sink.sessionFor(ctx, maintenance, verb+" "+d.sink.shownName(), func(ss *session) error { return f(ctx, ss) })
}

// Inspect implements ability.Repairer.
func (r repairer) Inspect(ctx context.Context, g ability.Goal) (c ability.Condition, _ error) {
	all, err := r.diagnose(ctx, g)
	c.Replace, c.Covered = slices.ContainsFunc(all, func(d *diagnosis) bool { return d.Replace }), map[record.Partition]record.SpanSet{}
	if !c.Replace && g.Whole && g.Recomputed && err == nil {
		err = all.preferReplacement(ctx, &c)
	}
	c.Try = all.try
	c.Dependents = all.dependents
	for _, d := range all {
		if d.exists() && d.Refusal == "" && g.Migration == nil && len(d.retypings()) > 0 {
			err := d.with(ctx, "try the new types of", d.tryTypes)
			if err != nil && sinks.KindOf(err) != sinks.Blocked {
				return c, err
			} else if err != nil {
				d.Refusal = err.Error()
			}
		}
		if d.exists() && g.Mask != nil {
			if err := d.with(ctx, "inspect", d.checkMask); err != nil {
				return c, err
			}
		}
		c.Masked = c.Masked || d.Masked
		c.Unmaskable = cmp.Or(c.Unmaskable, d.Unmaskable)
		if c.Replace && g.Mask != nil {
			c.Unmaskable = "the table must be replaced"
		}
		if !c.Replace { // a new stage replaces the others
			c.Chores = append(c.Chores, d.Chores...)
		}
		if c.Replace && d.exists() {
			if err := d.with(ctx, "inspect", d.checkReplaceable); err != nil {
				return c, err
			}
		}
		c.Damage, c.Changes, c.Losses = append(c.Damage, d.Damage...), append(c.Changes, d.Changes...), append(c.Losses, d.Losses...)
		for _, name := range d.overwritten {
			c.Losses = append(c.Losses, d.table.overwriteLoss(name))
		}
		c.Notes = append(c.Notes, d.keptNotes()...)
		c.Refusal = cmp.Or(c.Refusal, d.Refusal)
		maps.Copy(c.Covered, d.Covered)
		switch {
		case d.table == nil && d.sink.badName == nil:
			c.Vacant = append(c.Vacant, d.partitions...)
		case d.missing && d.former == "":
			c.Gutted = append(c.Gutted, d.partitions...)
		}
	}
	return c, err
}

func (d *diagnosis) examine(ctx context.Context, ss *session) error {
	*d = diagnosis{sink: d.sink, goal: d.goal, partitions: d.partitions}
	if err := d.readCoverage(ctx, ss); err != nil || d.table == nil {
		return err
	}
	t, o := d.table, d.sink.opts
	rows, err := ss.query(ctx, existsSQL, t.name.schema, t.name.table)
	if err != nil {
		return err
	}
	if d.missing = len(rows) == 0; d.missing {
		if d.former == "" {
			d.Damage = []string{fmt.Sprintf("table %s is missing", t.name)}
		} else {
			d.Changes = []string{fmt.Sprintf("table %s takes the place of %s; drop that afterwards, because `twgd forget` no longer reaches it", t.name, d.former)}
		}
		if !o.Create {
			d.Refusal = fmt.Sprintf("table %s is missing; create it, or set create: true", t.name)
		}
		return nil
	}
	oid := string(rows[0][0])
	results, err := ss.batch(ctx, sql(columnsSQL, oid), sql(ownerSQL, oid), sql("SELECT 1 FROM "+t.name.sql()+" LIMIT 1"),
		sql(stagesSQL, t.name.schema, stagePrefix(t.name)))
	if err != nil {
		return err
	}
	for _, stage := range results[3].Rows {
		d.Chores = append(d.Chores, fmt.Sprintf("table %s, an abandoned replacement of %s, is dropped", stage[0], t.name))
	}
	t.others, t.owned, d.hasRows = columnsIn(results[0].Rows), len(results[1].Rows) > 0, len(results[2].Rows) > 0
	if d.primary, d.unique, err = uniqueIndexes(ctx, ss, t); err != nil {
		return err
	}
	if err := readClaims(ctx, ss, t, false); err != nil {
		return err
	}
	d.compare()
	if err := d.findOverwritten(ctx, ss); err != nil {
		return err
	}
	return d.checkViews(ctx, ss)
}

// readCoverage sets d.table if the sink has written it.
func (d *diagnosis) readCoverage(ctx context.Context, ss *session) error {
	s := d.sink
	n, err := s.locate(ctx, ss)
	if err != nil {
		return err
	}
	if rows, err := ss.query(ctx, existsSQL, n.schema, coverageTable); err != nil || len(rows) == 0 {
		return err
	}
	t := &table{name: n, coverage: name{n.schema, coverageTable}, source: s.opts.source}
	if t.stream, err = s.streamID(ctx); err != nil {
		return err
	}
	if err := s.refuseFormat1(ctx, ss, n.schema); err != nil {
		return err
	}
	covered, err := s.coverageOfTable(ctx, ss, t, "")
	d.Covered = map[record.Partition]record.SpanSet{}
	for _, p := range d.partitions {
		if d.Covered[p] = covered[keyOf(p)]; d.Covered[p].Len() > 0 {
			d.table = t
		}
	}
	if err != nil || d.table != nil || s.topic == "" {
		return err
	}
	rows, err := ss.query(ctx, "SELECT table_name FROM "+t.coverage.sql()+d.ofTopics(t)+" AND table_name <> $1 AND to_regclass($2) IS NULL LIMIT 1", n.table, n.sql())
	if len(rows) > 0 {
		d.table, d.former = t, string(rows[0][0])
	}
	return err
}

// ofTopics returns the WHERE clause for the sink's coverage of the table's topics.
func (d *diagnosis) ofTopics(t *table) string {
	var topics []string
	for _, p := range d.partitions {
		topics = append(topics, literal(p.Topic))
	}
	return fmt.Sprintf(" WHERE stream_id = %s AND stream = %s AND sink = %s AND topic IN (%s)",
		literal(t.stream), literal(d.sink.opts.Stream), literal(d.sink.opts.Sink), strings.Join(slices.Compact(topics), ", "))
}

// ofOthers returns the WHERE clause for the coverage of the table's other writers.
func (d *diagnosis) ofOthers() string {
	return fmt.Sprintf(" WHERE table_name = %s AND spans <> '{}' AND (stream_id, stream, sink) <> (%s::uuid, %s, %s)",
		literal(d.table.name.table), literal(d.table.stream), literal(d.sink.opts.Stream), literal(d.sink.opts.Sink))
}

// coverageOfTable reads the sink's rows in the order in which commits lock them.
func (s *Sink) coverageOfTable(ctx context.Context, ss *session, t *table, locking string) (map[coverageKey]record.SpanSet, error) {
	results, err := ss.batch(ctx, sql("SELECT topic, topic_id, partition, generation, spans FROM "+t.coverage.sql()+
		" WHERE stream_id = $1 AND stream = $2 AND sink = $3 AND table_name = $4 ORDER BY 1, 2, 3, 4 "+locking, t.stream, s.opts.Stream, s.opts.Sink, t.name.table))
	if err != nil {
		return nil, err
	}
	return readCoverage(results[0])
}

func (d *diagnosis) has(column string) bool { return d.table.others[column].name != "" }

func (d *diagnosis) isUnique(columns ...string) bool {
	return hasIndexOn(d.unique, columns)
}

// storedRecordColumns returns the columns that identify a record in the table as it is.
func (d *diagnosis) storedRecordColumns() []string {
	return recordColumns(!d.has(names[colID]))
}

// shapes returns the fields of the table's topics.
func (d *diagnosis) shapes() (all []*column.Shape) {
	for _, p := range d.partitions {
		if s := d.goal.Columns[p.Topic]; s != nil && !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	return all
}

// retypings returns the changes of types that the sink may make. A key column counts, although it is not null.
func (d *diagnosis) retypings() (all []retyping) {
	if d.goal.Migration != nil {
		return d.table.migratedTypes(d.goal.Migration)
	}
	for _, s := range d.shapes() {
		for _, f := range s.Fields {
			c, needed := d.table.retyping(f)
			if c.column.inKey = d.has(versionColumn) && slices.Contains(d.primary, c.column.name); c.column.inKey {
				c.column.notNull = false
			}
			if needed && d.sink.opts.Create && c.managed() && slices.Contains(d.goal.Retyped, f.Name) {
				all = append(all, c)
			}
		}
	}
	return all
}

// otherRows reports whether the table has typed rows and the sink writes bytes, or the reverse.
func (d *diagnosis) otherRows() bool {
	typed := d.has(column.Extra) || d.has(columnsFor(Typed)[colValue].name)
	if d.sink.opts.ValueAs == Typed {
		return d.has(names[colValue]) && !typed
	}
	return !d.has(names[colValue]) && typed
}

// otherForm returns the option with which the table's rows cannot be rewritten in place, or "".
func (d *diagnosis) otherForm() string {
	o, value := d.sink.opts, d.table.others[names[colValue]]
	switch {
	case d.otherRows():
		return "rows"
	case o.ValueAs != Typed && value.name != "" && !slices.Contains(columnsFor(o.ValueAs)[colValue].takes, receivers[value.receive]):
		return "value_as"
	case o.Latest == nil && d.has(versionColumn), o.Latest != nil && identifiesRecords(d.primary):
		return "keep"
	case o.Indexed != d.has(column.RowIndex):
		return "unnest"
	case d.sink.OmitsIDs() && d.has(names[colID]), !d.sink.OmitsIDs() && !d.has(names[colID]) && identifiesRecords(d.primary):
		return "metadata"
	case o.Latest == nil || d.primary == nil && !d.hasRows: // the first row brings the key
		return ""
	case d.goal.Rekeyed, len(o.Latest.Key) == 0 && d.primary == nil, len(o.Latest.Key) > 0 && !d.isUnique(d.table.columnNames(o.Latest.Key)...),
		slices.ContainsFunc(d.retypings(), func(c retyping) bool { return c.column.inKey }):
		return "key"
	}
	return ""
}

// compare finds the damage and the changes of an existing table.
func (d *diagnosis) compare() {
	t, o := d.table, d.sink.opts
	if o.ValueAs == Typed {
		t.metadata = o.policy().ForTable(func(name string) bool { return d.has(name) && !d.otherRows() })
	}
	if d.goal.Migration != nil {
		d.Replace, d.Changes = true, []string{fmt.Sprintf("table %s follows its source", t.name)}
		return
	}
	if option := d.otherForm(); option != "" {
		d.Replace, d.Changes = true, []string{fmt.Sprintf("table %s does not match the configured %s", t.name, option)}
		return
	}
	d.findDropped()
	if dropped := slices.DeleteFunc(slices.Clone(d.lacks), d.isNew); len(dropped) > 0 {
		d.Replace, d.Damage = !d.has(names[colID]) && !t.metadata.NoID || t.metadata.NoID && !d.hasOffsets(), []string{fmt.Sprintf("table %s lacks %s", t.name, columnList(dropped))}
		if !o.Create || !t.owned {
			d.Refusal = fmt.Sprintf("%s; have its owner run: %s;", d.Damage[0], addColumnsSQL(t, d.lacks))
		}
		if !d.goal.Whole {
			d.Damage = append(d.Damage, t.planFor(d.shapes(), true).renameHints()...)
		}
	}
	for _, c := range d.cleared() {
		if c.notNull && !t.omits(c.name) {
			d.Refusal = fmt.Sprintf("column %s of table %s cannot be cleared, because it is NOT NULL; drop the column or that constraint", c.name, t.name)
		}
	}
	if err := d.sink.checkRelaxable(t, d.requiredMetadata(), d.primary); err != nil {
		d.Refusal = err.Error()
	}
	if len(d.unmarked()) > 0 {
		d.Changes = []string{fmt.Sprintf("table %s now takes a query, and the columns of fields that it omits become null", t.name)}
	}
}

// isNew reports whether a column that the table lacks is newly declared, or has never been filled and comes from an edited
// query. In a replica, it may also come from records whose new key blocks their topic. Its absence is no damage.
func (d *diagnosis) isNew(c target) bool {
	neverFilled := len(d.table.claims) > 0 && d.table.claims[c.name] == unclaimed && !reservedColumn(c.name)
	if neverFilled && (d.goal.Whole && d.goal.Recomputed || d.sink.KeepsLatest()) {
		return true
	}
	return slices.ContainsFunc(d.goal.Filled, func(field string) bool { return c.name == field || c.name == shortname.Of(field) })
}

// cleared returns the columns whose values the goal removes.
func (d *diagnosis) cleared() (columns []found) {
	for _, field := range d.goal.Cleared {
		if c, ok := d.table.find(field); ok {
			columns = append(columns, c)
		}
	}
	return columns
}

// requiredMetadata returns the metadata columns among those that are NOT NULL.
func (d *diagnosis) requiredMetadata() (names []string) {
	for _, c := range d.cleared() {
		if c.notNull && d.table.omits(c.name) {
			names = append(names, c.name)
		}
	}
	return names
}

// clear removes those values from the rows of the sink's topics.
func (d *diagnosis) clear(ctx context.Context, ss *session) error {
	if required := d.requiredMetadata(); len(required) > 0 { // in its own transaction, because the lock excludes readers
		if _, err := ss.batch(ctx, append(begin(ss.timeout), sql("SET LOCAL lock_timeout = '5s'"), sql(dropNotNullSQL(d.table, required)), sql("COMMIT"))...); err != nil {
			return err
		}
	}
	if _, err := ss.batch(ctx, beginErase(ss.timeout)...); err != nil {
		return err
	}
	var changes, names []string
	for _, c := range d.cleared() {
		names = append(names, quote(c.name))
	}
	if len(names) > 0 {
		changes = append(changes, strings.Join(names, " = NULL, ")+" = NULL WHERE num_nonnulls("+strings.Join(names, ", ")+") > 0")
	}
	fields := slices.DeleteFunc(slices.Clone(d.goal.Cleared), d.table.omits)
	if len(fields) > 0 && d.hasExtra() {
		changes = append(changes, fmt.Sprintf("_extra = nullif(_extra - %[1]s::text[], '{}') WHERE _extra ?| %[1]s::text[]", literal(array(fields))))
	}
	for _, change := range changes {
		update := "UPDATE " + d.table.name.sql() + " SET " + change + " AND __kafka_topic = ANY ($1::text[])"
		if _, err := ss.scan(ctx, sql(update, array(record.TopicNames(d.partitions)))); err != nil {
			return err
		}
	}
	return ss.exec(ctx, "COMMIT")
}

// unmarked returns the columns that fields filled before the sink took a query. obsoleteColumns must know them, for
// this query or a later one.
func (d *diagnosis) unmarked() (columns []string) {
	if d.table == nil || !d.table.owned || !d.sink.opts.Derived || !d.goal.Reshaped || !d.goal.Edits(d.partitions) {
		return nil
	}
	fields := slices.Clone(d.goal.Obsolete)
	for _, s := range d.shapes() {
		for _, f := range s.Fields {
			fields = append(fields, f.Name)
		}
	}
	for _, field := range fields {
		if c, ok := d.table.find(field); ok && !c.added && !reservedColumn(c.name) && !slices.Contains(columns, c.name) {
			columns = append(columns, c.name)
		}
	}
	return columns
}

func (d *diagnosis) findDropped() {
	t, o := d.table, d.sink.opts
	var own []ownColumn
	for _, c := range o.columns(t.metadata) {
		own = append(own, c)
	}
	if o.Latest != nil {
		own = append(own, stateColumns...)
	}
	for _, c := range own {
		if !d.has(c.name) {
			d.lacks = append(d.lacks, target{c.name, c.sqlType})
		}
	}
	if d.hasRows && o.Create && t.owned { // otherwise a field may well have no column
		d.lacks = append(d.lacks, t.planFor(d.shapes(), true).missing...)
	}
}

// checkViews refuses to retype a column under a view that the sink cannot drop and create again, or while
// another column stores rows of the table.
func (d *diagnosis) checkViews(ctx context.Context, ss *session) error {
	for _, c := range d.retypings() {
		views, err := ss.viewsOn(ctx, d.table.name, c.column.name)
		if err != nil {
			return err
		}
		users, err := ss.query(ctx, rowTypeUserSQL, d.table.name.sql(), array(viewNames(views)))
		if err != nil {
			return err
		}
		if len(users) > 0 {
			d.Refusal = fmt.Sprintf("column %s of table %s cannot become %s, because the %s uses %s; drop the %[4]s, and create it again afterwards",
				c.column.name, d.table.name, c.to, users[0][0], users[0][1])
		}
		if i := slices.IndexFunc(views, func(v view) bool { return v.recreation == "" }); i >= 0 {
			d.Refusal = fmt.Sprintf("column %s of table %s cannot become %s under the view %s, which is materialized or has another owner; drop the view, and create it again afterwards",
				c.column.name, d.table.name, c.to, views[i].name)
		}
	}
	return nil
}

// Mend implements ability.Repairer.
func (r repairer) Mend(ctx context.Context, g ability.Goal) error {
	all, err := r.diagnose(ctx, g)
	for i := 0; i < len(all) && err == nil; i++ {
		err = all[i].mend(ctx)
		if err == nil && all[i].exists() && len(g.Cleared) > 0 {
			err = all[i].with(ctx, "clear columns of", all[i].clear)
		}
		if err == nil && all[i].exists() && g.Mask != nil {
			err = all[i].with(ctx, "mask the rows of", all[i].mask)
		}
		if err == nil && all[i].exists() && len(g.Filled) > 0 {
			err = all[i].with(ctx, "fill columns of", all[i].fill)
		}
	}
	return err
}

// mend creates what was dropped. The sink's coverage stays, and tells the rebuild which rows to write. The other
// writers of a dropped table lose theirs, as they would with an older backup.
func (d *diagnosis) mend(ctx context.Context) error {
	if !d.missing && len(d.lacks)+len(d.unmarked())+len(d.Chores) == 0 {
		return nil
	}
	s, t := d.sink, d.table
	script := "SET LOCAL lock_timeout = '5s'; "
	if d.missing {
		script += s.opts.tableDDL(t.name) + "UPDATE " + t.coverage.sql() + " SET table_name = " + literal(t.name.table) + d.ofTopics(t) + "; "
		script += "UPDATE " + t.coverage.sql() + " SET spans = '{}'" + d.ofOthers() + "; "
	}
	for _, c := range d.lacks {
		script += addColumnsSQL(t, []target{c}) + "; " + t.claimMoreSQL(c.name)
		if s.opts.Derived && !reservedColumn(c.name) {
			script += markAddedSQL(t, c.name)
		}
	}
	for _, name := range d.unmarked() {
		script += markAddedSQL(t, name)
	}
	if d.goal.AllowLoss {
		script += t.claimMoreSQL(d.overwritten...)
	}
	err := s.openSession(ctx, func(ss *session) error {
		if _, err := s.lockSchema(ctx, ss); err != nil {
			return err
		}
		if _, err := ss.dropStages(ctx, t.name, ""); err != nil {
			return err
		}
		if d.missing {
			if err := ss.withdrawTimes(ctx, t.name); err != nil {
				return err
			}
		}
		return ss.exec(ctx, script+"COMMIT")
	})
	if err != nil {
		return err
	}
	return s.Open(ctx)
}

// markAddedSQL appends addedComment to the comment of a column.
func markAddedSQL(t *table, column string) string {
	return "DO " + literal(fmt.Sprintf("BEGIN EXECUTE (SELECT format('COMMENT ON COLUMN %%s.%%I IS %%L', attrelid::regclass, attname, "+
		"concat_ws('; ', col_description(attrelid, attnum), %s)) FROM pg_catalog.pg_attribute WHERE attrelid = %s::regclass AND attname = %s); END",
		literal(addedComment), literal(t.name.sql()), literal(column))) + "; "
}
