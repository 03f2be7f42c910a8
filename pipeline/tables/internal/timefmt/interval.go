package timefmt

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

// Products are converted explicitly in this file, which forbids the compiler to fuse them with an addition.

// Interval is a duration in the three units that have no fixed ratio.
type Interval struct{ Months, Days, Micros int64 }

// DaysInMonth is the length of a month where an interval needs one.
const DaysInMonth = 30

// Errors do not quote values.
var (
	ErrInterval      = errors.New("invalid input for type interval")
	ErrIntervalRange = errors.New("interval out of range")
)

// Add returns a + b.
func (a Interval) Add(b Interval) (Interval, error) {
	micros, ok := numeric.Sum(a.Micros, b.Micros)
	return Interval{a.Months + b.Months, a.Days + b.Days, micros}.checked(ok)
}

func (a Interval) checked(ok bool) (Interval, error) {
	if !ok || max(a.Months, -a.Months, a.Days, -a.Days) > math.MaxInt32 || a.Micros == math.MinInt64 {
		return Interval{}, ErrIntervalRange
	}
	return a, nil
}

// Neg returns -a.
func (a Interval) Neg() Interval { return Interval{-a.Months, -a.Days, -a.Micros} }

// Scale multiplies or divides each part with a function. Fractions of months become days, and those of days
// become time.
func (a Interval) Scale(by func(float64) float64) (Interval, error) {
	const secondsInDay = 86400
	toMicros := func(x float64) float64 { return math.RoundToEven(x*1e6) / 1e6 }
	months, days := by(float64(a.Months)), by(float64(a.Days))
	if !(max(math.Abs(months), math.Abs(days)) <= math.MaxInt32) {
		return Interval{}, ErrIntervalRange
	}
	moreDays := toMicros(float64((months - math.Trunc(months)) * DaysInMonth))
	seconds := toMicros(float64((days - math.Trunc(days) + moreDays - math.Trunc(moreDays)) * secondsInDay))
	carried := math.Trunc(seconds / secondsInDay)
	micros := math.RoundToEven(by(float64(a.Micros)) + float64((seconds-float64(carried*secondsInDay))*1e6))
	if !(math.Abs(micros) < 1<<63) {
		return Interval{}, ErrIntervalRange
	}
	return Interval{int64(months), int64(days) + int64(carried) + int64(moreDays), int64(micros)}.checked(true)
}

// Seconds returns the length of an interval, with years of 365.25 days.
func (a Interval) Seconds() float64 {
	return float64(a.Micros)/1e6 + float64(a.Months/12*31557600) + float64(a.Months%12*DaysInMonth*86400) + float64(a.Days*86400)
}

// Age returns a - b in years, months, days and time.
func Age(a, b time.Time) Interval {
	if a.Before(b) {
		return Age(b, a).Neg()
	}
	sinceMidnight := func(t time.Time) int64 { return t.Sub(t.Truncate(24 * time.Hour)).Microseconds() }
	v := Interval{int64(12*(a.Year()-b.Year()) + int(a.Month()-b.Month())), int64(a.Day() - b.Day()), sinceMidnight(a) - sinceMidnight(b)}
	if v.Micros < 0 {
		v.Days, v.Micros = v.Days-1, v.Micros+Day
	}
	if v.Days < 0 {
		v.Months, v.Days = v.Months-1, v.Days+int64(time.Date(b.Year(), b.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day())
	}
	return v
}

// MaxIntervalText is the most bytes that Append appends.
const MaxIntervalText = 80

// Append appends an interval in PostgreSQL's default style, such as 1 day 02:30:00.
func (a Interval) Append(b []byte) []byte {
	start, afterNegative := len(b), false
	sign := func(n int64) {
		if len(b) > start {
			b = append(b, ' ')
		}
		if n < 0 {
			b = append(b, '-')
		} else if afterNegative {
			b = append(b, '+')
		}
		afterNegative = n < 0
	}
	for i, n := range []int64{a.Months / 12, a.Months % 12, a.Days} {
		if n == 0 {
			continue
		}
		sign(n)
		if b = fmt.Appendf(b, "%d %s", max(n, -n), []string{"year", "mon", "day"}[i]); n != 1 {
			b = append(b, 's')
		}
	}
	if a.Micros != 0 || len(b) == start {
		sign(a.Micros)
		n := max(a.Micros, -a.Micros)
		b = fmt.Appendf(b, "%02d:%02d:%02d", n/Hour, n%Hour/Minute, n%Minute/Second)
		b = append(b, strings.TrimRight(fmt.Sprintf(".%06d", n%Second), "0.")...)
	}
	return b
}

var units = func() map[string]Interval {
	all := map[string]Interval{}
	for names, length := range map[string]Interval{
		"microsecond microseconds usec usecs us": {Micros: 1}, "millisecond milliseconds msec msecs ms": {Micros: 1000},
		"second seconds sec secs s": {Micros: Second}, "minute minutes min mins m": {Micros: Minute}, "hour hours hr hrs h": {Micros: Hour},
		"day days d": {Days: 1}, "week weeks w": {Days: 7},
		"month months mon mons": {Months: 1}, "quarter quarters": {Months: 3}, "year years yr yrs y": {Months: 12},
	} {
		for name := range strings.FieldsSeq(names) {
			all[name] = length
		}
	}
	return all
}()

var (
	amount      = regexp.MustCompile(`^([+-]?)\s*(?:(\d+):([0-5]?\d)(?::([0-5]?\d)(\.\d*)?)?(?:\s+|$)|(\d*)(\.\d*)?\s*([a-z]+|$)\s*)`)
	isoInterval = regexp.MustCompile(strings.ReplaceAll(`^P(?:NY)?(?:NM)?(?:NW)?(?:ND)?(?:T(?:NH)?(?:NM)?(?:NS)?)?$`, "N", `(-?\d+(?:\.\d+)?)`))
)

// maxIntervalInput limits the text of an interval.
const maxIntervalInput = 1000

// ParseInterval reads amounts with units such as 1.5 hours, a time such as 02:30, or ISO 8601 such as PT15M.
func ParseInterval(s string) (sum Interval, err error) {
	if s = strings.Join(strings.Fields(s), " "); len(s) > maxIntervalInput {
		return sum, ErrInterval
	}
	if m := isoInterval.FindStringSubmatch(s); m != nil {
		s = ""
		for i, unit := range []string{"y", "mon", "w", "d", "h", "m", "s"} {
			if m[i+1] != "" {
				s += m[i+1] + unit
			}
		}
	}
	s, ago := strings.CutSuffix(strings.ToLower(s), " ago")
	for s = strings.TrimLeft(s, "@ "); ; {
		m := amount.FindStringSubmatch(s)
		if m == nil {
			return sum, ErrInterval
		}
		next, err := amountOf(m)
		if (m[1] == "-") != ago {
			next = next.Neg()
		}
		if err == nil {
			sum, err = sum.Add(next)
		}
		if s = s[len(m[0]):]; s == "" || err != nil {
			return sum, err
		}
	}
}

// amountOf returns a match of amount without its sign. A number without a unit is seconds.
func amountOf(m []string) (Interval, error) {
	whole, fraction := m[6], m[7]
	unit, known := units[m[8]]
	switch {
	case m[2] != "":
		seconds, _ := times(Interval{Micros: Second}, m[4], m[5]) // less than a minute
		hours, err := times(Interval{Micros: Hour}, m[2], "")
		if err != nil {
			return hours, err
		}
		return hours.Add(Interval{Micros: number(m[3])*Minute + seconds.Micros})
	case whole == "" && len(fraction) < 2 || !known && m[8] != "":
		return unit, ErrInterval
	case !known:
		unit.Micros = Second
	}
	return times(unit, whole, fraction)
}

// times multiplies a unit by a number. A fraction of a year is rounded to months.
func times(unit Interval, whole, fraction string) (Interval, error) {
	n, err := strconv.ParseInt("0"+whole, 10, 64)
	micros, ok := numeric.Multiply(n, unit.Micros)
	if err != nil || !ok || unit.Micros == 0 && n > math.MaxInt32 {
		return Interval{}, ErrIntervalRange
	}
	var part Interval
	rest, _ := strconv.ParseFloat("0"+fraction, 64)
	if unit.Months > 1 {
		part.Months = int64(math.RoundToEven(rest * float64(unit.Months)))
	} else if unit.Micros == 0 {
		days, more := math.Modf(float64(rest * float64(unit.Months*DaysInMonth+unit.Days)))
		part = Interval{Days: int64(days), Micros: roundHalfDown(float64(more * float64(Day)))}
	} else {
		part.Micros = roundHalfDown(float64(rest * float64(unit.Micros)))
	}
	return Interval{n * unit.Months, n * unit.Days, micros}.Add(part)
}

func roundHalfDown(x float64) int64 { return int64(math.Ceil(x - 0.5)) }
