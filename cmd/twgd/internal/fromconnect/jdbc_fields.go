package fromconnect

import (
	"slices"
	"strings"
)

// This file converts the settings that determine which columns a JDBC sink writes.

// convertFieldLists adds a query that selects the listed fields. The connectors also write the fields of the key, which
// valueKey names if they come from the value.
func (c *connector) convertFieldLists(valueKey []string) {
	include, exclude := "fields.whitelist", ""
	if c.kind == debeziumJDBC {
		include, exclude = "field.include.list", "field.exclude.list"
	}
	t := step{connector: c, alias: "fields"}
	switch {
	case !c.has(include) && !c.has(exclude):
	case !c.typed:
		c.fail(c.first(include, exclude), "it needs a value converter that yields fields")
	case c.has(include) && c.has(exclude):
		c.fail(exclude, "the connector allows only one of "+include+" and "+exclude)
	case c.has(exclude):
		if fields := slices.DeleteFunc(c.listedFields(exclude), among(valueKey)); len(fields) > 0 {
			t.add(query{columns: "*" + clause("except", quoteNames(fields))})
		}
	default:
		fields := slices.Concat(valueKey, slices.DeleteFunc(c.listedFields(include), among(valueKey)))
		if len(fields) == 0 {
			c.fail(include, "it names no field of the connector's topics")
		}
		t.add(query{columns: strings.Join(quoteNames(fields), ", ")})
		c.note(Action, include, "if a topic's schema lacks one of these fields, remove that field from the query")
	}
}

// listedFields returns the fields of a list. Debezium's sink also accepts topic:field.
func (c *connector) listedFields(key string) (fields []string) {
	for _, entry := range c.list(key) {
		topic, field, qualified := strings.Cut(entry, ":")
		if !qualified || c.kind != debeziumJDBC {
			topic, field = "", entry
		}
		field = strings.TrimSpace(field)
		others := slices.DeleteFunc(slices.Clone(c.topics), func(t string) bool { return c.chain.renames.Apply(t) == strings.TrimSpace(topic) })
		switch {
		case slices.Contains(fields, field):
		case topic == "" || len(c.topics) > 0 && len(others) == 0:
			fields = append(fields, field)
		case len(c.topics) == 0 || len(others) < len(c.topics):
			c.fail(key, "it has fields for only some of the topics, but a query applies to all of them; convert the connector once for each topic")
		}
	}
	return fields
}

// addCoordinates fills the key columns of the mode kafka. Only Confluent's sink lets key rename them.
func (c *connector) addCoordinates(key string) {
	names := []string{"__connect_topic", "__connect_partition", "__connect_offset"}
	if c.kind != debeziumJDBC && c.has(key) {
		names = c.list(key)
	}
	if len(names) != 3 {
		c.fail(key, "expected three columns, for the topic, the partition and the offset")
		return
	}
	columns := []string{"*"}
	for i, value := range []string{c.chain.topic, "__kafka_partition", "__kafka_offset"} {
		columns = append(columns, value+" as "+quoteName(names[i]))
	}
	if c.typed {
		step{connector: c, alias: "coordinates"}.add(query{columns: strings.Join(columns, ",\n  ")})
	}
}
