package postgres

import (
	"bytes"
	"encoding/hex"
	"math"
	"regexp"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/pgtext"
)

// mismatch says why a column cannot hold a value.
type mismatch uint8

const (
	exact mismatch = iota // it can
	wrongKind
	badSyntax
	outOfRange
	wouldRound
	tooLong
	noZone
	hasZone
	noValue
)

var mismatches = [...]fault{
	wrongKind:  {code: "42804", cause: "the column's type cannot hold this kind of value"},
	badSyntax:  {code: invalidText, cause: "the value is invalid or ambiguous for the column's type"},
	outOfRange: {code: "22003", cause: "the value is out of range"},
	wouldRound: {code: "22000", cause: "the value would be rounded"},
	tooLong:    {code: "22001", cause: "the value is too long"},
	noZone:     {code: "22007", cause: "the value has no time zone"},
	hasZone:    {code: "22007", cause: "the column would discard the value's time zone"},
	noValue:    {code: "23502", cause: "the record has no value for it"},
}

func (m mismatch) in(column string) fault {
	f := mismatches[m]
	f.column = column
	return f
}

// converter encodes values for columns of other types. Its methods append one length-prefixed cell.
// After a mismatch, the caller discards what was appended.
type converter struct {
	json, text, digits []byte // scratch space
}

// fromValue converts a value that is not null. d writes it as JSON.
func (c *converter) fromValue(b []byte, t *valueType, v column.Value, d *document) ([]byte, mismatch) {
	switch k := d.kind; {
	case k == column.Text:
		return c.fromString(b, t, v.Bytes())
	case t.takesEncoded(k):
		return c.fromEncoded(b, t, v, d)
	case k == column.JSON:
		return c.fromJSON(b, t, bytes.TrimSpace(v.Bytes()))
	case !t.mayHold(k):
		return b, wrongKind
	case t.format == formatJSON || t.format == formatJSONB, k == column.Bytes:
		return appendTyped(b, t.format, v, d), exact
	case k == column.Int32 || k == column.Int64 || k == column.Decimal:
		n, scale := unscaled(v)
		return c.fromUnscaled(b, t, n, scale)
	case k == column.Time && t.format == formatInterval:
		return c.fromString(b, t, appendClock(nil, v.Int()))
	case k == column.List:
		return c.fromList(b, t, v, d)
	case k == column.Struct && t.format == formatComposite:
		return c.fromStruct(b, t, v, d)
	case k == column.Float32 && t.format == formatFloat8:
		return appendTyped(b, t.format, v, d), exact
	case (k == column.Float32 || k == column.Float64) && t.exactNumber() && v.Float() == math.Trunc(v.Float()) && math.Abs(v.Float()) < 1<<63:
		return c.fromUnscaled(b, t, column.Int128From(int64(v.Float())), 0) // the shortest form would round the last digits
	case k >= column.Date && k <= column.LocalTimestamp && t.format == homes[k].takes[0], k == column.Timestamp && t.utc:
		if v.Int()%t.grain != 0 {
			return b, wouldRound
		}
		return appendTyped(b, t.format, v, d), exact
	}
	c.json = d.append(c.json[:0], v)
	return c.fromJSON(b, t, c.json)
}

func (t *valueType) exactNumber() bool {
	return t.format >= formatInt2 && t.format <= formatInt8 || t.format == formatNumeric || t.format == formatMoney
}

// fromJSON converts a well-formed JSON value.
func (c *converter) fromJSON(b []byte, t *valueType, v []byte) ([]byte, mismatch) {
	if literal := t.encodedLiteral(v); literal != nil {
		return c.fromString(b, t, literal)
	}
	switch first := v[0]; {
	case first == 'n':
		return appendBytes(b, nil), exact
	case first == '"':
		s, ok := unquoteJSON(&c.text, v)
		if !ok {
			return b, badSyntax
		}
		return c.fromString(b, t, s)
	case t.format == formatJSON || t.format == formatJSONB:
		return appendValue(b, t.format, v), exact
	case first == '[' && t.format == formatArray:
		return c.fromArray(b, t, v)
	case first == '{' && t.format == formatComposite:
		return c.fromObject(b, t, v)
	case (first == 't' || first == 'f') && t.mayHold(column.Bool), first <= '9' && t.mayHold(column.Decimal):
		return c.fromString(b, t, v)
	}
	return b, wrongKind
}

// dollars matches money as PostgreSQL prints it in the C locale.
var dollars = regexp.MustCompile(`^-?\$\d{1,3}(,\d{3})*\.\d\d$`)

func (c *converter) fromString(b []byte, t *valueType, s []byte) ([]byte, mismatch) {
	switch t.format {
	case formatText, formatParsed:
		// The server would silently cut off trailing spaces.
		if t.maxBytes > 0 && len(s) > t.maxBytes || t.maxChars > 0 && len(s) > t.maxChars && utf8.RuneCount(s) > t.maxChars {
			return b, tooLong
		}
		return appendString(b, s), exact
	case formatInt2, formatInt4, formatInt8, formatFloat4, formatFloat8, formatNumeric, formatMoney:
		if t.format == formatMoney && dollars.Match(s) {
			s = bytes.ReplaceAll(bytes.Replace(s, []byte("$"), nil, 1), []byte(","), nil)
		}
		return c.fromNumber(b, t, s)
	case formatDate, formatTime, formatZonedTime, formatTimestamp, formatLocalTimestamp:
		return timeFromString(b, t, s)
	case formatJSON, formatJSONB:
		return documentFromString(b, t.format, s), exact
	case formatBool:
		return boolFromString(b, s)
	case formatUUID:
		return uuidFromString(b, s)
	case formatBytea:
		return bytesFromString(b, s)
	case formatInterval:
		return appendString(b, s), checkInterval(s, t.grain)
	case formatArray, formatRange, formatComposite:
		return appendString(b, s), c.checkLiteral(t, s)
	}
	return b, wrongKind
}

// appendString is appendBytes, except that nil is the empty string.
func appendString(b, s []byte) []byte {
	if s == nil {
		s = []byte{}
	}
	return appendBytes(b, s)
}

func documentFromString(b []byte, f format, s []byte) []byte {
	if doc := bytes.TrimSpace(s); len(doc) > 0 && (doc[0] == '{' || doc[0] == '[') && pgtext.JSONFault(s) == "" {
		return appendValue(b, f, s)
	}
	return sized(b, f, func(b []byte) []byte { return column.AppendQuoted(b, s) })
}

func boolFromString(b, s []byte) ([]byte, mismatch) {
	for i, word := range [...]string{"false", "true", "f", "t", "no", "yes", "0", "1"} {
		if len(s) == len(word) && bytes.EqualFold(s, []byte(word)) {
			return appendBool(b, i%2 == 1), exact
		}
	}
	return b, badSyntax
}

func uuidFromString(b, s []byte) ([]byte, mismatch) {
	s = bytes.TrimPrefix(s, []byte("urn:uuid:"))
	if len(s) > 2 && s[0] == '{' && s[len(s)-1] == '}' {
		s = s[1 : len(s)-1]
	}
	id, ok := column.ParseUUID(s)
	if len(s) == 2*len(id) {
		_, err := hex.Decode(id[:], s)
		ok = err == nil
	}
	if !ok {
		return b, badSyntax
	}
	return appendBytes(b, id[:]), exact
}

// bytesFromString accepts only PostgreSQL's hex form, because "abcd" could be text, hex or base64.
func bytesFromString(b, s []byte) ([]byte, mismatch) {
	digits, ok := bytes.CutPrefix(s, []byte(`\x`))
	if !ok {
		return b, badSyntax
	}
	b, start := beginCell(b)
	b, err := hex.AppendDecode(b, digits)
	if err != nil {
		return b, badSyntax
	}
	return endCell(b, start), exact
}
