package timefmt

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Quarter is 1 to 4.
func Quarter(t time.Time) int { return (int(t.Month()) + 2) / 3 }

// Week is the week of ISO 8601.
func Week(t time.Time) int { _, week := t.ISOWeek(); return week }

// WeekYear is the year that Week belongs to.
func WeekYear(t time.Time) int { year, _ := t.ISOWeek(); return year }

// Weekday is 1 for Monday and 7 for Sunday.
func Weekday(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 }

// pattern is a number or a name, with the width that it is padded to.
type pattern struct {
	width  int
	number func(time.Time) int
	name   func(time.Time) string
	fixed  bool // FM does not remove its padding
}

func constant(text string) pattern { return pattern{name: func(time.Time) string { return text }} }

var patterns = func() map[string]pattern {
	digits := func(width int, of func(time.Time) int) pattern { return pattern{width: width, number: of} }
	hour12 := digits(2, func(t time.Time) int { return (t.Hour()+11)%12 + 1 })
	numbers := map[string]pattern{
		"YYYY": digits(4, time.Time.Year), "YY": digits(2, func(t time.Time) int { return t.Year() % 100 }), "IYYY": digits(4, WeekYear),
		"Q": digits(1, Quarter), "MM": digits(2, func(t time.Time) int { return int(t.Month()) }), "IW": digits(2, Week),
		"WW": digits(2, func(t time.Time) int { return (t.YearDay() + 6) / 7 }), "W": digits(1, func(t time.Time) int { return (t.Day() + 6) / 7 }),
		"DDD": digits(3, time.Time.YearDay), "DD": digits(2, time.Time.Day), "D": digits(1, func(t time.Time) int { return int(t.Weekday()) + 1 }),
		"ID": digits(1, Weekday), "IDDD": digits(3, func(t time.Time) int { return 7*(Week(t)-1) + Weekday(t) }),
		"HH24": digits(2, time.Time.Hour), "HH12": hour12, "HH": hour12, "MI": digits(2, time.Time.Minute), "SS": digits(2, time.Time.Second),
		"SSSS": digits(1, func(t time.Time) int { return t.Hour()*3600 + t.Minute()*60 + t.Second() }),
		"OF":   constant("+00"), "TZH": constant("+00"), "TZM": constant("00"), // the session's zone is UTC
	}
	for width, unit := 1, int(1e8); width <= 6; width, unit = width+1, unit/10 {
		numbers[fmt.Sprint("FF", width)] = pattern{width: width, fixed: true, number: func(t time.Time) int { return t.Nanosecond() / unit }}
	}
	numbers["MS"], numbers["US"] = numbers["FF3"], numbers["FF6"]
	all := map[string]pattern{"FMOF": constant("+0")}
	for name, p := range numbers {
		all[name], all[strings.ToLower(name)] = p, p
	}
	for name, f := range map[string]struct {
		layout string
		width  int
	}{"Month": {"January", 9}, "Mon": {"Jan", 0}, "Day": {"Monday", 9}, "Dy": {"Mon", 0}, "AM": {"PM", 0}, "PM": {"PM", 0}} {
		for _, change := range []func(string) string{strings.TrimSpace, strings.ToUpper, strings.ToLower} {
			all[change(name)] = pattern{width: f.width, name: func(t time.Time) string { return change(t.Format(f.layout)) }}
		}
	}
	return all
}()

const longestPattern = len("Month")

// Writer is a format of to_char.
type Writer []pattern

// Expansion is the most bytes that a Writer appends for each byte of its format.
const Expansion = 3

// NewWriter compiles a format. If it cannot, it returns the format from the first unknown pattern on.
func NewWriter(format string) (w Writer, unknown string) {
	for format != "" {
		p, rest, ok := nextPattern(format)
		if !ok {
			text, n := separator(format)
			if n == 0 {
				return nil, format
			}
			p, rest = constant(text), format[n:]
		}
		w, format = append(w, p), rest
	}
	return w, ""
}

// Append appends a time in UTC.
func (w Writer) Append(b []byte, t time.Time) []byte {
	for _, p := range w {
		if p.number != nil {
			b = fmt.Appendf(b, "%0*d", p.width, p.number(t))
		} else {
			b = fmt.Appendf(b, "%-*s", p.width, p.name(t))
		}
	}
	return b
}

// nextPattern returns the pattern that a format begins with. The prefix FM removes its padding.
func nextPattern(format string) (p pattern, rest string, ok bool) {
	for n := min(len(format), longestPattern); n > 0 && !ok; n-- {
		p, ok = patterns[format[:n]]
		rest = format[n:]
	}
	if !ok && hasPrefix(format, "FM") && !hasPrefix(format[2:], "FM") {
		if p, rest, ok = nextPattern(format[2:]); !p.fixed {
			p.width = 0
		}
	}
	return p, rest, ok
}

func hasPrefix(s, prefix string) bool { return strings.EqualFold(s[:min(len(s), len(prefix))], prefix) }

// separator returns the quoted text or the character other than a letter that a format begins with, and
// its length in the format. That is 0 if there is none.
func separator(format string) (string, int) {
	r, n := utf8.DecodeRuneInString(format)
	if quoted, _, closed := strings.Cut(format[n:], `"`); r == '"' && closed && !strings.Contains(quoted, `\`) {
		return quoted, len(quoted) + 2
	}
	if r == '"' || r == '\\' || r < utf8.RuneSelf && unicode.IsLetter(r) {
		return "", 0
	}
	return format[:n], n
}
