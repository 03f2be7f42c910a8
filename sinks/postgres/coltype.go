package postgres

import (
	"context"
	"math"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Formats that are sent as text for the server to parse.
const (
	formatParsed format = iota + 128 // a type without rules of its own
	formatArray
	formatRange // or multirange
	formatComposite
	formatInterval
	formatZonedTime
	formatMoney
	formatUnwritable // no value is known to arrive unchanged
)

func (f format) textual() bool { return f >= formatParsed }

// valueType describes the values that a column holds. Domains are resolved to their base types.
type valueType struct {
	format             format
	maxChars, maxBytes int   // of text; 0 is unlimited
	precision, scale   int   // of numeric; precision 0 is unlimited
	grain              int64 // of times and intervals: the smallest step, in microseconds
	element            *valueType
	delimiter          byte        // between values of this type in an array
	attributes         []attribute // of a composite type
	notNull, filled    bool        // a domain is NOT NULL, or has a default

	receive string // of the base type
	bits    int    // of a bit string; 0 is unlimited
	changes bool   // the values come from Debezium's events
	utc     bool   // a timestamp without a zone stores instants in UTC
}

type attribute struct {
	name string
	typ  valueType
}

var textualReceivers = map[string]format{
	"array_recv": formatArray, "range_recv": formatRange, "multirange_recv": formatRange, "record_recv": formatComposite,
	"interval_recv": formatInterval, "timetz_recv": formatZonedTime, "cash_recv": formatMoney,
}

// newValueType returns the type with a receive function and a type modifier, which is -1 if absent.
func newValueType(receive string, modifier int) valueType {
	t := valueType{format: max(receivers[receive], textualReceivers[receive]), grain: 1, receive: receive}
	switch {
	case receive == "enum_recv":
		t.format = formatText
	case receive == "namerecv":
		t.format, t.maxBytes = formatText, maxName
	case receive == "charrecv":
		t.format, t.maxBytes = formatParsed, 1
	case receive == "bit_recv", receive == "varbit_recv":
		t.format, t.bits = formatParsed, max(modifier, 0)
	case t.format == 0:
		t.format = formatParsed
	case modifier >= 0:
		t.restrict(modifier)
	}
	return t
}

func (t *valueType) restrict(modifier int) {
	const header = 4
	switch t.format {
	case formatText:
		t.maxChars = modifier - header
	case formatNumeric: // the scale is a signed number of 11 bits
		t.precision, t.scale = (modifier-header)>>16, ((modifier-header)&0x7ff^0x400)-0x400
	case formatTime, formatZonedTime, formatTimestamp, formatLocalTimestamp:
		t.grain = secondsGrain(modifier)
	case formatInterval:
		t.grain = intervalGrain(modifier)
	}
}

func secondsGrain(digits int) int64 { return int64(math.Pow10(6 - min(digits, 6))) }

// limited reports whether a type modifier excludes some values of the base type.
func (t *valueType) limited() bool {
	return t.maxChars > 0 || t.maxBytes > 0 || t.precision > 0 || t.grain > 1
}

// mayHold reports whether any value of kind k can fit.
func (t *valueType) mayHold(k column.Kind) bool {
	if k == column.Text || k == column.JSON || t.takesEncoded(k) {
		return t.format != formatUnwritable
	}
	isNumber := k >= column.Int32 && k <= column.Decimal
	switch t.format {
	case formatJSON, formatJSONB:
		return true
	case formatText, formatParsed:
		return k != column.Bytes && k < column.Struct
	case formatInt2, formatInt4, formatInt8, formatFloat4, formatFloat8, formatNumeric, formatMoney:
		return isNumber
	case formatBool:
		return isNumber || k == column.Bool
	case formatLocalTimestamp:
		return k == column.LocalTimestamp || k == column.Date || k == column.Timestamp && t.utc
	case formatInterval:
		return k == column.Time
	case formatArray:
		return k == column.List
	case formatComposite:
		return k == column.Struct || k == column.Map
	}
	return t.format == homes[k].takes[0]
}

// pg_range is read through jsonb because it has no column rngmultitypid before PostgreSQL 14.
const (
	valueTypeSQL = `SELECT t.typreceive::text, t.typbasetype, t.typtypmod, t.typnotnull, t.typdefaultbin IS NOT NULL, t.typdelim, t.typrelid,
  coalesce((SELECT r.rngsubtype FROM pg_catalog.pg_range r WHERE r.rngtypid = t.oid OR to_jsonb(r)->>'rngmultitypid' = t.oid::text), t.typelem),
  1.5::money::text ~ '1[.]50([^0-9]|$)'
FROM pg_catalog.pg_type t WHERE t.oid = $1::oid`
	attributesSQL = `SELECT attname, atttypid, atttypmod FROM pg_catalog.pg_attribute
WHERE attrelid = $1::oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum`
)

// valueType looks up a type. Built-in scalar types need no query if receive names their receive function.
func (s *session) valueType(ctx context.Context, oid, modifier []byte, receive string) (valueType, error) {
	mod, err := strconv.Atoi(string(modifier))
	if err != nil || receivers[receive] != 0 {
		return newValueType(receive, mod), err
	}
	rows, err := s.query(ctx, valueTypeSQL, string(oid))
	if err != nil {
		return valueType{}, err
	}
	if len(rows) == 0 {
		return valueType{}, errAltered
	}
	r := rows[0]
	yes := func(i int) bool { return string(r[i]) == "t" }
	if base := r[1]; string(base) != "0" {
		t, err := s.valueType(ctx, base, r[2], "")
		t.notNull, t.filled = t.notNull || yes(3), yes(4)
		return t, err
	}
	t := newValueType(receiver(string(r[0])), mod)
	t.delimiter = r[5][0]
	switch {
	case t.format == formatArray, t.format == formatRange:
		t.element = new(valueType)
		*t.element, err = s.valueType(ctx, r[7], modifier, "")
	case t.format == formatComposite:
		t.attributes, err = s.attributes(ctx, r[6])
	case t.format == formatMoney && !yes(8): // the locale would misread 1.50
		t.format = formatUnwritable
	}
	return t, err
}

func (s *session) attributes(ctx context.Context, relation []byte) (out []attribute, err error) {
	rows, err := s.query(ctx, attributesSQL, string(relation))
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		t, err := s.valueType(ctx, r[1], r[2], "")
		if err != nil {
			return nil, err
		}
		out = append(out, attribute{string(r[0]), t})
	}
	return out, nil
}

// describe fills in the types of the columns that fields may use. rows is the result of columnsSQL.
func (s *session) describe(ctx context.Context, t *table, rows [][][]byte) (err error) {
	for _, r := range rows {
		f, ok := t.others[string(r[0])]
		if !ok {
			continue
		}
		if f.typ, err = s.valueType(ctx, r[8], r[9], receiver(string(r[10]))); err != nil {
			return err
		}
		if t.likeJDBC() {
			f.typ.assumeUTC()
		}
		t.others[f.name] = f
	}
	return nil
}
