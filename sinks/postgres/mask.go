package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// One transaction masks the rows of a table, and adds a row to marksTable for each of its topics. A later attempt finds
// those rows and changes nothing. They do not name the table, so that they stay valid if it is renamed.
const (
	marksTable   = "_twg_marks"
	marksColumns = "stream text NOT NULL, sink text NOT NULL, topic text NOT NULL, mark text NOT NULL, PRIMARY KEY (stream, sink, topic, mark)"
)

func (d *diagnosis) maskMark() string { return fmt.Sprint("mask ", d.goal.Mask.ID) }

// maskedColumns returns the masks of the table's topics.
func (d *diagnosis) maskedColumns() []ability.MaskedColumn {
	topics := record.TopicNames(d.partitions)
	return slices.DeleteFunc(slices.Clone(d.goal.Mask.Columns), func(c ability.MaskedColumn) bool { return !slices.Contains(topics, c.Topic) })
}

func (d *diagnosis) hasExtra() bool { return d.table.others[column.Extra].sqlType == "jsonb" }

// awaitsType reports whether a masked column gets another type after the mask.
func (d *diagnosis) awaitsType(c ability.MaskedColumn) bool {
	return !c.Removes() && slices.ContainsFunc(d.retypings(), func(r retyping) bool { return r.field == c.Name })
}

// checkMask sets d.Masked and d.Unmaskable.
func (d *diagnosis) checkMask(ctx context.Context, ss *session) error {
	t := d.table
	results, err := ss.batch(ctx, sql(optionalAccessSQL, t.name.schema, marksTable), sql("SELECT 1 FROM "+t.coverage.sql()+d.ofOthers()+" LIMIT 1"))
	if err != nil {
		return err
	}
	access := results[0].Rows[0]
	exists, allowed := string(access[0]) == "t", string(access[1]) == "t"
	d.Masked = exists && !allowed
	if exists && allowed {
		marks, err := ss.query(ctx, "SELECT 1 FROM "+t.side(marksTable)+" WHERE mark = $1 LIMIT 1", d.maskMark())
		if err != nil {
			return err
		}
		d.Masked = len(marks) > 0
	}
	foreign := results[1].Rows
	if len(foreign) == 0 && d.hasOffsets() && !t.others[names[colOffset]].notNull {
		foreign, err = ss.scan(ctx, sql("SELECT 1 FROM "+t.name.sql()+" WHERE __kafka_offset IS NULL LIMIT 1"))
	}
	required := slices.DeleteFunc(d.nulledColumns(), func(c found) bool { return !c.notNull })
	switch {
	case !allowed:
		d.Unmaskable = fmt.Sprintf("twgd cannot write the table %s, which records the mask; grant CREATE on its schema, or access to that table", name{t.name.schema, marksTable})
	case len(foreign) > 0 || !d.hasOffsets():
		d.Unmaskable = fmt.Sprintf("table %s may have rows that this sink did not write", t.name)
	case len(required) > 0:
		d.Unmaskable = fmt.Sprintf("column %s of table %s is NOT NULL; drop the column or that constraint", required[0].name, t.name)
	case !d.hasExtra() && slices.ContainsFunc(d.maskedColumns(), d.awaitsType):
		d.Unmaskable = fmt.Sprintf("the mask changes the type of a column, which needs the jsonb column %s in table %s", column.Extra, t.name)
	}
	return err
}

// mask applies the goal's mask, unless it was committed before.
func (d *diagnosis) mask(ctx context.Context, ss *session) error {
	s, t := d.sink, d.table
	if _, err := s.lockSchema(ctx, ss); err != nil {
		return err
	}
	if _, err := ss.useOptional(ctx, name{t.name.schema, marksTable}, marksColumns, true); err != nil {
		return err
	}
	if err := ss.exec(ctx, "COMMIT"); err != nil {
		return err
	}
	if _, err := ss.batch(ctx, beginConversion(ss.timeout)...); err != nil {
		return err
	}
	// The insert waits for the transaction of an earlier attempt that the server has not ended yet.
	unmasked, err := ss.scan(ctx, sql("INSERT INTO "+t.side(marksTable)+" SELECT $1, $2, unnest($3::text[]), $4 ON CONFLICT DO NOTHING RETURNING topic",
		s.opts.Stream, s.opts.Sink, array(record.TopicNames(d.partitions)), d.maskMark()))
	if err != nil {
		return err
	}
	for _, c := range d.maskedColumns() {
		if !slices.ContainsFunc(unmasked, func(row [][]byte) bool { return string(row[0]) == c.Topic }) {
			continue
		}
		if err := d.maskColumn(ctx, ss, c); err != nil {
			return fmt.Errorf("column %s: %w", c.Name, err)
		}
	}
	return ss.exec(ctx, "COMMIT")
}

// maskColumn masks one column in the rows of one topic, and removes its field from _extra.
func (d *diagnosis) maskColumn(ctx context.Context, ss *session, c ability.MaskedColumn) error {
	if c.Removes() {
		return d.removeValues(ctx, ss, c)
	}
	t := d.table
	stored, hasColumn := t.find(c.Name)
	values := retyping{table: t, column: stored, field: c.Name, to: homes[c.Type.Kind].sqlType, where: d.maskedRowsSQL(c)}
	var inputs []string
	if hasColumn {
		inputs = append(inputs, values.jsonSQL())
	}
	if d.hasExtra() { // an earlier change of the column's type may have moved the value
		inputs = append(inputs, "_extra -> "+literal(c.Name), "_extra -> "+literal(c.Field.Name))
	}
	if len(inputs) == 0 {
		return nil
	}
	values.source = "coalesce(" + strings.Join(inputs, ", ") + ", 'null')" // the mask of null need not be null
	if err := ss.maskValues(ctx, values, c); err != nil {
		return err
	}
	masked := convertedFunc + "(" + values.source + ")"
	extra := extraWithoutSQL(c)
	if !hasColumn || d.awaitsType(c) { // the value waits in _extra, from where Retype restores it
		member := "jsonb_strip_nulls(jsonb_build_object(" + literal(c.Name) + ", " + toJSONSQL(masked, values.to) + "))"
		extra = "nullif(coalesce(" + extra + ", '{}') || " + member + ", '{}')"
		masked = "NULL"
	}
	var changes []string
	if hasColumn {
		changes = append(changes, quote(stored.name)+" = "+masked)
	}
	if d.hasExtra() {
		changes = append(changes, "_extra = "+extra)
	}
	return ss.execLong(ctx, "UPDATE "+t.name.sql()+" SET "+strings.Join(changes, ", ")+" WHERE "+values.where+"; "+dropConversions)
}

// extraWithoutSQL returns the value of _extra without the field of a masked column.
func extraWithoutSQL(c ability.MaskedColumn) string {
	return fmt.Sprintf("(SELECT jsonb_object_agg(key, value) FROM jsonb_each(_extra) WHERE lower(key) <> ALL (%s::text[]))", literal(strings.ToLower(array(c.Keys()))))
}

// nulledBy returns the column whose values a mask makes null, if the table has it.
func (d *diagnosis) nulledBy(c ability.MaskedColumn) (found, bool) {
	stored, exists := d.table.find(c.Name)
	return stored, exists && c.Removes() && !c.OnlyInExtra && !stored.generated
}

// nulledColumns returns the columns whose values the goal's mask makes null.
func (d *diagnosis) nulledColumns() (columns []found) {
	if d.goal.Mask == nil {
		return nil
	}
	for _, c := range d.maskedColumns() {
		if stored, nulled := d.nulledBy(c); nulled {
			columns = append(columns, stored)
		}
	}
	return columns
}

// removeValues is maskColumn for a mask that makes all values null.
func (d *diagnosis) removeValues(ctx context.Context, ss *session, c ability.MaskedColumn) error {
	var changes, differs []string
	if stored, nulled := d.nulledBy(c); nulled {
		changes = append(changes, quote(stored.name)+" = NULL")
		differs = append(differs, "num_nonnulls("+quote(stored.name)+") > 0")
	}
	if d.hasExtra() && c.Name != column.Extra {
		changes = append(changes, "_extra = "+extraWithoutSQL(c))
		differs = append(differs, "_extra IS DISTINCT FROM "+extraWithoutSQL(c))
	}
	if len(changes) == 0 {
		return nil
	}
	return ss.execLong(ctx, "UPDATE "+d.table.name.sql()+" SET "+strings.Join(changes, ", ")+" WHERE "+d.maskedRowsSQL(c)+" AND ("+strings.Join(differs, " OR ")+")")
}

// maskedRowsSQL returns the condition for the rows to which the mask of a column applies.
func (d *diagnosis) maskedRowsSQL(c ability.MaskedColumn) string {
	spans := map[string]string{} // by the number of a partition
	for p, set := range c.Offsets {
		spans[number(p)] = formatSpans(set)
	}
	cases := ""
	for _, p := range d.partitions {
		if p.Topic == c.Topic && spans[number(p)] != "" {
			cases += fmt.Sprintf(" WHEN __kafka_partition = %s THEN __kafka_offset <@ ANY (%s::int8range[])", number(p), literal(spans[number(p)]))
		}
	}
	condition := "CASE WHEN __kafka_topic <> " + literal(c.Topic) + " THEN false" + cases + " END"
	if tombstone := columnsFor(Typed)[colValue].name; d.has(tombstone) {
		condition += " AND " + tombstone + " IS NOT TRUE"
	}
	return condition
}

// maskValues is convertValues with the mask of a column.
func (s *session) maskValues(ctx context.Context, values retyping, c ability.MaskedColumn) error {
	mask, err := c.Compile(ctx)
	if err != nil {
		return err
	}
	var failure error
	_, err = s.convertValues(ctx, values, c.Type.Kind, func(value []byte) (masked column.Value, ok bool) {
		if failure == nil {
			masked, failure = mask(value)
		}
		return masked, failure == nil
	})
	if failure != nil {
		return failure
	}
	return err
}

// fill moves the values of newly declared columns out of _extra.
func (d *diagnosis) fill(ctx context.Context, ss *session) error {
	if err := d.examine(ctx, ss); err != nil || !d.exists() || !d.hasExtra() { // mend has added the columns
		return err
	}
	if _, err := ss.batch(ctx, beginConversion(ss.timeout)...); err != nil {
		return err
	}
	for _, topic := range record.TopicNames(d.partitions) {
		shape := d.goal.Columns[topic]
		for i := 0; shape != nil && i < len(shape.Fields); i++ {
			f := shape.Fields[i]
			c, unsuitable := d.table.retyping(f)
			if !slices.Contains(d.goal.Filled, f.Name) || c.table == nil || unsuitable {
				continue
			}
			convert, err := d.goal.Convert(f)
			if err != nil {
				return err
			}
			c.where = "__kafka_topic = " + literal(topic)
			if err := ss.restoreMisfits(ability.WithConverter(ctx, convert), c, f.Type.Kind); err != nil {
				return err
			}
		}
	}
	return ss.exec(ctx, dropConversions+"COMMIT")
}
