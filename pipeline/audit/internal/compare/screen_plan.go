package compare

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/table/rowdigest"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// screenPlan says in which columns of a layout the parts of a topic's records are expected.
type screenPlan struct {
	topic  string
	layout *rowdigest.Layout
	meta   [metaColumns]*rowdigest.Column // nil for those that the layout lacks

	// The remaining fields are set only for typed rows.

	rules  rules
	plain  bool // the fields of a row are those of the record's value
	fields slots
	avro   map[*avrovalue.Schema]*avroPlan // nil for a schema that needs addRow
}

// slot is the column for a field, for a member of a struct, or for the items of a list.
type slot struct {
	*rowdigest.Column // nil if there is none

	members slots  // of a struct; or the item of a list, or the key and value of a map
	turn    uint64 // of its siblings when it was last taken

	// The remaining fields are set only for the fields of a record.

	ambiguous  bool          // several columns or a metadata column have the field's name, and Column is nil
	undeclared bool          // the column is not declared, and such fields are ignored
	epoch      time.Duration // the declared unit in which a number gives a time; or 0
	fedIn      *Result       // knows that the column is fed
}

// slots finds the slots of a record's fields, or of a struct's members.
type slots struct {
	all    []slot
	byName map[string]*namedSlot
	first  *namedSlot // of the previous object
	last   *namedSlot // of the current object so far
	turn   uint64     // counts the objects
}

// namedSlot is the slot for a name. Records mostly have their fields in the same order, which saves looking them up.
type namedSlot struct {
	*slot
	name      string
	successor *namedSlot // the name that has followed it last time
}

func newSlots(columns []rowdigest.Column) slots {
	s := slots{all: make([]slot, len(columns))}
	for i := range columns {
		s.all[i] = slot{Column: &columns[i], members: newSlots(columns[i].Children)}
	}
	return s
}

// begin starts an object.
func (s *slots) begin() {
	s.last = nil
	s.turn++
}

// next returns the entry for the next name of the current object, or nil if learn must be called.
func (s *slots) next(name string) *namedSlot {
	expected := &s.first
	if s.last != nil {
		expected = &s.last.successor
	}
	if *expected == nil || (*expected).name != name {
		*expected = s.byName[name]
	}
	if *expected != nil {
		s.last = *expected
	}
	return *expected
}

// maxUnknownNames bounds the names without a column that slots remember. Producers choose them.
const maxUnknownNames = 1000

// learn is next for a name that has this slot.
func (s *slots) learn(name string, to *slot) *namedSlot {
	if s.byName == nil || len(s.byName) > len(s.all)+maxUnknownNames {
		s.byName, s.first = map[string]*namedSlot{}, nil
	}
	s.last = &namedSlot{slot: to, name: strings.Clone(name)} // the name may be in a record's memory
	s.byName[s.last.name] = s.last
	return s.last
}

// take reports whether a slot is still free in the current object, and occupies it.
func (s *slots) take(to *slot) bool {
	free := to.turn != s.turn
	to.turn = s.turn
	return free
}

// member returns the slot of a struct's member with exactly this name. Its Column is nil if there is none.
func (s *slots) member(name string) *slot {
	if to := s.next(name); to != nil {
		return to.slot
	}
	i := slices.IndexFunc(s.all, func(to slot) bool { return to.Name == name })
	if i < 0 || name == column.Extra { // Compare moves the members of a key's _extra up
		return s.learn(name, &slot{}).slot
	}
	return s.learn(name, &s.all[i]).slot
}

// newPlan returns nil if Compare could find fault with a row that has the expected digest.
func (c *Comparer) newPlan(ctx context.Context, topic string, l *rowdigest.Layout) *screenPlan {
	if repeatsName(l.Types) {
		return nil
	}
	p := &screenPlan{topic: topic, layout: l}
	c.use(l.RowLayout)
	for m, i := range c.meta {
		if i >= 0 {
			p.meta[m] = &l.Types[i]
		}
	}
	if !p.hasUsualMetadata(c.RequireIDs) {
		return nil
	}
	if !l.Typed {
		return p
	}
	if c.prepare(ctx) != nil || c.decoder.useTopic(ctx, topic) != nil {
		return nil
	}
	p.rules = c.decoder.rules
	p.fields = newSlots(l.Types)
	p.avro = map[*avrovalue.Schema]*avroPlan{}
	config := p.rules.config
	u := config.Unwrap
	p.plain = config.Key == nil && !u.Connect && !u.Scalars && !u.Debezium && !u.Snapshots && !u.FindsUnchanged() && !u.NullDefaults && !config.ExtendedJSON
	return p
}

// repeatsName reports whether two columns, or two members of one struct, have the same name.
func repeatsName(columns []rowdigest.Column) bool {
	seen := make(map[string]bool, len(columns))
	for _, c := range columns {
		if seen[c.Name] || repeatsName(c.Children) {
			return true
		}
		seen[c.Name] = true
	}
	return false
}

// slotOf returns the slot of the only column in which Compare would look for a field.
func (c *Comparer) slotOf(plan *screenPlan, name string) *slot {
	c.use(plan.layout.RowLayout)
	clear(c.used)
	search := pair{Comparer: c}
	found := search.candidates(&field{Value: datum.Value{Name: name}}, false)
	declaration := plan.rules.declared[name]
	undeclared := declaration == nil && plan.rules.config.Others == json.Ignore
	switch {
	case len(found) == 0:
		return &slot{undeclared: undeclared}
	case slices.Min(found) != slices.Max(found) || slices.Contains(c.meta[:], found[0]):
		return &slot{ambiguous: true}
	}
	to := &plan.fields.all[found[0]]
	if to.Name != name { // several names may lead here, and their declarations may differ
		to.undeclared = to.undeclared || plan.rules.config.Others == json.Ignore
		return to
	}
	to.undeclared = to.undeclared || undeclared
	if declaration != nil && spelled[to.Kind] == declaration.Kind {
		to.epoch = declaration.how.Epoch
	}
	return to
}
