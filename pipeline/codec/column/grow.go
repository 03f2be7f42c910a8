package column

import (
	"slices"
	"strings"
)

// Rules bound how a shape grows.
type Rules struct {
	// Closed keeps the columns as they are: none is added, none is widened.
	Closed bool
	// Extra adds the column Extra even if all fields fit: values without a schema may have others.
	Extra bool
	// Reserved says which names are taken by columns beside those of the shape. A field with such a
	// name gets no column.
	Reserved func(name string) bool
	// MaxColumns is how many columns there may be, nested ones included; 500 if it is 0.
	MaxColumns int
	// MaxDepth is how deep columns may be nested; 16 if it is 0.
	MaxDepth int
	// Collapsed, if not nil, is called for each new nested field that becomes one JSON column because
	// it exceeds MaxColumns or MaxDepth.
	Collapsed func(Misfit)
}

// Misfit is a field of a writer that has no column, or whose column cannot take it.
type Misfit struct {
	Path   string // items.element.price
	Reason Reason
	Column Type // of the column that cannot take it, else zero
	Writer Type // of the field
}

// Reason says why a field does not fit.
type Reason uint8

const (
	Closed    Reason = iota + 1 // the rules let nothing be added or widened
	Excluded                    // the types have no common one that costs nothing
	TooMany                     // columns
	TooDeep                     // nesting
	Ambiguous                   // two fields of one name, or a name that is taken
)

var reasons = [...]string{"", "new and wider columns are disabled", "the types are incompatible",
	"the column limit is reached", "the nesting limit is reached", "the name is taken"}

func (r Reason) String() string { return reasons[r] }

// Grow says what the shape becomes with a writer's fields, and which of them do not fit. It changes
// nothing. If all fields have a column already, next is s itself.
//
// A shape only grows: columns are added behind the others, and a type is widened where no table
// has to be written again for it: Int32 to Int64, Float32 to Float64, a Decimal to more digits. The
// first of two types that exclude each other stays. If something does not fit, the shape gets the
// column Extra. A new nested field that is too wide or too deep becomes one JSON column.
func (s *Shape) Grow(writer []Field, rules Rules) (next *Shape, misfits []Misfit) {
	if rules.MaxColumns == 0 {
		rules.MaxColumns = 500
	}
	if rules.Reserved == nil {
		rules.Reserved = func(string) bool { return false }
	}
	if rules.MaxDepth == 0 {
		rules.MaxDepth = 16
	}
	g := grower{rules: rules}
	g.count(s.Fields)
	known := g.lastID
	fields := g.fields(s.Fields, lowerCaseFirst(writer), "", 1)
	preferLowerCase(fields, known)
	if (rules.Extra || g.partial || len(g.misfits) > 0) && index(fields, Extra) < 0 {
		g.lastID++
		fields = append(fields, Field{ID: g.lastID, Name: Extra, Type: Type{Kind: JSON}})
		g.changed = true
	}
	if !g.changed {
		return s, g.misfits
	}
	return &Shape{Version: s.Version + 1, Fields: fields}, g.misfits
}

type grower struct {
	rules   Rules
	columns int
	lastID  int
	changed bool
	partial bool // a column may not hold all values of its field
	misfits []Misfit
}

func (g *grower) count(fields []Field) {
	for _, f := range fields {
		g.columns++
		g.lastID = max(g.lastID, f.ID)
		g.count(f.Type.Fields)
	}
}

func (g *grower) misfit(path string, r Reason, column, writer Type) {
	g.misfits = append(g.misfits, Misfit{path, r, column, writer})
}

// fields returns the columns with those of a writer. The slice that it was given stays as it is.
func (g *grower) fields(have, writer []Field, path string, depth int) []Field {
	out := slices.Clone(have)
	places, waiting := Match(have, writer), 0
	for _, at := range places {
		if at < 0 {
			waiting++
		}
	}
	seen := make(map[string]bool, len(writer))
	for i, w := range writer {
		at, name := places[i], path+w.Name
		if at < 0 {
			waiting--
		}
		switch {
		case seen[w.Name] || path == "" && (w.Name == Extra || g.rules.Reserved(w.Name)):
			g.misfit(name, Ambiguous, Type{}, w.Type)
		case at >= 0:
			out[at].Type = g.merge(out[at].Type, w.Type, name, depth)
			g.alias(&out[at], w.Name)
		default:
			if w.Type = g.collapse(name, w.Type, depth, waiting); g.mayAdd(name, w.Type, depth) {
				out = append(out, g.number(w, name))
				g.changed = true
			}
		}
		seen[w.Name] = true
	}
	return out
}

// alias records the new name of a renamed field, so that later schemas need not repeat the old one. A closed shape
// gains only other spellings of a column's name.
func (g *grower) alias(column *Field, name string) {
	if (!g.rules.Closed || strings.EqualFold(name, column.Name)) && name != column.Name && !slices.Contains(column.Aliases, name) {
		column.Aliases = append(slices.Clip(column.Aliases), name)
		g.changed = true
	}
}

// collapse returns JSON for a nested type that exceeds the limits, or that would leave no column for
// each of the new fields after it. Otherwise it returns t.
func (g *grower) collapse(path string, t Type, depth, after int) Type {
	reason, room := TooMany, g.rules.MaxColumns-g.columns
	switch {
	case len(t.Fields) == 0 || g.rules.Closed || room < 1 || depth > g.rules.MaxDepth:
		return t
	case depth+levels(t)-1 > g.rules.MaxDepth:
		reason = TooDeep
	case t.Width()+after <= room:
		return t
	}
	if g.rules.Collapsed != nil {
		g.rules.Collapsed(Misfit{path, reason, Type{Kind: JSON}, t})
	}
	return Type{Kind: JSON}
}

func (g *grower) mayAdd(path string, t Type, depth int) bool {
	columns := t.Width()
	switch {
	case g.rules.Closed:
		g.misfit(path, Closed, Type{}, t)
	case g.columns+columns > g.rules.MaxColumns:
		g.misfit(path, TooMany, Type{}, t)
	case depth+levels(t)-1 > g.rules.MaxDepth:
		g.misfit(path, TooDeep, Type{}, t)
	default:
		g.columns += columns
		return true
	}
	return false
}

func levels(t Type) int {
	below := 0
	for _, f := range t.Fields {
		below = max(below, levels(f.Type))
	}
	return below + 1
}

// number gives ids to a new field and all below it.
func (g *grower) number(f Field, path string) Field {
	g.lastID++
	f.ID = g.lastID
	g.partial = g.partial || f.Type.Partial
	f.Type.Union, f.Type.Partial, f.Type.Fallback = false, false, nil
	if f.Type.Kind != Struct {
		f.Type.Name = ""
	}
	var below []Field
	for _, b := range f.Type.Fields {
		if name := path + "." + b.Name; index(below, b.Name) >= 0 {
			g.misfit(name, Ambiguous, Type{}, b.Type)
		} else {
			below = append(below, g.number(b, name))
		}
	}
	f.Type.Fields = below
	return f
}

// merge returns the type of a column after a writer's type was seen.
func (g *grower) merge(have, writer Type, path string, depth int) Type {
	switch member := have.Member(writer); {
	case member >= 0:
		have.Fields = g.fields(have.Fields, []Field{{Name: writer.Name, Type: writer}}, path+".", depth+1)
	case writer.Fallback != nil && !have.Takes(writer) && !widens(have, writer):
		known := len(g.misfits)
		have = g.merge(have, *writer.Fallback, path, depth)
		if len(g.misfits) > known && g.misfits[known].Path == path {
			g.misfits[known].Writer = writer // and not the type that encodes it
		}
		return have
	case writer.Union && have.Kind == Struct:
		return g.mergeUnion(have, writer.Fields, path, depth)
	case have.Kind == writer.Kind && have.Kind >= Struct:
		have.Fields = g.fields(have.Fields, writer.Fields, path+".", depth+1)
	case have.Takes(writer):
	case !widens(have, writer):
		g.misfit(path, Excluded, have, writer)
	case g.rules.Closed:
		g.misfit(path, Closed, have, writer)
	default:
		have.Kind, have.Precision = writer.Kind, writer.Precision
		have.Origin = writer.Origin
		g.changed = true
	}
	g.partial = g.partial || writer.Partial && have.Kind == writer.Kind
	return have
}

// mergeUnion adds the members of a union to a struct, except the one that the struct already holds.
func (g *grower) mergeUnion(have Type, members []Field, path string, depth int) Type {
	if i := have.Inline(members); i >= 0 {
		inline := members[i]
		if have.Name == "" {
			have.Name = inline.Name
		}
		if inline.Type.Kind != Struct {
			g.misfit(path, Excluded, have, inline.Type)
		}
		members = slices.Concat(inline.Type.Fields, members[:i], members[i+1:])
	}
	have.Fields = g.fields(have.Fields, members, path+".", depth+1)
	return have
}

// lowerCaseFirst moves a lower-case name ahead of the names that differ from it only in case. Sinks
// that ignore case give the name to the first of them.
func lowerCaseFirst(fields []Field) []Field {
	out, first := slices.Clone(fields), make(map[string]int, len(fields))
	for i, f := range fields {
		lower := strings.ToLower(f.Name)
		if at, ok := first[lower]; !ok {
			first[lower] = i
		} else if f.Name == lower && out[at].Name != lower {
			out[at], out[i] = out[i], out[at]
		}
	}
	return out
}

// widens tells whether a column may get the type to without being written again.
func widens(from, to Type) bool {
	return from.Kind == Int32 && to.Kind == Int64 || from.Kind == Float32 && to.Kind == Float64 ||
		from.Kind == Decimal && to.Kind == Decimal && from.Scale == to.Scale
}
