// Package convert gives decoded rows the types of an existing table's columns. It does no I/O.
//
// A value is converted only if it stays the same. Any other is a misfit: its column is null, or has the parts
// that fit, and the whole value is in the column _extra. docs/internals/adr/0056-iceberg-converts-in-the-sink.md has the reasons.
package convert

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Converter converts rows of one shape for one version of a table. It is safe for concurrent use.
type Converter struct {
	shape  *column.Shape
	table  *mapping.Table
	alters bool // the sink may add and widen columns
	open   bool // records may have fields that the shape lacks, in column.Extra
	stored bool // see ForStored
	closed bool // see mapping.Table.Closed

	onGrowth func(*plan) // is called with mu held; may be nil

	mu   sync.Mutex
	plan *plan
}

// New returns a Converter. alters says whether the sink may add and widen columns.
func New(shape *column.Shape, table *mapping.Table, alters bool) *Converter {
	c := &Converter{shape: shape, table: table, alters: alters, open: shape.Index(column.Extra) >= 0, closed: table.Closed()}
	c.plan = c.newPlan(nil, false)
	return c
}

// Shape returns the shape of the rows that were converted last. It is the original one if they needed no conversion.
func (c *Converter) Shape() *column.Shape { return c.current().shape }

// ShapeKeeping is like Shape, but has each field for which another version of the table has a column, even if this
// version would leave it out.
func (c *Converter) ShapeKeeping(other *mapping.Table) *column.Shape {
	var kept []string
	for _, i := range c.current().omitted {
		if name := c.shape.Fields[i].Name; other.Has(name) {
			kept = append(kept, name)
		}
	}
	if len(kept) == 0 {
		return c.Shape()
	}
	return c.grow(kept, false).shape
}

// Outdated reports whether the rows would have other types for another version of the table.
func (c *Converter) Outdated(table *mapping.Table) bool {
	p := c.current()
	now := New(c.shape, table, c.alters).newPlan(p.wanted, p.addsExtra)
	return !reflect.DeepEqual(p.shape, now.shape) || !slices.EqualFunc(p.slots, now.slots, func(a, b slot) bool { return (a.admits == nil) == (b.admits == nil) })
}

// plan says where each column of the converted rows comes from. It grows with the rows, so that files have
// only those of the table's columns that the stream fills.
type plan struct {
	shape *column.Shape
	slots []slot // for each field of shape
	extra int    // the field column.Extra, or -1

	omitted   []int          // the fields of the original shape that get no column, or none yet
	wanted    []string       // the names in column.Extra, in the keys of deletes or of omitted fields that were given a slot
	addsExtra bool           // column.Extra is not in the original shape
	byName    map[string]int // the slots
	taken     map[int]bool   // the ids of the columns that have a slot
	vacant    bool           // some column of the user's has no slot

	checks []mapping.Check
	byID   map[int]int // the slots, by the ids of their columns
}

// slot is a top-level column of the converted rows.
type slot struct {
	target
	column string // its name in the table; empty if the table lacks it
	field  int    // of the original shape, or -1
	key    int    // the field of column.Key that fills it in a delete, or -1
	loose  bool   // it takes the member of column.Extra with its name
	roomy  bool   // it could, since the column holds values that the field cannot

	admits   mapping.Limit     // nil if the column holds every value of its type
	generate mapping.Generator // nil unless the column is generated
}

func (c *Converter) current() *plan {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.plan
}

// grow replaces the plan with one that also has slots for these names, and column.Extra if addExtra is set.
func (c *Converter) grow(wanted []string, addExtra bool) *plan {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.plan
	c.plan = c.newPlan(slices.Concat(old.wanted, wanted), addExtra || old.addsExtra)
	if reflect.DeepEqual(c.plan.shape, old.shape) {
		c.plan.shape = old.shape // so that the rows share a file
	}
	if c.onGrowth != nil {
		c.onGrowth(c.plan)
	}
	return c.plan
}

func (c *Converter) newPlan(wanted []string, addsExtra bool) *plan {
	p := &plan{shape: &column.Shape{Version: c.shape.Version}, addsExtra: addsExtra, byName: map[string]int{}, taken: map[int]bool{}}
	columns := c.table.Schema().Fields()
	for i, at := range c.table.Match(columns, names(c.shape.Fields)) {
		f := c.shape.Fields[i]
		if at < 0 && !metacol.Own(f.Name) && (c.closed || c.table.AddsOnlyFilled()) {
			if !slices.Contains(wanted, f.Name) {
				p.omitted = append(p.omitted, i)
				continue
			}
			p.wanted = append(p.wanted, f.Name)
		}
		if f.Type.Kind == column.Time && (at < 0 || mapping.ValueType(columns[at].Type).Kind == column.Int64) {
			p.addTime(f, slot{target: unchanged(f.Type), field: i}, wanted)
			if added := &p.slots[len(p.slots)-1]; at >= 0 {
				added.column = columns[at].Name
				added.required = columns[at].Required
				p.taken[columns[at].ID] = true
			}
			continue
		}
		if at < 0 || metacol.Own(f.Name) {
			p.add(f, slot{target: unchanged(f.Type), field: i})
			continue
		}
		s, stored := slot{target: c.targetFor(f.Type, columns[at]), column: columns[at].Name, field: i}, mapping.ValueType(columns[at].Type)
		s.roomy = !isNested(f.Type) && (s.converts || widens(f.Type, stored) || f.Type.Kind == column.LocalTimestamp && takes(stored, f.Type))
		if s.loose = s.roomy && slices.Contains(wanted, f.Name); s.loose {
			s.target, _ = exactly(columns[at])
			p.wanted = append(p.wanted, f.Name)
		}
		p.add(f, s)
		p.taken[columns[at].ID] = true
	}
	for _, name := range wanted {
		if col, ok := c.vacantColumn(p, name); ok {
			p.addLoose(name, col)
			p.wanted = append(p.wanted, name)
		}
	}
	for _, col := range columns {
		// Any record may have the field, so one that lacks it is rejected. A default applies until a record has it.
		if _, ok := c.vacantColumn(p, col.Name); ok && col.Required && col.WriteDefault == nil && c.open {
			p.addLoose(col.Name, col)
		} else if ok {
			p.vacant = true
		}
	}
	c.connectChecks(p)
	for i := range p.slots {
		if s := &p.slots[i]; s.column != "" {
			s.admits = c.table.LimitOf(p.shape.Fields[i])
			s.converts = s.converts || s.admits != nil
		}
	}
	if addsExtra {
		extra := column.Field{Name: column.Extra, Type: column.Type{Kind: column.JSON}}
		p.add(extra, slot{target: unchanged(extra.Type), field: -1})
	}
	p.extra = p.shape.Index(column.Extra)
	if len(p.omitted) == 0 && len(p.slots) == len(c.shape.Fields) && !slices.ContainsFunc(p.slots, func(s slot) bool { return s.converts }) {
		p.shape = c.shape
	}
	c.connectKey(p)
	return p
}

func (p *plan) add(f column.Field, s slot) {
	f.Type, s.key = s.typ, -1
	p.byName[f.Name] = len(p.slots)
	p.shape.Fields, p.slots = append(p.shape.Fields, f), append(p.slots, s)
}

// addTime adds a field of times whose column has, or will have, microseconds. It also holds the times that are outside a day.
func (p *plan) addTime(f column.Field, s slot, wanted []string) {
	s.roomy = true
	s.loose = slices.Contains(wanted, f.Name)
	if s.loose {
		s.target = target{typ: column.Type{Kind: column.Int64}, converts: true, micros: true}
		p.wanted = append(p.wanted, f.Name)
	}
	p.add(f, s)
}

func (p *plan) addLoose(name string, col iceberg.NestedField) {
	t, _ := exactly(col)
	p.add(column.Field{Name: name}, slot{target: t, column: col.Name, field: -1, loose: true})
	p.taken[col.ID] = true
}

// vacantColumn returns the column for a name that is not a field of the shape, if no slot has it yet.
func (c *Converter) vacantColumn(p *plan, name string) (iceberg.NestedField, bool) {
	col, ok := c.table.Column(name)
	if _, has := p.byName[name]; !ok || has || p.taken[col.ID] || metacol.Own(col.Name) || metacol.Own(name) || strings.EqualFold(col.Name, column.Key) {
		return col, false
	}
	_, ok = exactly(col)
	return col, ok
}

// wants reports whether the plan must grow for a member of column.Extra.
func (c *Converter) wants(p *plan, name string) bool {
	if i, ok := p.byName[name]; ok {
		s := &p.slots[i]
		return s.roomy && !s.loose || s.loose && !slices.Contains(p.wanted, name)
	}
	_, ok := c.vacantColumn(p, name)
	return ok || c.guessed(p, name)
}

// guessed reports whether the column for a name has a slot only because it is required, under another spelling.
func (c *Converter) guessed(p *plan, name string) bool {
	col, ok := c.table.Column(name)
	i, has := p.byName[col.Name]
	return ok && has && p.slots[i].field < 0 && p.slots[i].loose && !slices.Contains(p.wanted, col.Name)
}

// added returns the index of a field that the decoder adds to those of the value, or -1.
func (c *Converter) added(name string) int {
	return slices.IndexFunc(c.shape.Fields, func(f column.Field) bool { return f.Name == name && f.ID >= column.FirstAddedID })
}

// wholeKey is the only field of a decoded key that is not a record or an object.
const wholeKey = "value"

// keyFields returns, for each field of column.Key, the name of the field that it fills in a delete, or "".
// In change events that is every field. A plain tombstone fills only required columns.
func (c *Converter) keyFields() []string {
	at := c.added(column.Key)
	if at < 0 {
		return nil
	}
	fields, schema := c.shape.Fields[at].Type.Fields, c.table.Schema()
	out := names(fields)
	if own := slices.DeleteFunc(names(fields), metacol.Own); len(own) == 1 && own[0] == wholeKey {
		identifier := ""
		if ids := schema.IdentifierFieldIDs; len(ids) == 1 {
			identifier, _ = schema.FindColumnName(ids[0])
		}
		out[slices.Index(out, wholeKey)] = identifier
	}
	for i, f := range fields {
		if col, _ := c.table.Column(out[i]); metacol.Own(f.Name) || isNested(f.Type) || !col.Required && c.added(column.Operation) < 0 {
			out[i] = ""
		}
	}
	return out
}

// connectKey tells the slots which field of the key they take.
func (c *Converter) connectKey(p *plan) {
	for k, name := range c.keyFields() {
		if name == "" {
			continue
		}
		i, ok := p.byName[name]
		if col, found := c.table.Column(name); !ok && found {
			i = slices.IndexFunc(p.slots, func(s slot) bool { return s.column == col.Name })
			ok = i >= 0
		}
		if ok && p.shape.Fields[i].ID < column.FirstAddedID && !isNested(p.slots[i].typ) {
			p.slots[i].key = k
		}
	}
}

// ForStored is New for rows that a table has had. Their column.Extra has values that were kept out of their columns on
// purpose, so it stays as it is.
func ForStored(shape *column.Shape, table *mapping.Table, alters bool) *Converter {
	c := New(shape, table, alters)
	c.stored = true
	return c
}
