package compare

import (
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
)

// mismatch is the first place at which two values differ.
type mismatch struct {
	path      string // such as .items[2].price; empty for the values as a whole
	want, got datum.Value
}

func (m *mismatch) below(step string) *mismatch {
	m.path = step + m.path
	return m
}

// aliases maps a name to all names that schemas declare to mean the same, including itself.
type aliases map[string][]string

func (a aliases) add(pairs [][2]string) {
	for _, p := range pairs {
		names := slices.Concat(p[:], a[p[0]], a[p[1]])
		slices.Sort(names)
		names = slices.Compact(names)
		for _, n := range names {
			a[n] = names
		}
	}
}

// matcher compares a value of a record with a stored one.
type matcher struct {
	aliases   aliases
	partial   bool // any part may be null, because the whole value is also in _extra
	foldsCase bool // the attributes of a composite type may be in lower case
	literal   bool // both are parts of JSON documents, so types and null members must match too
	nul       bool // U+0000 may be stored as U+FFFD
	converted bool // as in sinks.RowLayout
	omits     bool // a struct may lack members; see sinks.RowLayout.OmitsFields
}

// parsed returns the content of a JSON value, and any other value unchanged.
func parsed(v datum.Value) datum.Value {
	if v.Kind == datum.JSON {
		if doc, err := datum.ParseJSON(v.Text); err == nil {
			return doc
		}
	}
	return v
}

// diff returns nil if got stores want, or one of its equivalent forms.
func (m matcher) diff(want, got datum.Value) *mismatch {
	got = parsed(got)
	if m.partial && got.Kind == datum.Null {
		return nil
	}
	first := m.diffForm(want, got)
	if first == nil {
		return nil
	}
	for form := want.Or; form != nil; form = form.Or {
		if m.diffForm(*form, got) == nil {
			return nil
		}
	}
	if text := m.withoutNUL(want.Text); want.Kind == datum.Text && text != want.Text && m.diffForm(datum.OfText(text), got) == nil {
		return nil
	}
	if inner, ok := m.unwrap(want, got); ok {
		return m.diff(want, inner)
	}
	return first
}

// withoutNUL returns a text as the sink may store it.
func (m matcher) withoutNUL(text string) string {
	if !m.nul {
		return text
	}
	return strings.ReplaceAll(text, "\x00", "\ufffd")
}

// unwrap returns what got contains, if it is a union that holds want's type, or JSON in a string.
func (m matcher) unwrap(want, got datum.Value) (inner datum.Value, ok bool) {
	switch {
	case m.literal || want.Kind == datum.Null:
		return inner, false
	case got.Kind == datum.Text:
		doc, err := datum.ParseJSON(got.Text)
		return doc, err == nil && (doc.Nested() || doc.Kind == datum.Text)
	case got.Kind != datum.Object || len(want.Type) == 0:
		return inner, false
	}
	members := 0
	for _, member := range got.Items {
		if member.Kind != datum.Null {
			inner, members = member, members+1
		}
	}
	if members == 0 {
		return inner, m.partial
	}
	return inner, members == 1 && (slices.Contains(want.Type, inner.Name) || slices.Contains(m.aliases[want.Type[0]], inner.Name))
}

func (m matcher) diffForm(want, got datum.Value) *mismatch {
	if want.Kind == datum.Text && got.Nested() && !m.literal { // a jsonb column stores such a string as a document
		if doc, err := datum.ParseJSON(want.Text); err == nil && doc.Nested() {
			want = doc
		}
	}
	m.literal = m.literal || want.Nested() && got.Nested() && want.Text != "" && got.Text != ""
	same := false
	switch {
	case want.Kind == datum.List && got.Kind == datum.List && len(want.Items) == len(got.Items):
		return m.diffLists(want.Items, got.Items)
	case want.Kind == datum.Object && got.Kind == datum.Object:
		return m.diffObjects(want, got)
	case want.Kind == datum.List && got.Kind == datum.Object && m.converted && len(want.Items) == len(got.Items):
		return m.diffLists(want.Items, entriesOf(got))
	case want.Nested() || got.Nested():
	case want.Kind == datum.Null || got.Kind == datum.Null:
		same = want.Kind == got.Kind
	case m.literal && !isFloat(want): // JSON has no NaN, so it is stored as a string
		same = sameBits(want, got) || want.Kind == datum.Number && got.Kind == datum.Number && datum.SameNumber(want.Text, got.Text)
	default:
		same = sameScalar(want, got) || m.converted && sameConverted(want, got)
	}
	if same {
		return nil
	}
	return &mismatch{want: want, got: got}
}

func (m matcher) diffLists(want, got []datum.Value) *mismatch {
	for i := range want {
		if d := m.diff(want[i], got[i]); d != nil {
			return d.below("[" + strconv.Itoa(i) + "]")
		}
	}
	return nil
}

func (m matcher) diffObjects(want, got datum.Value) *mismatch {
	left := newMembers(got.Items)
	var renamed []datum.Value
	for _, w := range want.Items {
		if g := left.take(w.Name, m.withoutNUL(w.Name)); g.Kind == datum.Null && w.Kind != datum.Null && !m.literal {
			renamed = append(renamed, w)
		} else if d := m.diff(w, g); d != nil {
			return d.below("." + w.Name)
		}
	}
	for _, w := range renamed {
		if m.omits && got.Text == "" && named(got.Items, w.Name) < 0 && len(m.aliases[w.Name]) == 0 {
			continue
		}
		g := left.take(m.aliases[w.Name]...)
		if g.Kind == datum.Null && got.Text == "" && m.foldsCase {
			g = left.take(strings.ToLower(w.Name))
		}
		if g.Kind == datum.Null && got.Text == "" && m.converted {
			g = left.takeFolded(w.Name)
		}
		if d := m.diff(w, g); d != nil {
			return d.below("." + w.Name)
		}
	}
	if rest := left.rest(); len(rest) > 0 {
		return &mismatch{path: "." + rest[0].Name, got: rest[0]}
	}
	if m.literal && len(want.Items) != len(got.Items) {
		return &mismatch{want: want, got: got}
	}
	return nil
}

// members holds the members of a stored object that are not null and have not been matched yet.
type members struct {
	items []datum.Value
	index map[string]int
}

func newMembers(items []datum.Value) members {
	m := members{items, make(map[string]int, len(items))}
	for i := range items {
		if items[i].Kind != datum.Null {
			m.index[items[i].Name] = i
		}
	}
	return m
}

// take removes and returns the first of the named members, or null.
func (m members) take(names ...string) datum.Value {
	for _, name := range names {
		if i, ok := m.index[name]; ok {
			delete(m.index, name)
			return m.items[i]
		}
	}
	return datum.Value{}
}

func (m members) rest() (out []datum.Value) {
	for i := 0; i < len(m.items) && len(out) < len(m.index); i++ {
		if _, ok := m.index[m.items[i].Name]; ok {
			out = append(out, m.items[i])
		}
	}
	return out
}
