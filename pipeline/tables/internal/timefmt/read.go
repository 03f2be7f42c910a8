package timefmt

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Unlike in PostgreSQL, the text for to_timestamp and to_date must match the format exactly.

type field uint8

const (
	yearField field = iota
	monthField
	dayField
	dayOfYearField
	weekdayField // is not checked
	hourField
	halfField // 1 before noon, and 2 after it
	minuteField
	secondField
	microField
	offsetHourField // negative offsets are stored as -1 - hours, because of -00:30
	offsetMinuteField
	fields
)

// token is a pattern of a format, or other text if read is nil.
type token struct {
	text  string
	field field
	read  func(s string) (value int, rest string, ok bool)
}

var (
	months   = strings.Fields("January February March April May June July August September October November December")
	weekdays = strings.Fields("Monday Tuesday Wednesday Thursday Friday Saturday Sunday")

	readMonth     = readName(months, 3)
	readHalf      = readName([]string{"AM", "PM"}, 2)
	readTwoDigits = readNumber(2, 2, 0, 99)
)

// tokens has a pattern before those that it begins with.
var tokens = []token{
	{"YYYY", yearField, readNumber(4, 4, 1, 9999)}, {"YY", yearField, readShortYear},
	{"MM", monthField, readNumber(1, 2, 1, 12)}, {"MONTH", monthField, readName(months, longestName)}, {"MON", monthField, readMonth},
	{"DDD", dayOfYearField, readNumber(1, 3, 1, 366)}, {"DD", dayField, readNumber(1, 2, 1, 31)},
	{"DAY", weekdayField, readName(weekdays, longestName)}, {"DY", weekdayField, readName(weekdays, 3)},
	{"HH24", hourField, readNumber(1, 2, 0, 23)}, {"HH12", hourField, readNumber(1, 2, 1, 12)}, {"HH", hourField, readNumber(1, 2, 1, 12)},
	{"AM", halfField, readHalf}, {"PM", halfField, readHalf},
	{"MI", minuteField, readNumber(1, 2, 0, 59)}, {"SS", secondField, readNumber(1, 2, 0, 59)},
	{"MS", microField, readFraction(3)}, {"US", microField, readFraction(6)}, {"FF3", microField, readFraction(3)}, {"FF6", microField, readFraction(6)},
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

// readShortYear gives a year from 1970 to 2069.
func readShortYear(s string) (int, string, bool) {
	year, rest, ok := readTwoDigits(s)
	return 1970 + (year+30)%100, rest, ok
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

const longestName = len("September")

// readName reads one of the names, cut to a width, as its place from 1. It skips the spaces after a full
// name, which to_char pads.
func readName(names []string, width int) func(string) (int, string, bool) {
	return func(s string) (int, string, bool) {
		for i, name := range names {
			if name = name[:min(len(name), width)]; hasPrefix(s, name) && width == longestName {
				return i + 1, strings.TrimLeft(s[len(name):], " "), true
			} else if hasPrefix(s, name) {
				return i + 1, s[len(name):], true
			}
		}
		return 0, s, false
	}
}

func readOffset(s string) (int, string, bool) {
	if s == "" || s[0] != '+' && s[0] != '-' {
		return 0, s, false
	}
	hours, rest, ok := readTwoDigits(s[1:])
	if ok = ok && hours <= 15; s[0] == '-' {
		hours = -1 - hours
	}
	return hours, rest, ok
}

// Reader is a format of to_timestamp or to_date.
type Reader struct {
	tokens      []token
	twelveHours bool
}

// NewReader compiles a format.
func NewReader(format string) (r Reader, err error) {
	var seen [fields]bool
	for format != "" {
		if hasPrefix(format, "FM") { // padding is always optional
			format = format[2:]
		}
		if i := slices.IndexFunc(tokens, func(t token) bool { return hasPrefix(format, t.text) }); i >= 0 && !seen[tokens[i].field] {
			t := tokens[i]
			r.twelveHours = r.twelveHours || t.field == halfField || t.field == hourField && t.text != "HH24"
			seen[t.field], r.tokens, format = true, append(r.tokens, t), format[len(t.text):]
			if t.text == "MONTH" || t.text == "DAY" {
				format = strings.TrimLeft(format, " ")
			}
			continue
		}
		text, n := separator(format)
		if n == 0 {
			return r, fmt.Errorf("unknown or repeated pattern at %.60q; use YYYY, YY, MM, Month, Mon, DD, DDD, Day, Dy, HH24, HH12, AM, MI, SS, MS, US, TZH and TZM, "+
				"and put other letters in double quotes", format)
		}
		r.tokens, format = append(r.tokens, token{text: text}), format[n:]
	}
	if !seen[yearField] {
		return r, errors.New("the format needs the pattern YYYY or YY")
	} else if seen[dayOfYearField] && (seen[monthField] || seen[dayField]) {
		return r, errors.New("the format has DDD, and also a month or a day; remove one of them")
	}
	return r, nil
}

// Read returns the local time that s begins with, its offset from UTC, and the text that follows.
func (r Reader) Read(s string) (local, offset int64, rest string, ok bool) {
	n := [fields]int{monthField: 1, dayField: 1, dayOfYearField: 1, halfField: 1}
	for _, token := range r.tokens {
		if token.read == nil {
			s, ok = strings.CutPrefix(s, token.text)
		} else {
			n[token.field], s, ok = token.read(s)
		}
		if !ok {
			return 0, 0, "", false
		}
	}
	if r.twelveHours {
		ok, n[hourField] = n[hourField] <= 12, n[hourField]%12+12*(n[halfField]-1)
	}
	t := time.Date(n[yearField], time.Month(n[monthField]), n[dayField], n[hourField], n[minuteField], n[secondField], 1000*n[microField], time.UTC)
	ok = ok && t.Day() == n[dayField]
	t = t.AddDate(0, 0, n[dayOfYearField]-1)
	hours, minutes := int64(n[offsetHourField]), int64(n[offsetMinuteField])
	if hours < 0 {
		hours, minutes = hours+1, -minutes
	}
	return t.UnixMicro(), hours*Hour + minutes*Minute, s, ok && t.Year() == n[yearField]
}

// IsTimeOfDay reports whether the text after a date begins like a time: with a separator and a digit.
func IsTimeOfDay(s string) bool {
	return len(s) > 1 && strings.Contains(" Tt:", s[:1]) && s[1] >= '0' && s[1] <= '9'
}
