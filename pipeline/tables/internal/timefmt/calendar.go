package timefmt

import (
	"errors"
	"math"
	"time"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

// The range of times.
const (
	First = -719162 * Day   // 0001-01-01
	Last  = 2932897*Day - 1 // the end of 9999
)

// ErrRange is the error for a time outside that range.
var ErrRange = errors.New("the time is outside the years 1 to 9999")

// Instant checks the range of a time.
func Instant(micros int64) (int64, error) {
	if micros < First || micros > Last {
		return 0, ErrRange
	}
	return micros, nil
}

// FloorTo rounds down to a multiple of a unit.
func FloorTo(n, unit int64) int64 {
	rest := n % unit
	if rest < 0 {
		rest += unit
	}
	return n - rest
}

// ErrField is the error for a date or a time such as February 30.
var ErrField = errors.New("a part of the date or the time does not exist")

// MakeDate returns days since 1970.
func MakeDate(year, month, n int64) (int64, error) {
	if year < 1 || year > 9999 {
		return 0, ErrRange
	}
	t := time.Date(int(year), time.Month(month), int(n), 0, 0, 0, 0, time.UTC)
	if int64(t.Year()) != year || int64(t.Month()) != month || int64(t.Day()) != n {
		return 0, ErrField
	}
	return t.UnixMicro() / Day, nil
}

// MakeTime returns the time since midnight, which may be at most latest.
func MakeTime(hours, minutes int64, seconds float64, latest int64) (int64, error) {
	micros := math.RoundToEven(seconds * 1e6)
	if hours < 0 || hours > 24 || minutes < 0 || minutes > 59 || !(micros >= 0 && micros <= 60e6) || hours*Hour+minutes*Minute+int64(micros) > latest {
		return 0, ErrField
	}
	return hours*Hour + minutes*Minute + int64(micros), nil
}

// Later adds the months first. They keep the day, unless the month is shorter.
func Later(t int64, by Interval) (int64, error) {
	if _, err := Instant(t); err != nil {
		return 0, err
	}
	if by.Months != 0 {
		year, month, n := time.UnixMicro(t).UTC().Date()
		first := time.Date(year, month+time.Month(by.Months), 1, 0, 0, 0, 0, time.UTC)
		if first.Year() < 1 || first.Year() > 9999 {
			return 0, ErrRange
		}
		t = first.AddDate(0, 0, min(n, first.AddDate(0, 1, -1).Day())-1).UnixMicro() + t - FloorTo(t, Day)
	}
	days := by.Days + by.Micros/Day
	if max(days, -days) > (Last-First)/Day+1 { // the sum might overflow
		return 0, ErrRange
	}
	return Instant(t + days*Day + by.Micros%Day)
}

// Length returns the microseconds of an interval, divided by 10^scale. A year has 12 months of 30 days, and
// extra microseconds.
func Length(v Interval, extra int64, scale int) numeric.Value {
	days, _ := numeric.Mul(numeric.FromInt(v.Months*DaysInMonth+v.Days), numeric.Scaled(Day, scale)) // all have few digits
	years, _ := numeric.Mul(numeric.FromInt(v.Months/12), numeric.Scaled(extra, scale))
	sum, _ := numeric.Add(days, years)
	sum, _ = numeric.Add(sum, numeric.Scaled(v.Micros, scale))
	return sum
}
