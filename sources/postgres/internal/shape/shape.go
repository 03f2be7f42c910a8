// Package shape detects the statements that change a table's rows without logging them, by comparing two states of
// the catalog. Where the catalog cannot tell such a statement from a harmless one, it reports a change.
package shape

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// Shape is a table as of its last inspection. docs/internals/formats/postgres-source.md describes its JSON.
type Shape struct {
	Columns []Column `json:"columns,omitempty"`
	// Width is the highest column number, including those of dropped columns.
	Width int `json:"width"`
	// Dropped names the published columns that were dropped or renamed since the copy.
	Dropped []string `json:"dropped,omitempty"`
	// Key and Operations are those of the copy.
	Key        []string `json:"key,omitempty"`
	Operations string   `json:"operations"`
	Options    Options  `json:"options"`
	// PrimaryKey, Restriction and Recovery are as in catalog.Table. Releases up to 0.4.0 did not store them.
	PrimaryKey  uint32 `json:"primary_key,omitempty"`
	Restriction string `json:"restriction,omitempty"`
	Recovery    string `json:"recovery,omitempty"`
	// Parts has the table and its partitions, by OID.
	Parts map[uint32]Part `json:"parts"`
}

// Options identifies the other options of the publication.
type Options struct {
	Values  string `json:"values"`
	Version string `json:"xmin"`
}

// Column is what a Shape keeps of a catalog.Column.
type Column struct {
	Number  int      `json:"n"`
	Name    string   `json:"name"`
	Version string   `json:"xmin"`
	Hidden  bool     `json:"hidden,omitempty"` // it is not published
	Labels  []string `json:"labels,omitempty"`

	LabelVersions []string `json:"label_xmins,omitempty"`
}

// Part is what a Shape keeps of a catalog.Part.
type Part struct {
	Link  string `json:"link,omitempty"`
	File  uint32 `json:"file,omitempty"`
	Toast uint32 `json:"toast,omitempty"`
	// Unused means that raw has no row of this partition, so that it may be truncated or dropped.
	Unused bool `json:"unused,omitempty"`
	// Replaced is a position after an unused partition was last truncated, rewritten or attached again, which may
	// have undone the changes before it.
	Replaced pgoutput.LSN `json:"replaced,omitempty"`
}

// Witness answers what the catalog's rows do not. If it cannot tell, it says no.
type Witness interface {
	// Empty returns those of the partitions that hold no rows.
	Empty(parts []uint32) []uint32
	// KeptRows reports whether a part has a row from before the last inspection, which only a rewrite that keeps all
	// rows as they are can leave.
	KeptRows(t *catalog.Table, part uint32) bool
	// Position returns one after all commits that the inspected tables show.
	Position() pgoutput.LSN
}

// Sighting is a change in the log that has a column, a value or a partition of which a Shape expects none. It reveals what has
// come and gone between two inspections.
type Sighting struct {
	Commit pgoutput.LSN
	Column string
	Part   uint32
	// Relation is set if its columns are Misplaced.
	Relation *pgoutput.Relation
	// Value is set if its enum lacks it.
	Value *EnumValue
}

// Of returns the shape of a table whose rows are read now. The partitions in empty have none.
func Of(t *catalog.Table, empty []uint32) Shape {
	s := Shape{Width: t.Width, Key: t.Key, Operations: t.Operations, Options: Options{t.Options, t.OptionsVersion},
		PrimaryKey: t.PrimaryKey, Restriction: t.Restriction, Recovery: t.Recovery, Parts: map[uint32]Part{}}
	for _, c := range t.Columns {
		s.Columns = append(s.Columns, Column{c.Number, c.Name, c.Version, !c.Published, c.Labels, c.LabelVersions})
	}
	for _, p := range t.Parts {
		s.Parts[p.OID] = Part{Link: p.Link, File: p.File, Toast: p.Toast, Unused: slices.Contains(empty, p.OID)}
	}
	return s
}

// MayRecopy reports whether another copy would make the table's replicas right. If the publication omits
// further changes, they would differ again.
func (s *Shape) MayRecopy(t *catalog.Table) bool {
	return t.Operations == s.Operations || t.Operations == catalog.AllOperations
}

// Altered reports whether a column has been renamed since s, or has been altered and its table rewritten.
func (s *Shape) Altered(t *catalog.Table, number int) bool {
	current := Of(t, nil)
	old, known := s.column(number)
	now, _ := current.column(number)
	rewritten := slices.ContainsFunc(t.Parts, func(p catalog.Part) bool { return s.Parts[p.OID].File != 0 && s.Parts[p.OID].File != p.File })
	return known && (old.Name != now.Name || old.Version != now.Version && rewritten)
}

// Expects reports whether changes may have a column.
func (s *Shape) Expects(column string) bool {
	return s.publishes(column) || slices.Contains(s.Dropped, column)
}

// Misplaced returns a name that a change has used for another column than s does, or "". PostgreSQL never reorders
// columns, so a column has always had at least the predecessors that it has now.
func (s *Shape) Misplaced(r *pgoutput.Relation) string {
	predecessors := 0
	for _, c := range s.Columns {
		if c.Hidden || c.Number > s.Width { // the marker of deleted rows is always last
			continue
		}
		earlier := r.Columns[:min(predecessors, len(r.Columns))]
		if slices.ContainsFunc(earlier, func(logged pgoutput.Column) bool { return logged.Name == c.Name }) {
			return c.Name
		}
		predecessors++
	}
	return ""
}

func (s *Shape) publishes(column string) bool {
	return slices.ContainsFunc(s.Columns, func(c Column) bool { return c.Name == column && !c.Hidden })
}

func (s *Shape) column(number int) (Column, bool) {
	i := slices.IndexFunc(s.Columns, func(c Column) bool { return c.Number == number })
	if i < 0 {
		return Column{}, false
	}
	return s.Columns[i], true
}

// Next returns the shape that follows s, and describes a change after which the table's events may no longer add up
// to its rows. seen is the sighting that has led to this inspection, or zero.
func (s *Shape) Next(t *catalog.Table, w Witness, seen Sighting) (next Shape, change string) {
	next = Of(t, nil)
	next.Key, next.Operations, next.Dropped = s.Key, s.Operations, slices.Clip(s.Dropped)
	for _, c := range s.Columns {
		if now, _ := next.column(c.Number); now.Name != c.Name && !c.Hidden {
			next.Dropped = append(next.Dropped, c.Name)
		}
	}
	if change = s.columnChange(t, w); change != "" {
		return next, change
	}
	switch {
	case !slices.Equal(s.Key, t.Key):
		return next, "its key has changed"
	case s.lackedKey(t):
		return next, "its primary key was dropped and added again"
	case s.Operations != t.Operations:
		return next, fmt.Sprintf("the publication's option publish has changed from '%s' to '%s'", s.Operations, t.Operations)
	case s.restoredOptions(t):
		return next, "the publication's options were changed and restored"
	}
	if change = s.partitionChange(t, w, next.Parts); change != "" {
		return next, change
	}
	return next, next.explain(seen)
}

func (s *Shape) restoredOptions(t *catalog.Table) bool {
	return s.Options.Version != t.OptionsVersion && s.Options.Values == t.Options
}

// lackedKey reports whether two rows may have had the same key since s. Altering a key column also replaces the constraint.
func (s *Shape) lackedKey(t *catalog.Table) bool {
	altered := slices.ContainsFunc(t.Columns, func(c catalog.Column) bool {
		old, _ := s.column(c.Number)
		return slices.Contains(t.Key, c.Name) && old.Version != c.Version
	})
	return s.PrimaryKey != 0 && s.PrimaryKey != t.PrimaryKey && !altered
}

func lacksAny(list, wanted []string) bool {
	return slices.ContainsFunc(wanted, func(one string) bool { return !slices.Contains(list, one) })
}

func (s *Shape) columnChange(t *catalog.Table, w Witness) string {
	var rewritten []uint32
	for _, p := range t.Parts {
		if old, known := s.Parts[p.OID]; known && !old.Unused && old.File != p.File {
			rewritten = append(rewritten, p.OID)
		}
	}
	width := s.Width
	for _, c := range t.Columns {
		old, known := s.column(c.Number)
		if !known {
			width++
		}
		switch {
		case !c.Published:
		case !known && slices.Contains(t.Filled, c.Name) && !t.Projected:
			return fmt.Sprintf("column %s was added with a default", c.Name)
		case !known && len(rewritten) > 0: // a volatile default, or a rewrite that has stored the default in the rows
			return fmt.Sprintf("column %s was added, and the table rewritten", c.Name)
		case !known && s.Expects(c.Name):
			return fmt.Sprintf("column %s was dropped and added again", c.Name)
		case !known && c.Number > width && !c.Marker:
			return fmt.Sprintf("column %s was added after another was added and dropped", c.Name)
		case !known:
		case old.Hidden:
			return fmt.Sprintf("column %s is now published", c.Name)
		case old.Name != c.Name && !t.Projected:
			return fmt.Sprintf("column %s was renamed to %s", old.Name, c.Name)
		case lacksAny(c.Labels, old.Labels), lacksAny(c.LabelVersions, old.LabelVersions):
			return fmt.Sprintf("a value of the type of column %s was renamed", c.Name)
		case old.Version != c.Version && slices.ContainsFunc(rewritten, func(oid uint32) bool { return !w.KeptRows(t, oid) }):
			return fmt.Sprintf("column %s was altered, and the table rewritten", c.Name)
		}
	}
	return ""
}

const partitionGone = "a partition was detached or dropped, and keep_expired does not list the table"

// partitionChange also marks the unused partitions in next.
func (s *Shape) partitionChange(t *catalog.Table, w Witness, next map[uint32]Part) string {
	for _, oid := range slices.Sorted(maps.Keys(s.Parts)) {
		old := s.Parts[oid]
		switch {
		case oid == t.OID || old.Unused || old.File == 0 || s.linked(t, oid):
		case len(t.Path(oid)) > 0:
			return "a partition was detached and attached again"
		case !t.KeepsExpired:
			return partitionGone
		}
	}
	var unused []catalog.Part
	var oids []uint32
	for _, p := range t.Parts {
		switch old, known := s.Parts[p.OID]; {
		case p.File == 0, p.OID == t.OID && onlyTruncated(t, old, p):
		case !known || old.Unused:
			unused, oids = append(unused, p), append(oids, p.OID)
		case old.File == p.File, t.KeepsExpired && truncated(w, old, p), w.KeptRows(t, p.OID):
		case t.Partitioned && !t.KeepsExpired:
			return p.Name + " was truncated or rewritten, and keep_expired does not list the table"
		default:
			return p.Name + " was truncated or rewritten"
		}
	}
	empty := w.Empty(oids)
	for _, p := range unused {
		old, known := s.Parts[p.OID]
		hasRows := !slices.Contains(empty, p.OID)
		if hasRows && s.attached(t, p.OID) {
			return fmt.Sprintf("partition %s was attached", p.Name)
		}
		if !known {
			old.File = p.OID // the number of a table's first file
		}
		if hasRows && old.File != p.File { // it may have received them while it was unlogged
			return p.Name + " was truncated or rewritten"
		}
		if old.File != p.File || known && old.Link != p.Link {
			old.Replaced = w.Position()
		}
		next[p.OID] = Part{Link: p.Link, File: p.File, Toast: p.Toast, Unused: !hasRows || old.Replaced != 0, Replaced: old.Replaced}
	}
	return ""
}

// truncated reports whether the new file of a partition has no rows that the log lacks, as it can after SET LOGGED.
func truncated(w Witness, old Part, now catalog.Part) bool {
	return old.Toast != 0 && old.Toast == now.Toast || len(w.Empty([]uint32{now.OID})) > 0
}

// onlyTruncated reports whether a new file of the table itself can be left to the log, which has its truncates. SET
// LOGGED also gives it a new file, with rows that the log does not have.
func onlyTruncated(t *catalog.Table, old Part, now catalog.Part) bool {
	return strings.Contains(t.Operations, "truncate") && (!t.Implicit || old.Toast != 0 && old.Toast == now.Toast)
}

// linked reports whether a part has belonged to the table ever since s.
func (s *Shape) linked(t *catalog.Table, oid uint32) bool {
	path := t.Path(oid)
	return len(path) > 0 && !slices.ContainsFunc(path, func(p catalog.Part) bool { return s.Parts[p.OID].Link != p.Link })
}

// attached reports whether a partition has been outside the table since s, where its changes are not published.
func (s *Shape) attached(t *catalog.Table, oid uint32) bool {
	return slices.ContainsFunc(t.Path(oid), func(p catalog.Part) bool {
		born := p.Born && s.Recovery == t.Recovery
		return s.Parts[p.OID].Link != p.Link && !born
	})
}

// explain updates s for a sighting, or describes the change that it reveals.
func (s *Shape) explain(seen Sighting) string {
	part, exists := s.Parts[seen.Part]
	switch {
	case seen.Column != "" && !s.Expects(seen.Column):
		return fmt.Sprintf("column %s was added, and then renamed or dropped", seen.Column)
	case seen.Relation != nil && s.Misplaced(seen.Relation) != "":
		return fmt.Sprintf("another column has had the name %s", s.Misplaced(seen.Relation))
	case seen.Value != nil && !s.enum(seen.Value.Column).Has([]byte(seen.Value.Text)):
		return fmt.Sprintf("a value of the type of column %s was renamed", seen.Value.Column)
	case seen.Part == 0:
	case !exists:
		return partitionGone
	case seen.Commit < part.Replaced:
		return "a partition was truncated or rewritten"
	default:
		s.Parts[seen.Part] = Part{Link: part.Link, File: part.File, Toast: part.Toast}
	}
	return ""
}
