package tables

import (
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// anyQuery reports whether the query of a table meets a condition. It skips tables with a mistake.
func (d Definitions) anyQuery(meets func(*sql.Query) bool) bool {
	return slices.ContainsFunc(d.Tables, func(t Config) bool {
		steps, err := d.chain(t)
		return err == nil && meets(steps[len(steps)-1].query)
	})
}

// Joins reports whether a table joins a lookup. A stream does not read the file of any other.
func (d Definitions) Joins(lookup string) bool {
	return d.anyQuery(func(q *sql.Query) bool { return slices.Contains(q.Lookups(), lookup) })
}

// CheckUnused returns a warning for each function and lookup that no table uses yet, and that could not be loaded.
// Type-checking the tables covers the others. It contacts no sidecar.
func (d Definitions) CheckUnused() (warnings []string) {
	g := New(d, nil, true)
	defer g.Close()
	for _, f := range d.Functions {
		if f.remote() || d.anyQuery(func(q *sql.Query) bool { return q.Calls(f.Name) }) {
			continue
		}
		if _, err := g.describe(f); err != nil {
			warnings = append(warnings, fmt.Sprintf("no table calls function %s yet, and it cannot be loaded: %v", f.Name, err))
		}
	}
	for _, l := range d.Lookups {
		if _, err := l.Digest(); err != nil && !d.Joins(l.Name) {
			warnings = append(warnings, fmt.Sprintf("no table joins this lookup yet, and it cannot be loaded: %v", err))
		}
	}
	return warnings
}
