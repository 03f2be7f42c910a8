package sql

import (
	"encoding/binary"
	"errors"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/timefmt"
)

// intervalSize is the length of the string that holds an interval during evaluation.
const intervalSize = 16

func unpack(s string) timefmt.Interval {
	b, order := bytesOf(s), binary.LittleEndian
	return timefmt.Interval{Months: int64(int32(order.Uint32(b))), Days: int64(int32(order.Uint32(b[4:]))), Micros: int64(order.Uint64(b[8:]))}
}

// packing returns a function that makes a value of a result from package timefmt.
func packing(f *frame) func(timefmt.Interval, error) (string, error) {
	return func(v timefmt.Interval, err error) (string, error) {
		if err != nil {
			return "", err
		}
		return f.build(intervalSize, func(b []byte) []byte {
			order := binary.LittleEndian
			return order.AppendUint64(order.AppendUint32(order.AppendUint32(b, uint32(v.Months)), uint32(v.Days)), uint64(v.Micros))
		})
	}
}

func intervalFunctions() map[string][]overload {
	times := func(f *frame, v string, by float64) (string, error) {
		return packing(f)(unpack(v).Scale(func(x float64) float64 { return float64(x * by) }))
	}
	all := map[string][]overload{
		"*":       {fn2(interval, double, interval, times), fn2(double, interval, interval, func(f *frame, by float64, v string) (string, error) { return times(f, v, by) })},
		"/":       {fn2(interval, double, interval, divideInterval)},
		"extract": {with((*compiler).extractFromInterval, text, interval)},
	}
	for _, t := range []column.Type{timestamp, timestamptz} {
		all["-"] = append(all["-"], fn2(t, t, interval, between))
		all["age"] = append(all["age"], fn2(t, t, interval, age))
	}
	for _, t := range []column.Type{timestamp, timestamptz, clock} {
		all["+"] = append(all["+"], with(func(c *compiler, a []*expr) *expr { return c.shifted(a[0], a[1], false) }, t, interval),
			with(func(c *compiler, a []*expr) *expr { return c.shifted(a[1], a[0], false) }, interval, t))
		all["-"] = append(all["-"], with(func(c *compiler, a []*expr) *expr { return c.shifted(a[0], a[1], true) }, t, interval))
	}
	all["+"] = append(all["+"], fn2(interval, interval, interval, func(f *frame, a, b string) (string, error) { return packing(f)(unpack(a).Add(unpack(b))) }))
	all["-"] = append(all["-"], fn2(interval, interval, interval, func(f *frame, a, b string) (string, error) { return packing(f)(unpack(a).Add(unpack(b).Neg())) }),
		fn1(interval, interval, func(f *frame, a string) (string, error) { return packing(f)(unpack(a).Neg(), nil) }),
		fn2(clock, clock, interval, between))
	all["date_bin"] = []overload{fn3(interval, timestamptz, timestamptz, timestamptz, dateBin), fn3(interval, timestamp, timestamp, timestamp, dateBin)}
	return all
}

func divideInterval(f *frame, v string, by float64) (string, error) {
	if by == 0 {
		return "", numeric.ErrDivision
	}
	return packing(f)(unpack(v).Scale(func(x float64) float64 { return x / by }))
}

// instants checks two times.
func instants(a, b int64) error {
	if min(a, b) < firstInstant || max(a, b) > lastInstant {
		return errTimeRange
	}
	return nil
}

func between(f *frame, a, b int64) (string, error) {
	return packing(f)(timefmt.Interval{Days: (a - b) / day, Micros: (a - b) % day}, instants(a, b))
}

func age(f *frame, a, b int64) (string, error) {
	return packing(f)(timefmt.Age(utc(a), utc(b)), instants(a, b))
}

func (c *compiler) intervalFromText(e *expr) *expr {
	if e.constant != nil && !e.constant.null[0] {
		if _, err := timefmt.ParseInterval(e.constant.texts[0]); err != nil {
			c.fail("%v; write numbers with units from microseconds to years, such as '1 day 6 hours'", err)
		}
	}
	return apply1(c, interval, e, func(f *frame, s string) (string, error) { return packing(f)(timefmt.ParseInterval(s)) })
}

func (c *compiler) intervalToText(e *expr) *expr {
	return apply1(c, text, e, func(f *frame, s string) (string, error) { return f.build(timefmt.MaxIntervalText, unpack(s).Append) })
}

// shifted adds an interval to a time, or subtracts it.
func (c *compiler) shifted(e, by *expr, back bool) *expr {
	shift := func(_ *frame, t int64, packed string) (int64, error) {
		v := unpack(packed)
		if back {
			v = v.Neg()
		}
		if e.typ.Kind == column.Time {
			return (t + v.Micros%day + day) % day, nil
		}
		return timefmt.Later(t, v)
	}
	if v := by.constant; v != nil && !v.null[0] {
		return apply1(c, e.typ, e, func(f *frame, t int64) (int64, error) { return shift(f, t, v.texts[0]) })
	}
	return apply2(c, e.typ, e, by, shift)
}

var errStride = errors.New("date_bin needs a positive interval without months or years")

func dateBin(_ *frame, stride string, t, origin int64) (int64, error) {
	v := unpack(stride)
	length, ok := timefmt.Length(v, 0, 0).Int()
	if !ok || length <= 0 || v.Months != 0 {
		return 0, errStride
	}
	if err := instants(t, origin); err != nil {
		return 0, err
	}
	return instant(floorTo(t-origin, length) + origin)
}

// orderOfInterval returns a number that intervals are compared by.
func (c *compiler) orderOfInterval(e *expr) *expr {
	return apply1(c, scaled(0), e, func(_ *frame, s string) (numeric.Value, error) { return timefmt.Length(unpack(s), 0, 0), nil })
}

var intervalParts = map[string]func(timefmt.Interval) int64{
	"year": func(v timefmt.Interval) int64 { return v.Months / 12 }, "month": func(v timefmt.Interval) int64 { return v.Months % 12 },
	"day": func(v timefmt.Interval) int64 { return v.Days }, "hour": func(v timefmt.Interval) int64 { return v.Micros / hour },
	"minute": func(v timefmt.Interval) int64 { return v.Micros % hour / minute },
	"second": microsOfInterval, "millisecond": microsOfInterval, "microsecond": microsOfInterval, "epoch": nil,
}

func microsOfInterval(v timefmt.Interval) int64 { return v.Micros % minute }

func (c *compiler) extractFromInterval(args []*expr) *expr {
	of, scale := pick(c, args[0], "field", intervalParts), parts[c.fieldName(args[0])].scale
	return apply1(c, scaled(scale), args[1], func(_ *frame, s string) (numeric.Value, error) {
		if of == nil {
			return timefmt.Length(unpack(s), 5*day+6*hour, scale), nil // a year of 365.25 days
		}
		return numeric.Scaled(of(unpack(s)), scale), nil
	})
}

func (c *compiler) fieldName(e *expr) string {
	return strings.TrimSuffix(strings.ToLower(c.fixed(e, "the field")), "s")
}
