package avro

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Connector is a sink connector of Kafka Connect whose tables are continued. The zero value is none.
type Connector string

// The connectors.
const (
	IcebergSink      Connector = "iceberg"       // Apache's or Tabular's
	JDBCSink         Connector = "jdbc"          // Confluent's or Aiven's
	DebeziumJDBCSink Connector = "debezium_jdbc" // it rounds times to microseconds, and keeps the white space of JSON
)

// origins lists the types for which a connector adds another column than for the rest of their kind.
var origins = map[Connector][]string{
	JDBCSink: {"int8", "int16"},
	DebeziumJDBCSink: {"int8", "int16", connectNumber, variableScale, "io.debezium.data.Json",
		"io.debezium.time.MicroDuration", "io.debezium.time.ZonedTime", "io.debezium.time.ZonedTimestamp"},
}

// isoTimes are the types of Debezium that its own sink does not know, and stores as text.
var isoTimes = []string{"io.debezium.time.IsoDate", "io.debezium.time.IsoTime", "io.debezium.time.IsoTimestamp"}

// keepsEncoded reports whether the connector stores a value of a semantic type as its carrier, although it knows
// other types of Debezium.
func (c Connector) keepsEncoded(s *schema) bool {
	return c == DebeziumJDBCSink && slices.Contains(isoTimes, s.origin)
}

// adapt returns the type of a new column for s, which would otherwise be t.
func (c Connector) adapt(s *schema, t column.Type) column.Type {
	scale, isDecimal := s.fixedScale()
	origin := s.origin
	if isDecimal {
		origin = connectNumber
	}
	if c == IcebergSink && isDecimal && scale >= 0 && scale <= column.MaxPrecision {
		return column.Type{Kind: column.Decimal, Precision: column.MaxPrecision, Scale: scale, Name: t.Name, Origin: origin,
			Partial: t.Partial || t.Numeric, Fallback: &t}
	}
	if slices.Contains(origins[c], origin) {
		t.Origin = origin
	}
	return t
}

// fixedScale returns the scale of a decimal whose values all have the same one.
func (s *schema) fixedScale() (scale int, ok bool) {
	if s.semantic != nil && s.isBinary() {
		return s.semantic.scale, true
	}
	return s.scale, s.logical == "decimal"
}
