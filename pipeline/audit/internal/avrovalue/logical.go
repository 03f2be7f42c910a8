package avrovalue

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
)

const (
	connect       = "org.apache.kafka.connect.data."
	debezium      = "io.debezium.time."
	variableScale = "io.debezium.data.VariableScaleDecimal"

	// Zoned is in datum.Value.Type of the texts that Debezium marks as instants.
	Zoned = debezium + "ZonedTimestamp"

	// maxDecimalBytes bounds the time spent on converting a decimal to digits.
	maxDecimalBytes = 4096
)

// ticks is a time that is encoded as a count of units.
type ticks struct {
	kind datum.Kind
	unit time.Duration
}

var times = map[string]ticks{
	"date": {kind: datum.Date}, connect + "Date": {kind: datum.Date}, debezium + "Date": {kind: datum.Date},

	"time-millis":          {datum.Time, time.Millisecond},
	"time-micros":          {datum.Time, time.Microsecond},
	connect + "Time":       {datum.Time, time.Millisecond},
	debezium + "Time":      {datum.Time, time.Millisecond},
	debezium + "MicroTime": {datum.Time, time.Microsecond},
	debezium + "NanoTime":  {datum.Time, time.Nanosecond},

	"timestamp-millis":    {datum.Timestamp, time.Millisecond},
	"timestamp-micros":    {datum.Timestamp, time.Microsecond},
	"timestamp-nanos":     {datum.Timestamp, time.Nanosecond},
	connect + "Timestamp": {datum.Timestamp, time.Millisecond},

	"local-timestamp-millis":    {datum.LocalTimestamp, time.Millisecond},
	"local-timestamp-micros":    {datum.LocalTimestamp, time.Microsecond},
	"local-timestamp-nanos":     {datum.LocalTimestamp, time.Nanosecond},
	debezium + "Timestamp":      {datum.LocalTimestamp, time.Millisecond},
	debezium + "MicroTimestamp": {datum.LocalTimestamp, time.Microsecond},
	debezium + "NanoTimestamp":  {datum.LocalTimestamp, time.Nanosecond},
}

// infinities has the numbers that stand for PostgreSQL's infinite times in Debezium's events.
var infinities = map[datum.Kind]map[int64]string{
	datum.Date:           {-622191234: "infinity", -625821272: "-infinity", -2147472692: "infinity", -2147472691: "-infinity"},
	datum.Timestamp:      {9223372036825200000: "infinity", -9223372036832400000: "-infinity"},
	datum.LocalTimestamp: {9223372036825200000: "infinity", -9223372036832400000: "-infinity", 9223372036825200: "infinity", -9223372036832400: "-infinity"},
}

func logicalType(v datum.Value) (name string, scale int) {
	given := v.Member("scale")
	if given.Kind == datum.Null {
		given = v.Member("connect.parameters").Member("scale")
	}
	return cmp.Or(v.Member("logicalType").Text, v.Member("connect.name").Text), whole(given)
}

func (n *node) isDecimal() bool { return n.logical == "decimal" || n.logical == connect+"Decimal" }

func (n *node) isVariableScale() bool { return n.logical == variableScale || n.name == variableScale }

// interpret applies the node's logical type. The encoded form remains as an alternative, because
// columns that were created without the logical type keep receiving it.
func (n *node) interpret(encoded datum.Value) datum.Value {
	var v datum.Value
	ok := false
	switch {
	case n.isVariableScale():
		if len(encoded.Items) == 2 {
			v, ok = decimal([]byte(encoded.Items[1].Text), whole(encoded.Items[0]))
		}
	case n.logical == "":
	case encoded.Kind == datum.Number:
		v, ok = times[n.logical].of(encoded)
	case encoded.Kind == datum.Bytes:
		v, ok = n.fromBytes([]byte(encoded.Text))
	case encoded.Kind == datum.Text:
		v, ok = n.fromText(encoded.Text)
	}
	if !ok {
		return encoded
	}
	v.Or = new(encoded)
	return v
}

func (t ticks) of(number datum.Value) (datum.Value, bool) {
	count, _ := strconv.ParseInt(number.Text, 10, 64)
	if text := infinities[t.kind][count]; text != "" && t.unit != time.Nanosecond {
		return datum.OfText(text), true
	}
	switch t.kind {
	case datum.Null:
		return datum.Value{}, false
	case datum.Date:
		return datum.Value{Kind: t.kind, Int: count}, true
	case datum.Time:
		if limit := int64(maxHours * time.Hour / t.unit); count <= -limit || count >= limit {
			return datum.Value{}, false
		}
		return timeOf(time.Duration(count) * t.unit), true
	}
	return datum.OfEpoch(t.kind, count, t.unit), true
}

// maxHours bounds MySQL's TIME, which may be negative.
const maxHours = 839

// timeOf returns a time of day, or text if it is outside a day or finer than a microsecond.
func timeOf(d time.Duration) datum.Value {
	if d >= 0 && d < 24*time.Hour && d%time.Microsecond == 0 {
		return datum.Value{Kind: datum.Time, Int: d.Microseconds()}
	}
	sign := ""
	if d < 0 {
		sign = "-"
	}
	return datum.OfText(fmt.Sprintf("%s%02d:%s", sign, int(d.Abs()/time.Hour), time.Time{}.Add(d.Abs()).Format("04:05.999999999")))
}

func (n *node) fromBytes(b []byte) (v datum.Value, ok bool) {
	switch {
	case n.isDecimal():
		return decimal(b, n.scale)
	case n.logical == "big-decimal":
		d := decoder{rest: b}
		v, ok = decimal(d.take(d.long()), int(d.long()))
		return v, ok && d.err == nil
	case n.logical == "uuid" && len(b) == 16:
		return datum.Value{Kind: datum.UUID, Text: string(b)}, true
	case n.logical == "duration" && len(b) == 12:
		for i, name := range []string{"months", "days", "milliseconds"} {
			v.Items = append(v.Items, datum.OfInt(int64(binary.LittleEndian.Uint32(b[4*i:]))).Named(name))
		}
		return datum.OfMembers(v.Items), true
	}
	return v, false
}

func decimal(coefficient []byte, scale int) (datum.Value, bool) {
	if len(coefficient) > maxDecimalBytes {
		return datum.Value{}, false
	}
	return datum.OfDecimal(coefficient, scale), true
}

func (n *node) fromText(s string) (datum.Value, bool) {
	switch n.logical {
	case "io.debezium.data.Json":
		v, err := datum.ParseJSON(s)
		return v, err == nil
	case debezium + "IsoDate", debezium + "IsoTime", debezium + "IsoTimestamp": // they end in Z but have no zone
		return datum.OfText(strings.TrimSuffix(s, "Z")), true
	}
	return datum.Value{}, false
}
