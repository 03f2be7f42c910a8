package avro

import (
	"strings"
	"time"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// semantic is a logical type outside the Avro specification, such as one that Kafka Connect states in
// "connect.name". The Avro type that it annotates is its carrier. A value that is invalid for the
// logical type is still valid Avro, so it is a misfit and not an error.
type semantic struct {
	typ      column.Type
	unit     time.Duration  // of a time that is carried as a number
	debezium bool           // the type is one of Debezium's own
	truncate bool           // digits beyond microseconds are dropped
	round    bool           // with truncate: to the nearest microsecond
	verbatim bool           // JSON keeps its white space
	scale    int            // of a decimal that is carried as bytes
	scratch  *column.Column // of typ, for rendering JSON
}

const (
	day = 24 * time.Hour

	connectName   = "connect.name"
	connectType   = "connect.type"
	connectNumber = "org.apache.kafka.connect.data.Decimal"
	variableScale = "io.debezium.data.VariableScaleDecimal"

	zonedTimestamp = "io.debezium.time.ZonedTimestamp"
)

var numericText = column.Type{Kind: column.Text, Numeric: true}

var connectTypes = map[string]struct {
	carrier string
	kind    column.Kind
	unit    time.Duration
}{
	"org.apache.kafka.connect.data.Date":      {"int", column.Date, day},
	"org.apache.kafka.connect.data.Time":      {"int", column.Time, time.Millisecond},
	"org.apache.kafka.connect.data.Timestamp": {"long", column.Timestamp, time.Millisecond},

	"io.debezium.time.Date":           {"int", column.Date, day},
	"io.debezium.time.Time":           {"int", column.Time, time.Millisecond},
	"io.debezium.time.MicroTime":      {"long", column.Time, time.Microsecond},
	"io.debezium.time.NanoTime":       {"long", column.Time, time.Nanosecond},
	"io.debezium.time.Timestamp":      {"long", column.LocalTimestamp, time.Millisecond},
	"io.debezium.time.MicroTimestamp": {"long", column.LocalTimestamp, time.Microsecond},
	"io.debezium.time.NanoTimestamp":  {"long", column.LocalTimestamp, time.Nanosecond},
	"io.debezium.time.ZonedTimestamp": {"string", column.Timestamp, 0},
	"io.debezium.time.IsoDate":        {"string", column.Date, 0},
	"io.debezium.time.IsoTime":        {"string", column.Time, 0},
	"io.debezium.time.IsoTimestamp":   {"string", column.LocalTimestamp, 0},
	"io.debezium.data.Json":           {"string", column.JSON, 0},
	"io.debezium.data.Uuid":           {"string", column.UUID, 0},
}

// semanticOf returns the semantic type of a node that was converted to s, or nil. A standard logical
// type takes precedence.
func semanticOf(n *avro.SchemaNode, s *schema) *semantic {
	name, _ := n.Props[connectName].(string)
	switch known := connectTypes[name]; {
	case s.logical != "":
	case known.carrier == s.kind:
		return &semantic{typ: column.Type{Kind: known.kind}, unit: known.unit, debezium: strings.HasPrefix(name, "io.debezium.")}
	case s.isBinary() && (name == connectNumber || n.Props[irregularDecimal] != nil):
		return lenientDecimal(n, name == connectNumber)
	case (name == variableScale || s.name == variableScale) && len(s.fields) == 2 &&
		s.fields[0].schema.kind == "int" && s.fields[1].schema.kind == "bytes":
		return &semantic{typ: numericText, debezium: true}
	}
	return nil
}

// lenientDecimal reads a decimal that the specification rejects although its meaning is clear: a
// precision spelled 12.0, or the scale 127 that Connect gives to an unconstrained NUMERIC.
func lenientDecimal(n *avro.SchemaNode, connect bool) *semantic {
	precision, _ := wholeNumber(n.Props["precision"])
	given := n.Props["scale"]
	if parameters, ok := n.Props["connect.parameters"].(map[string]any); ok && given == nil {
		given = parameters["scale"]
	}
	scale, ok := wholeNumber(given)
	regular := precision > 0 && scale >= 0 && scale <= precision
	switch {
	case !ok && (given != nil || !regular), scale > longest, scale < -longest:
	case n.Type == "fixed" && float64(precision) > fixedDigits(int64(n.Size)):
	case regular && precision <= column.MaxPrecision:
		return &semantic{typ: column.Type{Kind: column.Decimal, Precision: precision, Scale: scale}, scale: scale}
	case regular || connect || scale > column.MaxPrecision:
		return &semantic{typ: numericText, scale: scale}
	}
	return nil
}

// carrier returns s without its semantic type.
func (s *schema) carrier() *schema {
	if s.semantic == nil {
		return s
	}
	c := *s
	c.semantic, c.leaf = nil, nil
	return &c
}

func (s *schema) isBinary() bool { return s.kind == "bytes" || s.kind == "fixed" }

// carriedBy reports whether a column has the type of s's carrier and not its semantic type. Such a
// column keeps receiving the carrier's values.
func (s *schema) carriedBy(t column.Type) bool {
	if s.kind == "record" {
		return t.Kind == column.Struct
	}
	return t.Takes(s.scalar())
}
