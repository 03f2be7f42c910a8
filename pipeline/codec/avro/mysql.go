package avro

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// mysqlSources has the names that the connectors for MySQL and MariaDB give to the field source of their events.
var mysqlSources = []string{"io.debezium.connector.mysql.Source", "io.debezium.connector.mariadb.Source"}

// markIntervals gives column.Interval to the times among the fields of a row, if its envelope is MySQL's. The type of a
// field does not tell MySQL's TIME from a time of day. A sink connector's tables keep that connector's types.
func (f Format) markIntervals(envelope *schema, fields []column.Field) []column.Field {
	field := envelope.field("source")
	if field == nil || f.Connector != "" {
		return fields
	}
	if source := field.schema.only(); !slices.Contains(mysqlSources, source.name) && !slices.Contains(mysqlSources, source.origin) {
		return fields
	}
	for i := range fields {
		if fields[i].Type.Kind == column.Time {
			fields[i].Type.Origin = column.Interval
		}
	}
	return fields
}
