package mapping

import (
	"strings"

	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"
)

// paths has the full names of a table's columns at any depth, in lower case. Iceberg joins names with dots and
// does not quote them, so a catalog refuses a column "a.b" beside a struct a with the member b.
type paths map[string]bool

// add notes columns and all that is nested in them. parent is empty, or ends with a dot.
func (p paths) add(parent string, columns []iceberg.NestedField) {
	for _, c := range columns {
		p[strings.ToLower(parent+c.Name)] = true
		p.add(parent+c.Name+".", children(c.Type))
	}
}

// collides reports whether a new column for n cannot have this full name. That includes the names of a list's
// element and of a map's key and value, which cannot get a suffix themselves.
func (p paths) collides(path string, n schema.Node) bool {
	if p[strings.ToLower(path)] {
		return true
	}
	if n.ConvertedType() != schema.ConvertedTypes.List && n.ConvertedType() != schema.ConvertedTypes.Map {
		return false
	}
	entries := n.(*schema.GroupNode).Field(0).(*schema.GroupNode)
	for i := range entries.NumFields() {
		if part := entries.Field(i); p.collides(path+"."+part.Name(), part) {
			return true
		}
	}
	return false
}
