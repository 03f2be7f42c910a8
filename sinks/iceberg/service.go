package iceberg

import (
	"fmt"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// adoptService sets the defaults that depend on the catalog's service.
func (c *Config) adoptService(given func(key string) bool) {
	c.Catalog.Complete(func(key string) bool { return given("catalog." + key) })
	service := c.Catalog.Known()
	if c.Types == "" && service.PortableTypes {
		c.Types = "portable"
	} else if c.Types == "" {
		c.Types = "native"
	}
	if service.NoDeleteFiles && c.KeepsLatest() && !given("format_version") {
		c.FormatVersion = 3
	}
	if service.Compacts && !given("compact") {
		c.Compact = false
	}
	if service.Expires && !given("snapshots.keep") {
		c.Snapshots.Keep = 0
	}
}

// checkService reports the settings that the catalog's service is known to refuse.
func (c *Config) checkService(report config.Report) {
	service := c.Catalog.Known()
	name, _ := catalog.ParseName(c.Table) // Check reports the error
	invalid := func(part string) bool {
		if part = strings.ReplaceAll(part, topicVariable, ""); !service.LowerCase { // the others fold names
			part = strings.ToLower(part)
		}
		return service.NamePart(part) != part
	}
	if service.FlatNamespaces && len(name) > 2 {
		report("table", "", service.Title+" has no nested namespaces; expected namespace.table, with the catalog in catalog.warehouse")
	} else if i := slices.IndexFunc(name, invalid); i >= 0 {
		report("table", "", fmt.Sprintf("%s does not accept the name %q; use lower-case letters, digits and underscores", service.Title, name[i]))
	}
	if service.ForcesLocation && c.Location != "" {
		report("location", "", service.Title+" chooses the location of its tables; remove the key")
	}
	if service.PortableTypes && c.Types == "native" {
		report("types", c.Types, service.Title+" accepts only portable types; remove the key")
	}
	c.checkTransforms(c.PartitionBy, report)
}

// checkTransforms reports the items of partition_by that the catalog's service is known to refuse.
func (c *Config) checkTransforms(items []string, report config.Report) {
	service := c.Catalog.Known()
	for i, text := range items {
		if term, err := mapping.ParseTerm(text); err == nil && service.NoTransforms && !term.Transform.Equals(ice.IdentityTransform{}) {
			report(fmt.Sprintf("partition_by[%d]", i), text, service.Title+" has no partition transforms; name a column, or remove the item")
		}
	}
}

// unreadable reports whether the service's engines cannot read the sink's table if it has this format version.
func (s *Sink) unreadable(formatVersion int) bool {
	return s.known.NoDeleteFiles && s.KeepsLatest() && formatVersion < 3
}

// Warnings implements sinks.Warner. It names the existing tables that the service cannot read, or would damage.
// It also names those that differ from the options properties and sort_by, and those that keep all metadata files.
func (s *Sink) Warnings() (out []string) {
	tables := s.seenFacts()
	for _, t := range tables {
		if s.known.DeletesFiles && t.coverageSize > maxInProperty/2 {
			out = append(out, fmt.Sprintf("table %s has so many partitions that the sink's coverage needs, or will soon need, a file that no snapshot names; "+
				"%s removes such files if the table gets no commit for days, which blocks the sink until `twgd apply` repairs the table; give each topic its own table", t.name, s.known.Title))
		}
		if s.unreadable(t.formatVersion) {
			out = append(out, fmt.Sprintf("table %s has format version 2, whose delete files %s cannot read; set its property format-version to 3, and rebuild the sink", t.name, s.known.Title))
		}
	}
	return slices.Concat(out, preferenceWarnings(tables), s.metadataFileWarnings(tables))
}

// partitionWarnings names the items of partition_by that the service may refuse.
func (s *Sink) partitionWarnings() (out []string) {
	service := s.catalog.Service()
	for _, options := range s.overrides.All() {
		for _, term := range options.Terms {
			if service.FlatPartitions && strings.Contains(term.Column, ".") {
				out = append(out, fmt.Sprintf("partition_by: %s is reported to refuse partitions by a nested field such as %s; select it as a column in a query", service.Title, term.Column))
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// columnsOf returns the columns of a table, or of one that does not exist yet if m is nil.
func (s *Sink) columnsOf(m *catalog.Metadata) *mapping.Table {
	return mapping.Of(m).With(mapping.Rules{Portable: s.config.Types == "portable", LowerCase: s.known.LowerCase, Adds: adding[s.config.Columns]})
}

// warnIfLarge warns while the table can still be loaded to expire its snapshots.
func (v *view) warnIfLarge() {
	if limit, by := v.sink.catalog.MetadataLimit(); v.meta.Size > limit/2 {
		v.warn("the Iceberg table's metadata is approaching its limit", fmt.Errorf(
			"its metadata has %d kB with %d snapshots, and %s refuses tables above %d kB; set snapshots.keep to a lower number other than 0, shorten the table's retention policy, or raise roll.age",
			v.meta.Size/1000, len(v.meta.Snapshots), by, limit/1000))
	}
}
