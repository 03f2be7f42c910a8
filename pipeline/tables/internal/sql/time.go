package sql

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/zones"
)

// Times are microseconds and dates are days since 1970. The session's time zone is always UTC.
const (
	second = int64(1e6)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour

	firstInstant = -719162 * day   // 0001-01-01
	lastInstant  = 2932897*day - 1 // the end of 9999
)

var errTimeRange = errors.New("the time is outside the years 1 to 9999")

func instant(micros int64) (int64, error) {
	if micros < firstInstant || micros > lastInstant {
		return 0, errTimeRange
	}
	return micros, nil
}

func calendarDay(days int64) (int64, error) {
	if days < firstInstant/day || days > lastInstant/day {
		return 0, errTimeRange
	}
	return days, nil
}

func floorTo(n, unit int64) int64 {
	rest := n % unit
	if rest < 0 {
		rest += unit
	}
	return n - rest
}

func utc(micros int64) time.Time { return time.UnixMicro(micros).UTC() }

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// ofTime makes an expression from a function of a timestamp within the supported years.
func ofTime[R cell](c *compiler, t column.Type, e *expr, fn func(*frame, int64) (R, error)) *expr {
	return apply1(c, t, e, func(f *frame, micros int64) (none R, err error) {
		if _, err := instant(micros); err != nil {
			return none, err
		}
		return fn(f, micros)
	})
}

func timeFunctions() map[string][]overload {
	addDays := func(f *frame, a, b int64) (int64, error) {
		sum, err := addInts(f, a, b)
		if err != nil {
			return 0, errTimeRange
		}
		return calendarDay(sum)
	}
	extract := (*compiler).extract
	return map[string][]overload{
		"+": {fn2(date, bigint, date, addDays), fn2(bigint, date, date, addDays)},
		"-": {fn2(date, date, bigint, subInts), fn2(date, bigint, date, func(f *frame, a, b int64) (int64, error) { return addDays(f, a, -b) })},
		"date_trunc": {with((*compiler).truncate, text, timestamptz), with((*compiler).truncate, text, timestamp),
			with(func(c *compiler, args []*expr) *expr {
				return c.truncate([]*expr{args[0], c.convert(args[1], timestamptz)})
			}, text, date)},
		"extract":      {with(extract, text, timestamptz), with(extract, text, timestamp), with((*compiler).extractFromDate, text, date)},
		"to_timestamp": {fn1(double, timestamptz, fromEpoch), with((*compiler).toTimestamp, text, text)},
		"to_date":      {with((*compiler).toDate, text, text)},
		"to_char":      {with((*compiler).toChar, timestamptz, text), with((*compiler).toChar, timestamp, text)},
		"at time zone": {with((*compiler).toLocal, timestamptz, text), with((*compiler).fromLocal, timestamp, text),
			with(func(c *compiler, args []*expr) *expr {
				return c.toLocal([]*expr{c.convert(args[0], timestamptz), args[1]})
			}, date, text)},
	}
}

func (c *compiler) convertTime(e *expr, to column.Type) *expr {
	stamp := func(k column.Kind) bool { return k == column.Timestamp || k == column.LocalTimestamp }
	switch from := e.typ.Kind; {
	case stamp(from) && stamp(to.Kind):
		return retyped(e, to)
	case from == column.Date && stamp(to.Kind):
		return apply1(c, to, e, func(_ *frame, days int64) (int64, error) {
			days, err := calendarDay(days)
			return days * day, err
		})
	case stamp(from) && to.Kind == column.Date:
		return ofTime(c, to, e, func(_ *frame, t int64) (int64, error) { return floorTo(t, day) / day, nil })
	case stamp(from) && to.Kind == column.Time:
		return ofTime(c, to, e, func(_ *frame, t int64) (int64, error) { return t - floorTo(t, day), nil })
	}
	return nil
}

// epoch2000 is PostgreSQL's own epoch. Rounding depends on subtracting it first.
const epoch2000 = 946684800

func fromEpoch(_ *frame, seconds float64) (int64, error) {
	if !(math.Abs(seconds) < 1e12) {
		return 0, errTimeRange
	}
	return instant(int64(math.RoundToEven((seconds-epoch2000)*1e6)) + epoch2000*second)
}

// pick returns the entry that a constant argument names. A plural means the same as its singular.
func pick[V any](c *compiler, e *expr, what string, from map[string]V) V {
	name := strings.ToLower(c.fixed(e, "the "+what))
	v, ok := from[strings.TrimSuffix(name, "s")]
	if !ok {
		syntax.Fail(e.pos, "unknown %s %s%s", what, syntax.Quote(name), suggest(name, sortedKeys(from)))
	}
	return v
}

var unitLengths = map[string]int64{"microsecond": 1, "millisecond": 1000, "second": second, "minute": minute, "hour": hour, "day": day, "week": 7 * day}

var unitMonths = map[string]int{"month": 1, "quarter": 3, "year": 12}

func (c *compiler) truncate(args []*expr) *expr {
	const monday = 4 * day // the first one of 1970
	units := map[string]func(int64) int64{}
	for name, length := range unitLengths {
		units[name] = func(t int64) int64 { return floorTo(t-monday, length) + monday }
	}
	for name, months := range unitMonths {
		units[name] = func(t int64) int64 {
			year, month, _ := utc(t).Date()
			return time.Date(year, month-(month-1)%time.Month(months), 1, 0, 0, 0, 0, time.UTC).UnixMicro()
		}
	}
	floor := pick(c, args[0], "unit", units)
	return ofTime(c, args[1].typ, args[1], func(_ *frame, t int64) (int64, error) { return floor(t), nil })
}

// part is a field of a time, as a multiple of 10^-scale.
type part struct {
	scale int
	of    func(time.Time) int
}

func microsOfMinute(t time.Time) int { return t.Second()*1e6 + t.Nanosecond()/1e3 }

var parts = map[string]part{
	"year": {0, time.Time.Year}, "day": {0, time.Time.Day}, "doy": {0, time.Time.YearDay}, "hour": {0, time.Time.Hour}, "minute": {0, time.Time.Minute},
	"second": {6, microsOfMinute}, "millisecond": {3, microsOfMinute}, "microsecond": {0, microsOfMinute},
	"quarter": {0, func(t time.Time) int { return (int(t.Month()) + 2) / 3 }},
	"month":   {0, func(t time.Time) int { return int(t.Month()) }},
	"week":    {0, func(t time.Time) int { _, week := t.ISOWeek(); return week }},
	"isoyear": {0, func(t time.Time) int { year, _ := t.ISOWeek(); return year }},
	"dow":     {0, func(t time.Time) int { return int(t.Weekday()) }},
	"isodow":  {0, func(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }},
	"epoch":   {6, func(t time.Time) int { return int(t.UnixMicro()) }},
}

func (c *compiler) extract(args []*expr) *expr {
	p := pick(c, args[0], "field", parts)
	return ofTime(c, scaled(p.scale), args[1], func(_ *frame, t int64) (numeric.Value, error) {
		return numeric.Scaled(int64(p.of(utc(t))), p.scale), nil
	})
}

func (c *compiler) extractFromDate(args []*expr) *expr {
	e := c.extract([]*expr{args[0], c.convert(args[1], timestamp)})
	switch field := strings.TrimSuffix(strings.ToLower(c.fixed(args[0], "the field")), "s"); {
	case field == "epoch":
		return c.call("trunc", []*expr{e})
	case unitLengths[field] > 0 && unitLengths[field] < day:
		syntax.Fail(args[0].pos, "a date has no %s; convert it with ::timestamp", field)
	}
	return e
}

var errZone = errors.New("unknown time zone")

// inZone makes an expression from a function of a time and a zone.
func (c *compiler) inZone(t column.Type, args []*expr, fn func(int64, *time.Location) int64) *expr {
	if v := args[1].constant; v != nil && !v.null[0] && zones.Find(v.texts[0]) == nil {
		syntax.Fail(args[1].pos, "unknown time zone %s%s", syntax.Quote(v.texts[0]),
			cmp.Or(suggest(v.texts[0], zones.Names()), "; use UTC or a name such as Europe/Berlin"))
	}
	var last string
	var zone *time.Location
	return apply2(c, t, args[0], args[1], func(_ *frame, micros int64, name string) (int64, error) {
		if zone == nil || name != last {
			if zone = zones.Find(name); zone == nil {
				return 0, errZone
			}
			last = strings.Clone(name)
		}
		if _, err := instant(micros); err != nil {
			return 0, err
		}
		return instant(fn(micros, zone))
	})
}

func offsetAt(t int64, zone *time.Location) int64 {
	_, offset := time.UnixMicro(t).In(zone).Zone()
	return int64(offset) * second
}

func (c *compiler) toLocal(args []*expr) *expr {
	return c.inZone(timestamp, args, func(t int64, zone *time.Location) int64 { return t + offsetAt(t, zone) })
}

// fromLocal reads a skipped time with the offset before the change, and a repeated one with the offset after it.
func (c *compiler) fromLocal(args []*expr) *expr {
	return c.inZone(timestamptz, args, func(local int64, zone *time.Location) int64 {
		if after := offsetAt(local+day, zone); offsetAt(local-after, zone) == after {
			return local - after
		}
		return local - offsetAt(local-day, zone)
	})
}

// interval is a constant. Months are added first, and keep the day unless the month is shorter.
type interval struct{ months, micros int64 }

const maxIntervalCount = 1_000_000

func (c *compiler) interval(s string) *interval {
	words, v := strings.Fields(strings.ToLower(s)), new(interval)
	valid := len(words) > 0 && len(words)%2 == 0 && len(words) <= 20
	for ; valid && len(words) > 0; words = words[2:] {
		n, err := strconv.ParseInt(words[0], 10, 64)
		unit := strings.TrimSuffix(words[1], "s")
		v.months, v.micros = v.months+n*int64(unitMonths[unit]), v.micros+n*unitLengths[unit]
		valid = err == nil && max(n, -n) <= maxIntervalCount && n != math.MinInt64 && unitLengths[unit]+int64(unitMonths[unit]) > 0
	}
	if !valid {
		c.fail("write an interval as whole numbers up to 1000000 with units, such as '1 day 6 hours'")
	}
	return v
}

// shifted compiles the sum or the difference of a time and an interval, and returns nil for any other call.
func (c *compiler) shifted(operator string, args []*expr) *expr {
	if len(args) != 2 || operator != "+" && operator != "-" {
		return nil
	}
	e, by, sign := args[0], args[1].interval, int64(1)
	if operator == "-" {
		sign = -1
	} else if e.interval != nil {
		e, by = args[1], e.interval
	}
	if by == nil {
		if sign < 0 && distance(column.LocalTimestamp, e.typ.Kind) >= 0 && distance(args[1].typ.Kind, column.Timestamp) >= 0 {
			c.fail("times cannot be subtracted; use extract(epoch from a) - extract(epoch from b) for the seconds between them")
		}
		return nil
	}
	if e = c.value(e); e.typ.Kind != column.Timestamp {
		e = c.coerce(e, timestamp)
	}
	return ofTime(c, e.typ, e, func(_ *frame, t int64) (int64, error) {
		if by.months != 0 {
			year, month, n := utc(t).Date()
			first := time.Date(year, month+time.Month(sign*by.months), 1, 0, 0, 0, 0, time.UTC)
			if first.Year() < 1 || first.Year() > 9999 {
				return 0, errTimeRange
			}
			t = first.AddDate(0, 0, min(n, first.AddDate(0, 1, -1).Day())-1).UnixMicro() + t - floorTo(t, day)
		}
		return instant(t + sign*by.micros)
	})
}
