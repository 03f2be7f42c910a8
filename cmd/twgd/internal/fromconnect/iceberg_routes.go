package fromconnect

import (
	"fmt"
	"slices"
	"strings"
)

const routeField = "iceberg.tables.route-field"

// route is one of several tables of an Iceberg connector, or one that takes only some records.
type route struct {
	table   string
	where   string // empty for all records
	options *tree  // those that differ between the tables
}

// fixedRoutes returns a route for each table that gets records. Without a route field, each gets all of them.
func (c *connector) fixedRoutes(tables []string) (routes []route) {
	for _, table := range tables {
		r, regex := route{table: table, options: &tree{}}, "iceberg.table."+table+".route-regex"
		switch {
		case !c.has(routeField):
		case !c.has(regex):
			c.note(Action, "iceberg.tables", "a table without a route-regex gets no records, and is left out")
			continue
		default:
			r.where = c.fieldText(routeField) + " ~ " + quoteText(c.wholeMatch(regex).String())
		}
		r.options.set("table", literal(table+c.suffix()))
		routes = append(routes, r)
	}
	switch {
	case len(routes) == 0:
		c.fail(routeField, "no table has a route-regex")
	case !c.has(routeField):
	case !c.typed:
		c.fail(routeField, "routes need a value converter that yields fields")
	case c.upserts():
		c.fail(routeField, "with upserts, a record for one table would remove the row with its key from the others; use a topic for each table")
	case c.flag(evolveSchema):
		c.note(Unsupported, routeField, "a new field gets the same type in all tables")
	}
	return routes
}

// fieldText returns SQL for the text of the field whose path a setting has.
func (c *connector) fieldText(key string) string {
	path := strings.Split(c.get(key), ".")
	text := quoteName(path[0])
	for i, name := range path[1:] {
		switch {
		case !c.schemaless():
			text = "(" + text + ")." + quoteName(name)
		case i < len(path)-2:
			text += " -> " + quoteText(name)
		default:
			return "(" + text + " ->> " + quoteText(name) + ")"
		}
	}
	return text + "::text"
}

// routeSinks returns a sink for each route, and adds the queries that they read. from is the stream or its last table.
func (c *connector) routeSinks(from string) (sinks []*tree) {
	for i, r := range c.routes {
		sink, name := &tree{}, fmt.Sprintf("r%d_%.50s", i+1, tableName(r.table[strings.LastIndex(r.table, ".")+1:]))
		if sink.set("name", name); r.where != "" {
			c.addTable(name, "select *\nfrom "+from+"\nwhere "+r.where)
			sink.set("from", name)
		} else if from != quoteName(c.name) {
			sink.set("from", from)
		}
		sink.set("iceberg", &tree{slices.Concat(r.options.keys, c.sinkOptions.keys), slices.Concat(r.options.values, c.sinkOptions.values)})
		sinks = append(sinks, sink)
	}
	return sinks
}
