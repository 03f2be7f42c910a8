package sql

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/timefmt"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/zones"
)

// Times are microseconds and dates are days since 1970. The session's time zone is always UTC.
const (
	second = timefmt.Second
	minute = timefmt.Minute
	hour   = timefmt.Hour
	day    = timefmt.Day

	firstInstant = timefmt.First
	lastInstant  = timefmt.Last
)

var errTimeRange, errTimeField = timefmt.ErrRange, timefmt.ErrField

func instant(micros int64) (int64, error) { return timefmt.Instant(micros) }

func floorTo(n, unit int64) int64 { return timefmt.FloorTo(n, unit) }

func calendarDay(days int64) (int64, error) {
	if days < firstInstant/day || days > lastInstant/day {
		return 0, errTimeRange
	}
	return days, nil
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
		"to_timestamp": {fn1(double, timestamptz, fromEpoch), fromFormat(timestamptz)},
		"to_date":      {fromFormat(date)},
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
		syntax.Fail(e.pos, "unknown %s %s%s", what, syntax.Quote(name), advice.Suggest(name, sortedKeys(from)))
	}
	return v
}

var unitLengths = map[string]int64{"microsecond": 1, "millisecond": 1000, "second": second, "minute": minute, "hour": hour, "day": day, "week": 7 * day}

var unitMonths = map[string]int{"month": 1, "quarter": 3, "year": 12}

// floorOf returns a function that truncates a time to a unit.
func (c *compiler) floorOf(unit *expr) func(int64) int64 {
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
	return pick(c, unit, "unit", units)
}

func (c *compiler) truncate(args []*expr) *expr {
	floor := c.floorOf(args[0])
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
	"quarter": {0, timefmt.Quarter}, "week": {0, timefmt.Week}, "isoyear": {0, timefmt.WeekYear}, "isodow": {0, timefmt.Weekday},
	"month": {0, func(t time.Time) int { return int(t.Month()) }},
	"dow":   {0, func(t time.Time) int { return int(t.Weekday()) }},
	"epoch": {6, func(t time.Time) int { return int(t.UnixMicro()) }},
}

func (c *compiler) extract(args []*expr) *expr {
	p := pick(c, args[0], "field", parts)
	return ofTime(c, scaled(p.scale), args[1], func(_ *frame, t int64) (numeric.Value, error) {
		return numeric.Scaled(int64(p.of(utc(t))), p.scale), nil
	})
}

func (c *compiler) extractFromDate(args []*expr) *expr {
	e := c.extract([]*expr{args[0], c.convert(args[1], timestamp)})
	switch field := c.fieldName(args[0]); {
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
			cmp.Or(advice.Suggest(v.texts[0], zones.Names()), "; use UTC or a name such as Europe/Berlin"))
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

func (c *compiler) toLocal(args []*expr) *expr {
	return c.inZone(timestamp, args, func(t int64, zone *time.Location) int64 { return t + timefmt.OffsetAt(t, zone) })
}

func (c *compiler) fromLocal(args []*expr) *expr {
	return c.inZone(timestamptz, args, timefmt.FromLocal)
}

// calendarFunctions make times from their parts, and are other spellings of casts and operators.
func calendarFunctions() map[string][]overload {
	toDate := func(c *compiler, a []*expr) *expr { return c.convert(a[0], date) }
	inZone := func(c *compiler, a []*expr) *expr { return c.call("at time zone", []*expr{a[1], a[0]}) }
	local := []column.Type{bigint, bigint, bigint, bigint, bigint, double}
	datePart := (*compiler).datePart
	return map[string][]overload{
		"+":              {fn2(date, clock, timestamp, onDate), fn2(clock, date, timestamp, func(f *frame, t, days int64) (int64, error) { return onDate(f, days, t) })},
		"date":           {with(toDate, text), with(toDate, timestamptz), with(toDate, timestamp), with(toDate, date)},
		"timezone":       {with(inZone, text, timestamptz), with(inZone, text, timestamp), with(inZone, text, date)},
		"date_trunc":     {with((*compiler).truncateInZone, text, timestamptz, text)},
		"extract":        {with((*compiler).extractFromClock, text, clock)},
		"date_part":      {with(datePart, text, timestamptz), with(datePart, text, timestamp), with(datePart, text, interval), with(datePart, text, clock)},
		"make_date":      {fn3(bigint, bigint, bigint, date, func(_ *frame, y, m, d int64) (int64, error) { return timefmt.MakeDate(y, m, d) })},
		"make_time":      {fn3(bigint, bigint, double, clock, func(f *frame, h, m int64, s float64) (int64, error) { return timefmt.MakeTime(h, m, s, day-1) })},
		"make_timestamp": {with((*compiler).makeTimestamp, local...)},
		"make_timestamptz": {with(func(c *compiler, a []*expr) *expr { return retyped(c.makeTimestamp(a), timestamptz) }, local...),
			with(func(c *compiler, a []*expr) *expr { return c.fromLocal([]*expr{c.makeTimestamp(a), a[6]}) }, append(local, text)...)},
	}
}

func onDate(_ *frame, days, t int64) (int64, error) {
	if _, err := calendarDay(days); err != nil {
		return 0, err
	}
	return instant(days*day + t)
}

func (c *compiler) makeTimestamp(args []*expr) *expr {
	return applyAll(c, timestamp, args, func(f *frame, v []*vector, i int32) (int64, error) {
		days, err := timefmt.MakeDate(v[0].ints[i], v[1].ints[i], v[2].ints[i])
		t, wrongTime := timefmt.MakeTime(v[3].ints[i], v[4].ints[i], v[5].floats[i], day)
		if err = cmp.Or(err, wrongTime); err != nil {
			return 0, err
		}
		return onDate(f, days, t)
	})
}

// truncateInZone keeps the offset of the time if the unit is shorter than a day, so a repeated hour stays apart.
func (c *compiler) truncateInZone(args []*expr) *expr {
	floor, length := c.floorOf(args[0]), unitLengths[c.fieldName(args[0])]
	return c.inZone(timestamptz, args[1:], func(t int64, zone *time.Location) int64 {
		offset := timefmt.OffsetAt(t, zone)
		if 0 < length && length < day {
			return floor(t+offset) - offset
		}
		return timefmt.FromLocal(floor(t+offset), zone)
	})
}

func (c *compiler) extractFromClock(args []*expr) *expr {
	if field := c.fieldName(args[0]); field != "epoch" && (unitLengths[field] == 0 || unitLengths[field] >= day) {
		c.fail("a time has only hour, minute, second, millisecond, microsecond and epoch")
	}
	return c.extract(args)
}

// datePart is extract as a double. Seconds are the sum of their whole part and their fraction, as in PostgreSQL.
func (c *compiler) datePart(args []*expr) *expr {
	if args[1].typ.Kind == interval.Kind && c.fieldName(args[0]) == "epoch" {
		return apply1(c, double, args[1], func(_ *frame, s string) (float64, error) { return unpack(s).Seconds(), nil })
	}
	inParts := strings.HasSuffix(c.fieldName(args[0]), "second")
	return apply1(c, double, c.call("extract", args), func(_ *frame, v numeric.Value) (float64, error) {
		if !inParts {
			return v.Float()
		}
		whole, _ := v.Round(int64(v.Scale()-6), numeric.Truncate) // all three have at most 8 digits
		fraction, _ := numeric.Sub(v, whole)
		a, _ := whole.Float()
		b, err := fraction.Float()
		return a + b, err
	})
}

// toFraction rounds a time to a number of fractional digits. A half is rounded away from PostgreSQL's epoch.
func (c *compiler) toFraction(e *expr, digits int) *expr {
	unit, origin := int64(1), epoch2000*second
	for ; digits < 6; digits++ {
		unit *= 10
	}
	if e.typ.Kind == column.Time {
		origin = 0
	}
	return ofTime(c, e.typ, e, func(_ *frame, t int64) (int64, error) {
		if t < origin {
			return instant(-floorTo(-t+unit/2, unit))
		}
		if t = floorTo(t+unit/2, unit); e.typ.Kind == column.Time && t == day {
			return 0, errTimeField
		}
		return instant(t)
	})
}

var layouts = map[column.Kind]string{column.Date: time.DateOnly, column.Time: "15:04:05.999999",
	column.LocalTimestamp: "2006-01-02 15:04:05.999999", column.Timestamp: "2006-01-02 15:04:05.999999-07"}

func (c *compiler) timeToText(e *expr) *expr {
	layout := layouts[e.typ.Kind]
	if e.typ.Kind == column.Date {
		e = c.convert(e, timestamp)
	}
	return ofTime(c, text, e, func(f *frame, t int64) (string, error) {
		return f.build(shortText, func(b []byte) []byte { return utc(t).AppendFormat(b, layout) })
	})
}

// timeFromText reads only ISO 8601 in the first version of the dialect.
func (c *compiler) timeFromText(e *expr, to column.Type) *expr {
	parse := timefmt.Parse
	if c.original {
		parse = timefmt.ParseISO
	}
	return parsing(c, e, to, func(s string) (int64, bool) {
		t, ok := parse(s, to.Kind)
		_, err := instant(t)
		return t, ok && err == nil
	})
}

func (c *compiler) toChar(args []*expr) *expr {
	format := c.pattern(args[1])
	w, unknown := timefmt.NewWriter(format)
	if unknown != "" {
		syntax.Fail(args[1].pos, `unknown pattern at %s; put other letters in double quotes, as in 'YYYY-MM-DD"T"HH24:MI:SS'`, syntax.Quote(unknown))
	}
	return ofTime(c, text, args[0], func(f *frame, t int64) (string, error) {
		return f.build(timefmt.Expansion*len(format), func(b []byte) []byte { return w.Append(b, utc(t)) })
	})
}

var errTimeFormat = errors.New("the text does not match the format, or is not a valid time")

// fromFormat is to_timestamp or to_date. The latter ignores a time after the date, except in the first version of the dialect.
func fromFormat(t column.Type) overload {
	return with(func(c *compiler, args []*expr) *expr {
		r, err := timefmt.NewReader(c.pattern(args[1]))
		if err != nil {
			syntax.Fail(args[1].pos, "%v", err)
		}
		ignoresTime := t.Kind == column.Date && !c.original
		return apply1(c, t, args[0], func(_ *frame, s string) (int64, error) {
			switch local, offset, rest, ok := r.Read(s); {
			case !ok || rest != "" && !(ignoresTime && timefmt.IsTimeOfDay(rest)):
				return 0, errTimeFormat
			case t.Kind == column.Date:
				return floorTo(local, day) / day, nil
			default:
				return instant(local - offset)
			}
		})
	}, text, text)
}
