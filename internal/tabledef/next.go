package tabledef

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Observed is a table as the source's catalog describes it now.
type Observed struct {
	OID uint32
	// Columns have no history. A Default counts only for a new one.
	Columns     []Column
	KeepDropped bool
	Logged      []Column // of a change in the log that the last definition did not accept, or nil
}

// Next returns the definition that follows t, or t itself. The caller sets Since and Outdated for a new epoch.
func (t *Table) Next(o Observed) *Table {
	s := successor{Table: *t, old: t}
	s.Sequence, s.OID, s.Columns, s.Dropped, s.Expired = t.Sequence+1, o.OID, nil, slices.Clone(t.Dropped), false
	continued := map[*Column]bool{}
	for _, c := range o.Columns {
		// A table that was created again has other column numbers.
		old := t.find(func(old Column) bool {
			return !old.Kept && (o.OID == t.OID && old.Number == c.Number || o.OID != t.OID && old.Name == c.Name)
		})
		continued[old] = true
		s.add(c, old)
	}
	for i, c := range t.Columns {
		if !continued[&t.Columns[i]] {
			s.drop(c, o.KeepDropped)
		}
	}
	s.releaseNames()
	switch {
	case !slices.Equal(s.Key(), t.Key()):
		s.Rekeyed, s.broken = s.Sequence, "its key has changed"
	case o.Logged != nil && !s.Accepts(o.Logged):
		s.broken = cmp.Or(s.broken, "its columns have changed more than once")
	case t.Expired:
		s.broken = cmp.Or(s.broken, t.Cause)
	}
	return s.finish()
}

// successor builds the next version of a definition.
type successor struct {
	Table
	old     *Table
	revised string // why existing rows change
	broken  string // why they must be read again
}

// add adds a column, which continues old unless that is nil.
func (s *successor) add(c Column, old *Column) {
	switch {
	case old != nil:
		c.Former, c.Retyped, c.Default = slices.Clone(old.Former), old.Retyped, old.Default
		if old.Name != c.Name {
			c.Former, s.revised = append(c.Former, old.Name), fmt.Sprintf("column %s was renamed to %s", old.Name, c.Name)
		}
		if old.SQL != c.SQL || old.Avro != c.Avro {
			c.Retyped, s.revised = s.Sequence, fmt.Sprintf("the type of column %s has changed", c.Name)
		}
		if !c.holds(*old) {
			s.broken = s.revised
		}
	case c.Default != nil:
		s.revised = fmt.Sprintf("column %s was added with a default", c.Name)
		if c.Default.Avro == "" {
			s.broken = s.revised
		}
	}
	if namesake := s.old.Column(c.Name); namesake != nil && namesake != old || slices.Contains(s.old.Dropped, c.Name) {
		c.Retyped, s.broken = s.Sequence, fmt.Sprintf("column %s was replaced by another with its name", c.Name)
	}
	s.Columns = append(s.Columns, c)
}

func (s *successor) drop(c Column, keep bool) {
	if keep && !c.Key && !s.has(c.Name) {
		c.Kept, c.Default, c.Former = true, nil, slices.Clone(c.Former)
		s.Columns = append(s.Columns, c)
		return
	}
	s.Dropped, s.revised = append(append(s.Dropped, c.Name), c.Former...), fmt.Sprintf("column %s was dropped", c.Name)
}

func (s *successor) has(name string) bool {
	return s.find(func(c Column) bool { return c.Name == name }) != nil
}

// releaseNames removes the current names from the history.
func (s *successor) releaseNames() {
	unused := func(names []string) []string { return append([]string(nil), slices.DeleteFunc(names, s.has)...) }
	s.Dropped = unused(s.Dropped)
	for i := range s.Columns {
		s.Columns[i].Former = unused(s.Columns[i].Former)
	}
}

func (s *successor) finish() *Table {
	if s.broken != "" {
		s.Epoch = s.Sequence
		for i := range s.Columns {
			s.Columns[i].Default = nil
		}
	}
	if cause := cmp.Or(s.broken, s.revised); cause != "" {
		s.Revision, s.Cause = s.Sequence, cause
	} else if s.OID == s.old.OID && reflect.DeepEqual(s.Columns, s.old.Columns) {
		return s.old
	}
	return new(s.Table)
}

// wider lists the types that hold all values of another.
var wider = map[string][]string{
	"smallint": {"integer", "bigint"}, "integer": {"bigint"}, "real": {"double precision"},
	"character varying": {"text"}, "text": {"character varying"},
}

// holds reports whether c has each value of an earlier type unchanged, in PostgreSQL and in a decoded column.
func (c *Column) holds(old Column) bool {
	from, to := parseType(old.SQL), parseType(c.SQL)
	switch isText := func(avro string) bool { return strings.Contains(avro, `"string"`) }; {
	case old.SQL == c.SQL:
		return old.Avro == c.Avro
	case isText(old.Avro) != isText(c.Avro), from.name != to.name && !slices.Contains(wider[from.name], to.name):
		return false
	case from.name == "numeric":
		return from.size >= 0 && to.size >= from.size && to.scale == from.scale && (to.size <= 38 || old.Avro == c.Avro)
	case from.name == to.name && !strings.HasPrefix(from.name, "character varying") && !strings.HasPrefix(from.name, "time"):
		return false
	}
	return to.size < 0 || from.size >= 0 && to.size >= from.size
}

type sqlType struct {
	name, scale string
	size        int // -1 without a limit
}

var modifier = regexp.MustCompile(`\((\d+)(,-?\d+)?\)`)

func parseType(text string) sqlType {
	t := sqlType{name: modifier.ReplaceAllString(text, ""), size: -1}
	if m := modifier.FindStringSubmatch(text); m != nil {
		t.size, _ = strconv.Atoi(m[1])
		t.scale = m[2]
	}
	return t
}
