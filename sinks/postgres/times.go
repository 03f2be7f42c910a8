package postgres

import (
	"bytes"
	"math"
	"time"
)

// Units of time in microseconds.
const (
	microsPerSecond = 1_000_000
	microsPerMinute = 60 * microsPerSecond
	microsPerHour   = 60 * microsPerMinute
	microsPerDay    = 24 * microsPerHour
)

// PostgreSQL's range, in days since 2000-01-01.
const (
	firstDay      = -2_451_545
	lastTimestamp = 106_751_982
	lastDate      = 2_145_031_948
)

// infinities has the binary forms of infinite timestamps. Those of dates are their upper halves.
var infinities = map[string]int64{"infinity": math.MaxInt64, "-infinity": math.MinInt64}

// timeFromString converts an ISO 8601 date, time or timestamp, or an infinite one. The server's own parser is not used: it
// rounds, assumes the session's time zone and date order, and reads words such as "now".
func timeFromString(b []byte, t *valueType, s []byte) ([]byte, mismatch) {
	if limit := infinities[string(s)]; limit != 0 && t.format != formatTime && t.format != formatZonedTime {
		if t.format == formatDate {
			return appendInt(b, formatInt4, limit>>32), exact
		}
		return appendInt(b, formatInt8, limit), exact
	}
	p := timeScan{rest: s}
	var days, micros int64
	if t.format == formatTime || t.format == formatZonedTime {
		if micros = microsPerDay; !p.take("24:00:00") {
			micros = p.clock()
		}
	} else if days = p.date(); t.format != formatDate && len(p.rest) > 0 {
		p.require(p.take("T") || p.take("t") || p.take(" "))
		micros = p.clock()
	}
	shift, zoned := p.zone()
	switch needsZone := t.format == formatTimestamp || t.format == formatZonedTime; {
	case p.invalid || len(p.rest) > 0:
		return b, badSyntax
	case needsZone && !zoned:
		return b, noZone
	case zoned && !needsZone && !t.utc:
		return b, hasZone
	case p.tooFine || micros%t.grain != 0:
		return b, wouldRound
	case days < firstDay || days > lastDate || days > lastTimestamp && t.format != formatDate:
		return b, outOfRange
	case t.format == formatDate:
		return appendInt(b, formatInt4, days), exact
	case t.format == formatZonedTime:
		return appendString(b, s), exact
	}
	return appendInt(b, formatInt8, days*microsPerDay+micros-shift), exact
}

type timeScan struct {
	rest    []byte
	invalid bool
	tooFine bool // has digits beyond microseconds
}

func (p *timeScan) require(ok bool) { p.invalid = p.invalid || !ok }

func (p *timeScan) take(prefix string) (ok bool) {
	p.rest, ok = bytes.CutPrefix(p.rest, []byte(prefix))
	return ok
}

func (p *timeScan) atDigit() bool { return len(p.rest) > 0 && p.rest[0]-'0' <= 9 }

func (p *timeScan) number(digits int, limit int64) (v int64) {
	for ; digits > 0 && p.atDigit(); digits-- {
		v, p.rest = v*10+int64(p.rest[0]-'0'), p.rest[1:]
	}
	p.require(digits == 0 && v <= limit)
	return v
}

// date returns the days since 2000-01-01.
func (p *timeScan) date() int64 {
	var before bool
	p.rest, before = bytes.CutSuffix(p.rest, []byte(" BC"))
	negative := !p.take("+") && p.take("-")
	year := p.number(4, 9999)
	for p.atDigit() && year < 1e6 {
		year = year*10 + p.number(1, 9)
	}
	if negative {
		year = -year
	} else if before {
		year = 1 - year
	}
	p.require(!negative || !before)
	p.require(p.take("-"))
	month := time.Month(p.number(2, 12))
	p.require(p.take("-"))
	day := time.Date(int(year), month, int(p.number(2, 31)), 0, 0, 0, 0, time.UTC)
	p.require(day.Month() == month)
	return (day.Unix() - epochMillis/1000) / (microsPerDay / microsPerSecond)
}

func (p *timeScan) clock() int64 {
	micros := p.number(2, 23) * microsPerHour
	p.require(p.take(":"))
	micros += p.number(2, 59) * microsPerMinute
	if !p.take(":") {
		return micros
	}
	micros += p.number(2, 59) * microsPerSecond
	if p.take(".") {
		p.require(p.atDigit())
		for unit := int64(microsPerSecond / 10); p.atDigit(); unit /= 10 {
			digit := p.number(1, 9)
			micros += digit * unit
			p.tooFine = p.tooFine || unit == 0 && digit != 0
		}
	}
	return micros
}

// zone returns the offset from UTC, and skips a region in brackets after it.
func (p *timeScan) zone() (micros int64, ok bool) {
	p.take(" ")
	switch {
	case p.take("Z"), p.take("z"), p.take("UTC"), p.take("GMT"):
	case p.take("+"):
		micros = p.offset()
	case p.take("-"):
		micros = -p.offset()
	default:
		return 0, false
	}
	if bytes.HasSuffix(p.rest, []byte("]")) && p.take("[") {
		p.rest = nil
	}
	return micros, true
}

func (p *timeScan) offset() int64 {
	micros := p.number(2, 23) * microsPerHour
	if p.take(":") || p.atDigit() {
		micros += p.number(2, 59) * microsPerMinute
	}
	return micros
}
