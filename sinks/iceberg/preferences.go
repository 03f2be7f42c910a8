package iceberg

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// This file compares a table with the options properties and sort_by. It does no I/O.
//
// A catalog refuses a sort order or a metrics mode that names a missing column, and twgd creates a table with only its
// metadata columns. The commit that adds a column therefore also sets what was waiting for it, before any file has it.

// preferences are the options properties and sort_by.
type preferences struct {
	properties map[string]string
	sortBy     []mapping.SortKey
}

func (c *Config) hasPreferences() bool { return len(c.Properties)+len(c.SortBy) > 0 }

func (c *Config) preferences() (preferences, error) {
	p := preferences{properties: c.Properties}
	for _, text := range c.SortBy {
		key, err := mapping.ParseSortKey(text)
		if err != nil {
			return p, fmt.Errorf("sort_by: %w", err)
		}
		p.sortBy = append(p.sortBy, key)
	}
	return p, nil
}

// propertiesFor returns the properties that name no missing column.
func (p preferences) propertiesFor(schema *ice.Schema) map[string]string {
	usable := map[string]string{}
	for name, value := range p.properties {
		if column, ofColumn := strings.CutPrefix(name, columnMetricsPrefix); ofColumn {
			if _, exists := schema.FindFieldByName(column); !exists {
				continue
			}
		}
		usable[name] = value
	}
	return usable
}

// orderFor returns nil if sort_by is empty, or names a missing column.
func (p preferences) orderFor(schema *ice.Schema) ([]catalog.SortField, error) {
	order, _, err := mapping.SortFields(p.sortBy, schema)
	if err != nil {
		return nil, blocked("%v", err)
	}
	return order, nil
}

// sortsWithout reports whether sort_by is set, and names neither a column nor any within it.
func (p preferences) sortsWithout(c ice.NestedField, schema *ice.Schema) bool {
	return len(p.sortBy) > 0 && !slices.ContainsFunc(p.sortBy, func(key mapping.SortKey) bool {
		source, exists := key.Source(schema)
		return exists && slices.Contains(idsIn(c), source.ID)
	})
}

// setNewProperties makes a change from m to the next schema set the properties of the columns that it adds.
func (p preferences) setNewProperties(change *catalog.Change, m *catalog.Metadata, next *ice.Schema) {
	earlier := p.propertiesFor(m.Schema())
	for name, value := range p.propertiesFor(next) {
		if earlier[name] == "" {
			change.Assign(name, value)
		}
	}
}

// extend returns the change that gives a table further columns, with the preferences that were waiting for them.
// Only an apply replaces a sort order, or sets one whose columns the table already had.
func (p preferences) extend(m *catalog.Metadata, next *ice.Schema) (*catalog.Change, error) {
	change := m.Change().SetSchema(next)
	p.setNewProperties(change, m, next)
	order, err := p.newOrder(m, next)
	if len(order) > 0 {
		change.SetSortOrder(order)
	}
	return change, err
}

// newOrder returns the order that extend sets, or nil.
func (p preferences) newOrder(m *catalog.Metadata, next *ice.Schema) ([]catalog.SortField, error) {
	_, missing, _ := mapping.SortFields(p.sortBy, m.Schema()) // compare reports the error
	if len(missing) == 0 || len(m.SortOrder().Fields) > 0 {
		return nil, nil
	}
	return p.orderFor(next)
}

// deviation is how one version of a table differs from the preferences.
type deviation struct {
	change  *catalog.Change // nil if there is nothing to set
	edits   []string        // describe the change
	refusal string          // why the table cannot follow the preferences

	missingSortColumns []string
}

func (p preferences) compare(m *catalog.Metadata) (d deviation) {
	change, schema := m.Change(), m.Schema()
	properties := p.propertiesFor(schema)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		if m.Properties[name] != properties[name] {
			change.SetProperty(name, properties[name])
			d.edits = append(d.edits, describeProperty(name, m.Properties[name], properties[name]))
		}
	}
	if len(d.edits) > 0 {
		d.refusal = abandonedFolder(m, change.Result())
	}
	order, missing, err := mapping.SortFields(p.sortBy, schema)
	if err != nil {
		d.refusal = err.Error()
	}
	d.missingSortColumns = missing
	if current := m.SortOrder().Fields; len(order) > 0 && !slices.Equal(order, current) {
		change.SetSortOrder(order)
		d.edits = append(d.edits, fmt.Sprintf("sort order: %s -> %s", mapping.DescribeOrder(current, schema), mapping.DescribeOrder(order, schema)))
	}
	if len(d.edits) > 0 {
		d.change = change
	}
	return d
}

// secretProperty matches the names of the properties whose values no message shows.
var secretProperty = regexp.MustCompile(`(?i)secret|password|token|credential|[._-]key\b`)

func describeProperty(name, from, to string) string {
	switch {
	case secretProperty.MatchString(name):
		return fmt.Sprintf("property %s: a new value", name)
	case from == "":
		from = "not set"
	}
	return fmt.Sprintf("property %s: %s -> %s", name, from, to)
}

// abandonedFolder refuses properties that would take a folder with files away from a table. Neither expiry nor an
// erasure deletes a file that the table does not own.
func abandonedFolder(before, after *catalog.Metadata) string {
	for _, folder := range []string{before.DataPath(), before.MetadataPath()} {
		if before.Current() != nil && !after.Owns(folder) {
			return fmt.Sprintf("twgd would no longer delete the table's files in %s; keep the values of %s and %s, or set table to a new one",
				folder, dataPathProperty, metadataPathProperty)
		}
	}
	return ""
}

// rehearsePreferences gives a scratch table a sort order if the sink has one. It leaves out the properties that would
// store its files among those of the sink's tables, or keep its snapshots from expiring.
func (c *Config) rehearsePreferences(scratch *ability.Scratch) {
	if len(c.SortBy) > 0 {
		scratch.Lists["sort_by"] = []string{ability.ScratchPartition + " desc"}
	}
	var omitted []string
	for _, name := range slices.Sorted(maps.Keys(c.Properties)) {
		if name == dataPathProperty || name == metadataPathProperty || strings.HasPrefix(name, "history.expire.") {
			omitted = append(omitted, name)
			scratch.NotTried = append(scratch.NotTried, "the property "+name)
		}
	}
	scratch.Without = map[string][]string{"properties": omitted}
}
