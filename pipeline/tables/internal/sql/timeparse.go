package sql

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Unlike in PostgreSQL, the text for to_timestamp and to_date must match the format exactly.

type timeField uint8

const (
	yearField timeField = iota
	monthField
	dayField
	hourField
	minuteField
	secondField
	microField
	offsetHourField // negative offsets are stored as -1 - hours, because of -00:30
	offsetMinuteField
	timeFields
)

// timeToken is a pattern of a format, or other text if read is nil.
type timeToken struct {
	text  string
	field timeField
	read  func(s string) (value int, rest string, ok bool)
}

var timeTokens = []timeToken{
	{"YYYY", yearField, readNumber(4, 4, 1, 9999)}, {"MM", monthField, readNumber(1, 2, 1, 12)}, {"MON", monthField, readMonth},
	{"DD", dayField, readNumber(1, 2, 1, 31)}, {"HH24", hourField, readNumber(1, 2, 0, 23)}, {"MI", minuteField, readNumber(1, 2, 0, 59)},
	{"SS", secondField, readNumber(1, 2, 0, 59)}, {"MS", microField, readFraction(3)}, {"US", microField, readFraction(6)},
	{"TZH", offsetHourField, readOffset}, {"TZM", offsetMinuteField, readNumber(2, 2, 0, 59)},
}

// readNumber reads from shortest to longest digits, with a value from least to most.
func readNumber(shortest, longest, least, most int) func(string) (int, string, bool) {
	return func(s string) (int, string, bool) {
		head := s[:min(len(s), longest)]
		n := len(head) - len(strings.TrimLeft(head, "0123456789"))
		value, _ := strconv.Atoi(s[:n]) // 0 without digits
		return value, s[n:], n >= shortest && least <= value && value <= most
	}
}

func readFraction(longest int) func(string) (int, string, bool) {
	read := readNumber(1, longest, 0, 999_999)
	return func(s string) (int, string, bool) {
		value, rest, ok := read(s)
		for range 6 - (len(s) - len(rest)) {
			value *= 10
		}
		return value, rest, ok
	}
}

func readMonth(s string) (int, string, bool) {
	for m := time.January; m <= time.December && len(s) >= 3; m++ {
		if strings.EqualFold(s[:3], m.String()[:3]) {
			return int(m), s[3:], true
		}
	}
	return 0, s, false
}

var readOffsetHours = readNumber(2, 2, 0, 15)

func readOffset(s string) (int, string, bool) {
	if s == "" || s[0] != '+' && s[0] != '-' {
		return 0, s, false
	}
	hours, rest, ok := readOffsetHours(s[1:])
	if s[0] == '-' {
		hours = -1 - hours
	}
	return hours, rest, ok
}

func (c *compiler) timeFormat(e *expr) (tokens []timeToken) {
	var seen [timeFields]bool
	for rest := c.pattern(e); rest != ""; {
		i := slices.IndexFunc(timeTokens, func(t timeToken) bool { return strings.EqualFold(rest[:min(len(rest), len(t.text))], t.text) })
		if i >= 0 && !seen[timeTokens[i].field] {
			seen[timeTokens[i].field], tokens, rest = true, append(tokens, timeTokens[i]), rest[len(timeTokens[i].text):]
			continue
		}
		text, n := separator(rest)
		if n == 0 {
			syntax.Fail(e.pos, "unknown or repeated pattern at %s; use YYYY, MM, Mon, DD, HH24, MI, SS, MS, US, TZH and TZM, and put other letters in double quotes", syntax.Quote(rest))
		}
		tokens, rest = append(tokens, timeToken{text: text}), rest[n:]
	}
	if !seen[yearField] {
		syntax.Fail(e.pos, "the format needs the pattern YYYY")
	}
	return tokens
}

var errTimeFormat = errors.New("the text does not match the format, or is not a valid time")

// readTime returns the local time that s shows, and its offset from UTC.
func readTime(s string, format []timeToken) (local, offset int64, err error) {
	n := [timeFields]int{monthField: 1, dayField: 1}
	for _, token := range format {
		var ok bool
		if token.read == nil {
			s, ok = strings.CutPrefix(s, token.text)
		} else {
			n[token.field], s, ok = token.read(s)
		}
		if !ok {
			return 0, 0, errTimeFormat
		}
	}
	t := time.Date(n[yearField], time.Month(n[monthField]), n[dayField], n[hourField], n[minuteField], n[secondField], 1000*n[microField], time.UTC)
	if s != "" || t.Day() != n[dayField] {
		return 0, 0, errTimeFormat
	}
	hours, minutes := int64(n[offsetHourField]), int64(n[offsetMinuteField])
	if hours < 0 {
		hours, minutes = hours+1, -minutes
	}
	return t.UnixMicro(), hours*hour + minutes*minute, nil
}

func (c *compiler) fromFormat(t column.Type, args []*expr, result func(local, offset int64) (int64, error)) *expr {
	format := c.timeFormat(args[1])
	return apply1(c, t, args[0], func(_ *frame, s string) (int64, error) {
		local, offset, err := readTime(s, format)
		if err != nil {
			return 0, err
		}
		return result(local, offset)
	})
}

func (c *compiler) toTimestamp(args []*expr) *expr {
	return c.fromFormat(timestamptz, args, func(local, offset int64) (int64, error) { return instant(local - offset) })
}

func (c *compiler) toDate(args []*expr) *expr {
	return c.fromFormat(date, args, func(local, _ int64) (int64, error) { return floorTo(local, day) / day, nil })
}
