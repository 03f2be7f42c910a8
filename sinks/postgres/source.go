package postgres

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// This file gives replicas the schemas, names and types of a PostgreSQL source.

// schemaAndTable is the value of the option table that divides a topic's name at its first dot.
const schemaAndTable = "{schema}.{table}"

// pattern returns the option table with only the placeholder {topic}.
func (c *Config) pattern() string {
	if c.Table == schemaAndTable {
		return topicPlaceholder
	}
	return c.Table
}

// NeedsDefinitions reports whether the sink's columns are those of a Postgres source's tables.
func (c *Config) NeedsDefinitions() bool { return c.Columns == "source" }

func (c *Config) checkSource(report func(key, found, problem string)) {
	if c.Table == schemaAndTable && !c.KeepsLatest() {
		report("table", "", schemaAndTable+" needs keep: latest; for a history, use {topic}")
	}
	if jdbcStyles[c.Columns] != notJDBC && !c.Typed() {
		report("columns", "", c.Columns+" needs rows: typed")
	}
	if c.NeedsDefinitions() && (!c.KeepsLatest() || !c.Typed() || !c.Create || c.derived) {
		report("columns", "", "source needs rows: typed, keep: latest and create: true, and no from")
	}
}

// nameFor returns the table of a topic, given a name that may have the placeholder.
func (o Options) nameFor(pattern name, topic string) (name, error) {
	topic = o.rename.Apply(topic)
	if schema, table, ok := strings.Cut(topic, "."); ok && o.bySchema && pattern.perTopic() && schema != "" && len(schema) <= maxName {
		pattern.schema, topic = schema, table
	}
	return pattern.forTopic(topic)
}

// ensureSchema creates the schema that a topic names.
func (s *Sink) ensureSchema(ctx context.Context, ss *session, t *table) error {
	if !s.opts.bySchema {
		return nil
	}
	switch rows, err := ss.query(ctx, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1", t.name.schema); {
	case err != nil || len(rows) > 0:
		return err
	case !s.opts.Create:
		return s.blocks("schema missing: %s; create it, or set create: true", t.name.schema)
	case t.readOnly:
		return &sinks.Error{Kind: sinks.Blocked, Reason: "schema missing: " + t.name.schema, Err: sinks.ErrNotCreated}
	}
	return ss.exec(ctx, "CREATE SCHEMA "+quote(t.name.schema))
}

// sourceColumns says whose names and types a table's new columns get. With the zero value, they get twgd's own.
type sourceColumns struct {
	of    func(topic, field string) *tabledef.Column // finds a column of a Postgres source; may be nil
	topic string
	jdbc  jdbcStyle
}

// UseSourceTypes implements ability.SourceTyper.
func (s *Sink) UseSourceTypes(of func(topic, field string) *tabledef.Column) {
	if s.opts.sourceTypes {
		s.opts.source.of = of
	}
}

func (m *topicTables) UseSourceTypes(of func(topic, field string) *tabledef.Column) {
	m.root.UseSourceTypes(of)
}

func (s sourceColumns) column(field string) *tabledef.Column {
	if s.of == nil {
		return nil
	}
	return s.of(s.topic, field)
}

// keyTypes matches the types for which found.identifies is true.
var keyTypes = regexp.MustCompile(`^(smallint|integer|bigint|numeric|real|double|text|character|bpchar|uuid|bytea|boolean|date|timestamp|time\S* without)\b[^\[]*$`)

// sourceType returns the type that a field has in the source, or "" if its column gets the usual one.
func (t *table) sourceType(field string) string {
	c := t.source.column(field)
	if c == nil || (c.Key || t.latest != nil && slices.Contains(t.latest.Key, field)) && !keyTypes.MatchString(c.SQL) {
		return ""
	}
	return c.SQL
}

// columnFor returns the column that twgd adds for a field.
func (t *table) columnFor(f column.Field) target {
	c := target{t.source.jdbc.nameFor(f.Name), sqlTypeFor(f.Type)}
	if t.likeJDBC() && !slices.Contains([]string{column.Key, column.Unchanged}, f.Name) {
		c.sqlType = jdbcTypeFor(f.Type)
	}
	if f.Type.Origin == column.Interval && t.isKey(f.Name) { // an interval cannot be a key
		c.sqlType = homes[column.Time].sqlType
	}
	if t.source.column(f.Name) != nil {
		c.name = f.Name
	}
	if own := t.sourceType(f.Name); own != "" {
		c.sqlType = own
	}
	return c
}

// isKey reports whether the option key names a field, in any case.
func (t *table) isKey(field string) bool {
	return t.latest != nil && slices.ContainsFunc(t.latest.Key, func(name string) bool { return strings.EqualFold(name, field) })
}
