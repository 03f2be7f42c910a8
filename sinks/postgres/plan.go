package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/shortname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// home says where the values of a kind go: the type of a column that twgd adds, which is wide enough
// that it never has to be altered, and the forms that an existing column may have.
type home struct {
	sqlType string
	takes   []format
}

var homes = [...]home{
	column.Bool:           {"boolean", []format{formatBool}},
	column.Int32:          {"bigint", []format{formatInt8, formatInt4, formatNumeric, formatFloat8}},
	column.Int64:          {"bigint", []format{formatInt8, formatNumeric}},
	column.Float32:        {"double precision", []format{formatFloat8, formatFloat4}},
	column.Float64:        {"double precision", []format{formatFloat8}},
	column.Decimal:        {"numeric", []format{formatNumeric}},
	column.Bytes:          {"bytea", []format{formatBytea}},
	column.Text:           {"text", []format{formatText}},
	column.UUID:           {"uuid", []format{formatUUID}},
	column.Date:           {"date", []format{formatDate}},
	column.Time:           {"time without time zone", []format{formatTime}},
	column.Timestamp:      {"timestamp with time zone", []format{formatTimestamp}},
	column.LocalTimestamp: {"timestamp without time zone", []format{formatLocalTimestamp}},
	column.JSON:           {"jsonb", []format{formatJSONB, formatJSON}},
	column.Struct:         {"jsonb", []format{formatJSONB, formatJSON}},
	column.List:           {"jsonb", []format{formatJSONB, formatJSON}},
	column.Map:            {"jsonb", []format{formatJSONB, formatJSON}},
}

// sqlTypeFor returns the type of the column that twgd adds for values of type t.
func sqlTypeFor(t column.Type) string {
	if t.Numeric {
		return homes[column.Decimal].sqlType
	}
	if t.Origin == column.Interval {
		return intervalType
	}
	return homes[t.Kind].sqlType
}

const intervalType = "interval"

// isHome reports whether twgd adds columns of an SQL type for all values of a kind.
func isHome(sqlType string) bool {
	return slices.ContainsFunc(homes[:], func(h home) bool { return h.sqlType == sqlType })
}

func (f *found) required() bool   { return f.notNull || f.typ.notNull }
func (f *found) hasDefault() bool { return f.filled || f.typ.filled }

// native reports whether values of kind k need no conversion for the column.
func (f *found) native(k column.Kind) bool { return slices.Contains(homes[k].takes, f.typ.format) }

// unwritable says why no value can be written to the column, or "".
func (f *found) unwritable() string {
	switch {
	case f.generated:
		return fmt.Sprintf("column %s is generated and cannot be written", f.name)
	case !f.insert:
		return fmt.Sprintf("permission denied: INSERT on column %s", f.name)
	}
	return ""
}

// reservedColumn reports whether a column is closed to the fields of records.
func reservedColumn(name string) bool {
	return name == column.Extra || strings.HasPrefix(name, "_twg_") || strings.HasPrefix(name, "__kafka_")
}

// target is a column of the table that rows are written to.
type target struct{ name, sqlType string }

// plan says which columns of the table take the values of a load.
type plan struct {
	columns []found        // that a field can be written to
	index   map[string]int // of columns, by name
	mapped  []bool         // for each column: a field of some shape has it
	extra   *found         // the column column.Extra; nil if the table has none
	shapes  []places       // for each shape of the load's values

	// keepsDefaults means that a column with a default is not written if a record leaves it unchanged. An existing
	// row then keeps its value, and a new one gets the default.
	keepsDefaults bool
}

// spills reports whether a value that does not fit c goes to column.Extra. Otherwise its row is rejected.
// A column that is narrower than those twgd creates is a constraint that its designer wants enforced.
func (p *plan) spills(c *found, m mismatch) bool {
	return p.extra != nil && !c.required() && (m == wrongKind || isHome(c.sqlType) || c.usualInterval)
}

// places says where the fields of one shape go.
type places struct {
	shape   *column.Shape
	members []member       // for each field
	sources []source       // for each column of the plan
	owned   map[string]int // the column of each field, or noField
	checked []int          // columns in which a row may not fit, or may need the default
	extra   []int          // fields without a column
	loose   int            // the field column.Extra, or noField

	envelope *envelope // nil unless the table keeps the latest rows
}

// source is the field that a column takes.
type source struct {
	field    int  // or noField
	direct   bool // the column holds every value of the field's type
	text     bool // the field and the column are both text
	document document
}

const noField = keyed.NoField

// planner makes a plan.
type planner struct {
	table      *table
	adds       bool
	plan       plan
	missing    []target          // columns that could be added
	fullNames  map[string]string // the fields of those whose names are shortened
	left       []string          // fields that have no column, nor one of column.Extra
	faults     []string          // reasons that block the sink
	doubts     []string          // faults, except that a record may have a value of another type in column.Extra
	collisions []collision
}

// planFor makes the plan for values of these shapes. If adds is set, columns may be added.
func (t *table) planFor(shapes []*column.Shape, adds bool) *planner {
	p := &planner{table: t, adds: adds, fullNames: map[string]string{}, plan: plan{index: map[string]int{}}}
	p.plan.keepsDefaults = t.latest != nil && t.likeJDBC()
	changes := slices.ContainsFunc(shapes, func(s *column.Shape) bool { return keyed.EnvelopeField(s, column.Operation) != noField })
	for _, name := range slices.Sorted(maps.Keys(t.others)) {
		c := t.others[name]
		c.typ.changes = changes || t.likeJDBC()
		p.column(c)
	}
	p.plan.mapped = make([]bool, len(p.plan.columns))
	for _, s := range shapes {
		p.shape(s)
	}
	p.checkRequired(shapes)
	for _, list := range []*[]string{&p.left, &p.faults} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return p
}

func (p *planner) column(c found) {
	switch fault := c.unwritable(); {
	case c.name != column.Extra:
		if fault == "" && (!reservedColumn(c.name) || c.name == column.RowIndex && p.table.indexed) {
			p.plan.index[c.name] = len(p.plan.columns)
			p.plan.columns = append(p.plan.columns, c)
		}
	case fault != "":
		p.faults = append(p.faults, fault)
	case !c.native(column.JSON):
		p.faults = append(p.faults, fmt.Sprintf("column %s is %s, expected jsonb", c.name, c.sqlType))
	default:
		p.plan.extra = &c
	}
}

// checkRequired blocks the sink, instead of rejecting every row, if no record can fill a required column.
func (p *planner) checkRequired(shapes []*column.Shape) {
	if !slices.ContainsFunc(shapes, func(s *column.Shape) bool { return len(s.Fields) > 0 && s.Fields[0].ID < column.FirstAddedID }) ||
		slices.ContainsFunc(shapes, func(s *column.Shape) bool { return s.Index(column.Extra) >= 0 }) {
		return
	}
	for k, c := range p.plan.columns {
		if c.required() && !c.hasDefault() && !p.plan.mapped[k] {
			p.faults = append(p.faults, fmt.Sprintf("column %s is not null and has no default, and no field has its name", c.name))
		}
	}
}

func (p *planner) shape(s *column.Shape) {
	at := places{shape: s, loose: s.Index(column.Extra), owned: map[string]int{}, envelope: p.envelopeOf(s),
		members: newDocument(column.Type{Kind: column.Struct, Fields: s.Fields}, formatJSON).members,
		sources: slices.Repeat([]source{{field: noField}}, len(p.plan.columns))}
	for i, f := range s.Fields {
		if _, namesake := at.owned[f.Name]; !namesake { // a part of a change may be named like a field
			at.owned[f.Name] = noField
		}
		if k, ok := p.columnOf(f.Name); ok && !at.envelope.has(i) {
			p.contend(&at, k, i)
		}
	}
	for i, f := range s.Fields {
		if i != at.loose && !at.envelope.has(i) && at.owned[f.Name] == noField && !p.byAlias(&at, i) {
			at.extra = append(at.extra, i)
			p.homeless(f)
		}
	}
	for k := range at.sources {
		p.connect(&at, k)
	}
	p.plan.shapes = append(p.plan.shapes, at)
}

func (p *planner) columnOf(field string) (int, bool) {
	c, _ := p.table.find(field)
	k, ok := p.plan.index[c.name]
	return k, ok && (c.name != column.RowIndex || field == c.name)
}

// contend gives column k to field i unless an earlier field has it. The order of a shape's fields is
// stored and never changes, so a column keeps its meaning. The exception is a column whose type and name
// both show that it was made for the later field.
func (p *planner) contend(at *places, k, i int) {
	c, f := &p.plan.columns[k], at.shape.Fields[i]
	if earlier := at.sources[k].field; earlier != noField {
		first := at.shape.Fields[earlier]
		if f.Name != c.name || !c.native(f.Type.Kind) || c.native(first.Type.Kind) {
			p.collisions = append(p.collisions, collision{c.name, first.Name, f.Name})
			return
		}
		p.collisions = append(p.collisions, collision{c.name, f.Name, first.Name})
		at.owned[first.Name] = noField
	}
	at.sources[k].field, at.owned[f.Name] = i, k
}

// byAlias gives field i a free column that has one of its other names.
func (p *planner) byAlias(at *places, i int) bool {
	for _, alias := range at.shape.Fields[i].Aliases {
		if k, ok := p.columnOf(alias); ok && at.sources[k].field == noField {
			p.contend(at, k, i)
			return true
		}
	}
	return false
}

// homeless handles a field without a column.
func (p *planner) homeless(f column.Field) {
	added := p.table.columnFor(f)
	if p.table.likeJDBC() {
		added.sqlType += jdbcDefault(f.Type)
	}
	switch c, known := p.table.find(f.Name); {
	case !known && !strings.Contains(f.Name, "\x00") && p.add(added):
		if added.name != strings.ToLower(f.Name) && added.name != f.Name {
			p.fullNames[added.name] = f.Name
		}
	case p.plan.extra != nil:
	case known && c.unwritable() != "":
		p.faults = append(p.faults, c.unwritable())
	default:
		p.left = append(p.left, f.Name)
	}
}

// connect prepares the source of column k.
func (p *planner) connect(at *places, k int) {
	c, from := &p.plan.columns[k], &at.sources[k]
	if from.field == noField {
		if c.required() || c.hasDefault() {
			at.checked = append(at.checked, k)
		}
		return
	}
	t := at.shape.Fields[from.field].Type
	p.plan.mapped[k] = true
	c.usualInterval = c.sqlType == intervalType && t.Origin == column.Interval
	from.direct, from.document = c.native(t.Kind) && !c.typ.limited(), newDocument(t, c.typ.format)
	from.text = t.Kind == column.Text && !t.Numeric && c.typ.format == formatText
	if !from.direct || c.required() || p.plan.keepsDefaults && c.hasDefault() {
		at.checked = append(at.checked, k)
	}
	// A table that was taken over has readers, for whom a column must not silently become null.
	if strict := p.table.latest != nil || p.table.likeJDBC(); !c.typ.mayHold(t.Kind) && (strict || !p.plan.spills(c, wrongKind)) {
		list := &p.faults
		if at.loose != noField && !strict {
			list = &p.doubts
		}
		*list = append(*list, fmt.Sprintf("column %s is %s, expected %s", c.name, c.sqlType, sqlTypeFor(t)))
	}
}

// mostColumns leaves room below the 1,600 columns of a table, which count those that were dropped.
const mostColumns = 1400

// add notes a column that could be added. It returns false if that name is not possible, or wanted for
// another type already.
func (p *planner) add(c target) bool {
	i := slices.IndexFunc(p.missing, func(m target) bool { return m.name == c.name })
	if i >= 0 {
		return p.missing[i] == c
	}
	possible := c.name != "" && !reservedColumn(c.name)
	if !p.adds || !possible || len(p.table.columns)+len(p.table.others)+len(p.missing) >= mostColumns {
		return false
	}
	p.missing = append(p.missing, c)
	return true
}

// Plan implements sinks.Selective.
func (s *Sink) Plan(shape *column.Shape) ([]sinks.Place, error) { return s.planIn(s.table(), shape) }

// newTable describes the table that Open would create.
func (s *Sink) newTable() *table {
	extra := found{name: column.Extra, sqlType: "jsonb", typ: valueType{format: formatJSONB}, insert: true}
	t := &table{name: s.name, owned: true, layout: s.expectedLayout(), latest: s.opts.Latest, indexed: s.opts.Indexed, others: map[string]found{column.Extra: extra}}
	t.source.jdbc = s.opts.source.jdbc
	if t.indexed {
		t.others[column.RowIndex] = found{name: column.RowIndex, sqlType: "integer", typ: valueType{format: formatInt4}, insert: true}
	}
	return t
}

func (s *Sink) planIn(t *table, shape *column.Shape) (out []sinks.Place, err error) {
	if t == nil {
		t = s.newTable()
	}
	p := t.planFor([]*column.Shape{shape}, s.opts.Create)
	for i, f := range shape.Fields {
		if f.Name != column.Extra && !p.plan.shapes[0].envelope.has(i) {
			out = append(out, p.place(f, shape.Fields[:i]))
		}
	}
	if len(p.missing) > 0 && !t.owned {
		return out, s.notOwner(t, p.missing)
	}
	if err := s.checkKeyFields(t, &p.plan.shapes[0]); err != nil {
		return out, err
	}
	p.faults = append(p.faults, p.doubts...)
	return out, s.faulty(p)
}

// place describes where a field of the plan's only shape goes.
func (p *planner) place(f column.Field, earlier []column.Field) sinks.Place {
	if k := p.plan.shapes[0].owned[f.Name]; k != noField {
		if c := &p.plan.columns[k]; c.typ.mayHold(f.Type.Kind) || !p.plan.spills(c, wrongKind) {
			return sinks.Place{Field: f, Column: c.name + " " + c.sqlType}
		}
	}
	next := slices.IndexFunc(p.missing, func(m target) bool { return m.name == p.table.columnFor(f).name })
	taken := slices.ContainsFunc(earlier, func(o column.Field) bool {
		return strings.EqualFold(o.Name, f.Name) && p.plan.shapes[0].owned[o.Name] == noField
	})
	switch {
	case next >= 0 && !taken:
		return sinks.Place{Field: f, Column: p.missing[next].name + " " + p.missing[next].sqlType, New: true}
	case p.plan.extra != nil:
		return sinks.Place{Field: f, Column: column.Extra}
	}
	return sinks.Place{Field: f}
}

// faulty returns an error if columns of the table contradict their fields.
func (s *Sink) faulty(p *planner) error {
	if len(p.faults) == 0 {
		return nil
	}
	remedy := "declare the field under decode.value.columns"
	if s.opts.Derived {
		remedy = "change the query"
	}
	return s.blocks("table %s: %s; alter the column, or %s", p.table.name, strings.Join(p.faults, "; "), remedy)
}

// find returns the column that takes a field: that of the same name, or the one that twgd adds for it.
func (t *table) find(field string) (found, bool) {
	if f, ok := t.others[field]; ok {
		return f, true
	}
	if t.source.column(shortname.Of(field)) != nil {
		return found{}, false
	}
	f, ok := t.others[shortname.Of(field)]
	return f, ok
}

// planned returns the plan for a load. It adds the columns that the table lacks, if it may.
func (s *Sink) planned(ctx context.Context, l *load) (*table, *plan, error) {
	shapes := l.shapes()
	t := s.table()
	p := t.planFor(shapes, s.opts.Create)
	if len(p.missing) > 0 && t.latest != nil {
		if err := l.checkKeysFirst(ctx, t, &p.plan); err != nil {
			return nil, nil, err
		}
	}
	if len(p.missing) > 0 {
		if err := s.addColumns(ctx, t, p.missing, p.fullNames); err != nil {
			return nil, nil, err
		}
		for _, hint := range p.renameHints() {
			if l.rewrite == nil {
				s.opts.Log.Warn("added a column; "+hint, "table", t.name.String(), "event", true)
			}
		}
		if err := s.Open(ctx); err != nil {
			return nil, nil, err
		}
		t = s.table()
		p = t.planFor(shapes, false)
	}
	if err := s.faulty(p); err != nil {
		return nil, nil, err
	}
	s.tellLeft(t, p.left)
	s.tellCollisions(t, p.collisions)
	return t, &p.plan, nil
}

// addColumns adds columns that may be null, which changes nothing but the catalogue. Whoever waits for
// the table's lock holds up all that come later, so it waits only briefly and is tried again.
func (s *Sink) addColumns(ctx context.Context, t *table, columns []target, fullNames map[string]string) error {
	if !t.owned {
		return s.notOwner(t, columns)
	}
	return s.session(ctx, "add columns to "+t.name.String(), func(ss *session) error {
		existing, err := ss.query(ctx, typesSQL, t.name.sql())
		if err != nil {
			return err
		}
		steps := append(begin(ss.timeout), sql("SET LOCAL lock_timeout = '200ms'"), sql(addColumnsSQL(t, columns)))
		var added []string
		for _, c := range columns {
			if slices.ContainsFunc(existing, func(r [][]byte) bool { return string(r[0]) == c.name }) {
				continue // the user may have added it since Open
			}
			added = append(added, c.name)
			comment := fullNames[c.name]
			if s.opts.Derived { // see obsoleteColumns
				comment = addedComment
			}
			if comment != "" {
				steps = append(steps, sql("COMMENT ON COLUMN "+t.name.sql()+"."+quote(c.name)+" IS "+literal(comment)))
			}
		}
		if _, err := ss.batch(ctx, steps...); err != nil {
			return err
		}
		if err := ss.exec(ctx, t.claimMoreSQL(added...)); err != nil {
			return err
		}
		return commitColumns(ctx, ss, t)
	})
}

func addColumnsSQL(t *table, columns []target) string {
	var parts []string
	for _, c := range columns {
		parts = append(parts, "ADD COLUMN IF NOT EXISTS "+quote(c.name)+" "+c.sqlType)
	}
	return "ALTER TABLE " + t.name.sql() + " " + strings.Join(parts, ", ")
}

// shapes returns those of the load's rows.
func (l *load) shapes() (all []*column.Shape) {
	for _, v := range l.values {
		all = append(all, v.Shape())
	}
	return all
}
