package envelope

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"
)

// The functions here read times as PostgreSQL writes them with DateStyle ISO and TimeZone UTC.

const dayMicros = 24 * 60 * 60 * 1_000_000

func appendDate(out, text []byte) ([]byte, bool) {
	text, bc := bytes.CutSuffix(text, []byte(" BC"))
	days, ok := parseDate(text, bc)
	return binary.AppendVarint(out, days), ok && days <= math.MaxInt32
}

func appendTime(out, text []byte) ([]byte, bool) {
	micros, ok := parseClock(text)
	return binary.AppendVarint(out, micros), ok
}

func appendTimestamp(out, text []byte) ([]byte, bool) {
	text, bc := bytes.CutSuffix(text, []byte(" BC"))
	date, clock, _ := bytes.Cut(bytes.TrimSuffix(text, []byte("+00")), []byte(" "))
	days, isDate := parseDate(date, bc)
	micros, isClock := parseClock(clock)
	return binary.AppendVarint(out, days*dayMicros+micros), isDate && isClock && max(days, -days) < math.MaxInt64/dayMicros
}

// parseDate returns the days since 1970.
func parseDate(text []byte, bc bool) (days int64, ok bool) {
	n := len(text)
	if n < 10 || n > 13 || text[n-6] != '-' || text[n-3] != '-' {
		return 0, false
	}
	year, month, day := number(text[:n-6]), number(text[n-5:n-3]), number(text[n-2:])
	if year|month|day < 0 {
		return 0, false
	}
	if bc {
		year = 1 - year
	}
	return time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC).Unix() / (24 * 60 * 60), true
}

// parseClock returns the microseconds since midnight. It does not accept 24:00:00.
func parseClock(text []byte) (micros int64, ok bool) {
	text, decimals, _ := bytes.Cut(text, []byte("."))
	if len(text) != 8 || text[2] != ':' || text[5] != ':' || len(decimals) > 6 {
		return 0, false
	}
	hour, minute, second, fraction := number(text[:2]), number(text[3:5]), number(text[6:]), number(decimals)
	for range 6 - len(decimals) {
		fraction *= 10
	}
	micros = int64((hour*60+minute)*60+second)*1_000_000 + int64(fraction)
	return micros, hour|minute|second|fraction >= 0 && micros < dayMicros
}

// number returns the value of a few digits, or -1.
func number(digits []byte) (n int) {
	for _, c := range digits {
		if c < '0' || c > '9' {
			return -1
		}
		n = n*10 + int(c-'0')
	}
	return n
}
