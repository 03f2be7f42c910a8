package postgres

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"time"
)

var copyEscapes = [256]byte{'\\': '\\', '\t': 't', '\n': 'n', '\r': 'r'}

// appendTextRow translates a row from COPY's binary format to its text format. Rows are always encoded
// as binary first, so that the choice of format cannot change a value.
func appendTextRow(b, row []byte, formats []format, scratch *[]byte) []byte {
	cells := fields(row[2:])
	for _, f := range formats {
		cell := cells.bytes()
		if cell == nil {
			b = append(b, "\\N\t"...)
			continue
		}
		*scratch = appendCellText((*scratch)[:0], f, cell)
		for _, c := range *scratch {
			if e := copyEscapes[c]; e != 0 {
				b, c = append(b, '\\'), e
			}
			b = append(b, c)
		}
		b = append(b, '\t')
	}
	b[len(b)-1] = '\n'
	return b
}

// appendCellText appends a binary value as text whose meaning depends on no session setting.
func appendCellText(b []byte, f format, v []byte) []byte {
	switch f {
	case formatUUID:
		return hex.AppendEncode(b, v)
	case formatBytea:
		return hex.AppendEncode(append(b, `\x`...), v)
	case formatBool:
		return append(b, "ft"[v[0]])
	case formatInt2, formatInt4, formatInt8:
		return strconv.AppendInt(b, decodeInt(v), 10)
	case formatFloat4:
		return strconv.AppendFloat(b, float64(math.Float32frombits(uint32(decodeInt(v)))), 'g', -1, 32)
	case formatFloat8:
		return strconv.AppendFloat(b, math.Float64frombits(uint64(decodeInt(v))), 'g', -1, 64)
	case formatNumeric:
		return appendNumericText(b, v)
	case formatTime:
		if decodeInt(v) == microsPerDay {
			return append(b, "24:00:00"...)
		}
		return time.UnixMicro(decodeInt(v)).UTC().AppendFormat(b, "15:04:05.999999")
	case formatDate:
		if text := infinityText(decodeInt(v), math.MaxInt32); text != "" {
			return append(b, text...)
		}
		return appendTimeText(b, decodeInt(v)*86400, 0, "-01-02")
	case formatTimestamp, formatLocalTimestamp: // the latter ignores the zone
		if text := infinityText(decodeInt(v), math.MaxInt64); text != "" {
			return append(b, text...)
		}
		return appendTimeText(b, decodeInt(v)/microsPerSecond, decodeInt(v)%microsPerSecond, "-01-02 15:04:05.999999-07")
	}
	return append(b, unversioned(f, v)...)
}

// infinityText returns "" unless v is the greatest or the least number of its type.
func infinityText(v, greatest int64) string {
	switch v {
	case greatest:
		return "infinity"
	case -greatest - 1:
		return "-infinity"
	}
	return ""
}

// appendTimeText appends a time counted from 2000-01-01. layout is for everything after the year.
func appendTimeText(b []byte, seconds, micros int64, layout string) []byte {
	t := time.Unix(seconds+epochMillis/1000, micros*1000).UTC()
	year, era := t.Year(), ""
	if year < 1 {
		year, era = 1-year, " BC"
	}
	return append(t.AppendFormat(appendFourDigits(b, year), layout), era...)
}

// appendFourDigits pads n with zeros to at least four digits.
func appendFourDigits(b []byte, n int) []byte {
	for limit := 1000; limit > max(n, 1); limit /= 10 {
		b = append(b, '0')
	}
	return strconv.AppendInt(b, int64(n), 10)
}

// appendNumericText translates the output of numeral.append. The form 1250e-2 keeps the scale of 12.50.
func appendNumericText(b, v []byte) []byte {
	word := func(i int) int { return int(binary.BigEndian.Uint16(v[2*i:])) }
	count, weight, sign, scale := word(0), int(int16(word(1))), word(2), word(3)
	switch sign {
	case numericNaN:
		return append(b, "NaN"...)
	case numericNegative:
		b = append(b, '-')
	}
	for i := range count {
		b = appendFourDigits(b, word(4+i))
	}
	exponent := 4 * (weight + 1 - count)
	if count == 0 {
		b, exponent = append(b, '0'), -scale
	}
	padding := max(0, -scale-exponent)
	return strconv.AppendInt(append(b[:len(b)-padding], 'e'), int64(exponent+padding), 10)
}
