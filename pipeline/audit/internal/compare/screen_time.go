package compare

import "time"

// The range of times that the conversions of declared columns accept, in seconds since 1970.
const (
	firstSecond = -62_135_596_800 // 0001-01-01T00:00:00Z
	lastSecond  = 253_402_300_799 // 9999-12-31T23:59:59Z
)

const secondsPerDay = 24 * 60 * 60

// isoDate parses a date such as 2026-01-31, and returns the days since 1970.
func isoDate(s string) (days int64, ok bool) {
	if len(s) != len(time.DateOnly) || s[4] != '-' || s[7] != '-' {
		return 0, false
	}
	year, month, day := digitsOf(s[:4]), digitsOf(s[5:7]), digitsOf(s[8:])
	t := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	return t.Unix() / secondsPerDay, year >= 1 && 1 <= month && month <= 12 && 1 <= day && (day <= 28 || t.Day() == day)
}

// isoTime is a time since 1970: in UTC if it is zoned, and otherwise on the clock.
type isoTime struct {
	seconds, nanos int64
	zoned          bool
}

// isoTimestamp parses a date and a time with seconds and at most microseconds, which Z or an offset such as +01:00
// may follow.
func isoTimestamp(s string) (t isoTime, ok bool) {
	if len(s) < len(time.DateTime) || s[10] != 'T' && s[10] != ' ' || s[16] != ':' {
		return t, false
	}
	days, isDate := isoDate(s[:10])
	minutes, isClock := isoClock(s[11:16], 24)
	second := digitsOf(s[17:19])
	if !isDate || !isClock || second < 0 || second >= 60 {
		return t, false
	}
	t.seconds = days*secondsPerDay + minutes*60 + int64(second)
	nanos, zone := cutFraction(s[19:])
	t.nanos, t.zoned = nanos, zone != ""
	if len(zone) == len("+01:00") && (zone[0] == '+' || zone[0] == '-') {
		offset, ok := isoClock(zone[1:], 15)
		if zone[0] == '-' {
			offset = -offset
		}
		t.seconds -= offset * 60
		return t, ok && nanos%1000 == 0 && firstSecond <= t.seconds && t.seconds < lastSecond
	}
	return t, (zone == "" || zone == "Z") && nanos%1000 == 0
}

// isoClock parses hours below a limit and minutes, such as 13:05, and returns them as minutes.
func isoClock(s string, hourLimit int) (minutes int64, ok bool) {
	hour, minute := digitsOf(s[:2]), digitsOf(s[3:])
	return int64(hour*60 + minute), s[2] == ':' && 0 <= hour && hour < hourLimit && 0 <= minute && minute < 60
}

// cutFraction removes a point and one to nine digits from the start of s, if it has them.
func cutFraction(s string) (nanos int64, rest string) {
	if s == "" || s[0] != '.' {
		return 0, s
	}
	end := 1
	for unit := int64(1e8); unit > 0 && end < len(s) && s[end]-'0' <= 9; unit /= 10 {
		nanos += int64(s[end]-'0') * unit
		end++
	}
	if end == 1 {
		return 0, s
	}
	return nanos, s[end:]
}

// digitsOf returns the value of a few decimal digits, or -1 if s has another character.
func digitsOf(s string) (n int) {
	for i := range len(s) {
		if s[i]-'0' > 9 {
			return -1
		}
		n = n*10 + int(s[i]-'0')
	}
	return n
}
