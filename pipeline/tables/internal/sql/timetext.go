package sql

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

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

var isoTime = regexp.MustCompile(`^(?:(\d{4})-(\d\d?)-(\d\d?)(?:[ Tt]|$))?(?:(\d\d?):(\d\d)(?::(\d\d)(\.\d{1,30})?)? ?(?:Z|z|UTC|([+-])(\d\d)(?::?(\d\d))?)?)?$`)

// parseTime reads ISO 8601. As in PostgreSQL, only timestamptz applies an offset.
func parseTime(s string, kind column.Kind) (int64, bool) {
	m := isoTime.FindStringSubmatch(s)
	if m == nil || kind == column.Time && m[4] == "" || kind != column.Time && m[1] == "" {
		return 0, false
	}
	var n [11]int64
	for i := 1; i < len(m); i++ {
		if m[i] != "" && m[i][0] >= '0' {
			n[i], _ = strconv.ParseInt(m[i], 10, 64) // digits by the pattern
		}
	}
	fraction, _ := strconv.ParseFloat("0"+m[7], 64)
	midnight := time.Date(int(n[1]), time.Month(n[2]), int(n[3]), 0, 0, 0, 0, time.UTC)
	sinceMidnight := n[4]*hour + n[5]*minute + n[6]*second + int64(math.RoundToEven(fraction*1e6))
	if m[1] != "" && (n[1] == 0 || int64(midnight.Month()) != n[2] || int64(midnight.Day()) != n[3]) || n[5] > 59 || n[6] > 60 || sinceMidnight > day || n[9] > 15 || n[10] > 59 {
		return 0, false
	}
	t, offset := midnight.UnixMicro()+sinceMidnight, n[9]*hour+n[10]*minute
	switch {
	case kind == column.Time:
		return sinceMidnight, sinceMidnight < day
	case kind == column.Date:
		return midnight.UnixMicro() / day, true
	case kind == column.Timestamp && m[8] == "-":
		t += offset
	case kind == column.Timestamp:
		t -= offset
	}
	t, err := instant(t)
	return t, err == nil
}

type appendTime func([]byte, time.Time) []byte

func digits(width int, of func(time.Time) int) appendTime {
	return func(b []byte, t time.Time) []byte { return fmt.Appendf(b, "%0*d", width, of(t)) }
}

func named(layout string, width int, change func(string) string) appendTime {
	return func(b []byte, t time.Time) []byte { return fmt.Appendf(b, "%-*s", width, change(t.Format(layout))) }
}

// timePatterns are the supported patterns of to_char.
var timePatterns = func() map[string]appendTime {
	hour12 := func(t time.Time) int { return (t.Hour()+11)%12 + 1 }
	all := map[string]appendTime{}
	for name, f := range map[string]appendTime{
		"YYYY": digits(4, time.Time.Year), "YY": digits(2, func(t time.Time) int { return t.Year() % 100 }), "IYYY": digits(4, parts["isoyear"].of),
		"Q": digits(1, parts["quarter"].of), "MM": digits(2, parts["month"].of), "IW": digits(2, parts["week"].of),
		"DDD": digits(3, time.Time.YearDay), "DD": digits(2, time.Time.Day), "ID": digits(1, parts["isodow"].of),
		"IDDD": digits(3, func(t time.Time) int { return 7*(parts["week"].of(t)-1) + parts["isodow"].of(t) }),
		"HH24": digits(2, time.Time.Hour), "HH12": digits(2, hour12), "HH": digits(2, hour12), "MI": digits(2, time.Time.Minute), "SS": digits(2, time.Time.Second),
		"SSSS": digits(1, func(t time.Time) int { return t.Hour()*3600 + t.Minute()*60 + t.Second() }),
		"MS":   digits(3, func(t time.Time) int { return t.Nanosecond() / 1e6 }), "US": digits(6, func(t time.Time) int { return t.Nanosecond() / 1e3 }),
	} {
		all[name], all[strings.ToLower(name)] = f, f
	}
	for name, f := range map[string]struct {
		layout string
		width  int
	}{"Month": {"January", 9}, "Mon": {"Jan", 0}, "Day": {"Monday", 9}, "Dy": {"Mon", 0}, "AM": {"PM", 0}, "PM": {"PM", 0}} {
		all[name] = named(f.layout, f.width, strings.TrimSpace)
		all[strings.ToUpper(name)], all[strings.ToLower(name)] = named(f.layout, f.width, strings.ToUpper), named(f.layout, f.width, strings.ToLower)
	}
	return all
}()

const longestPattern = len("Month")

func (c *compiler) toChar(args []*expr) *expr {
	var steps []appendTime
	format := c.pattern(args[1])
	for rest := format; rest != ""; {
		step, n := nextPattern(rest)
		if step == nil {
			syntax.Fail(args[1].pos, `unknown pattern at %s; put other letters in double quotes, as in 'YYYY-MM-DD"T"HH24:MI:SS'`, syntax.Quote(rest))
		}
		steps, rest = append(steps, step), rest[n:]
	}
	return ofTime(c, text, args[0], func(f *frame, micros int64) (string, error) {
		return f.build(3*len(format), func(b []byte) []byte {
			for _, step := range steps {
				b = step(b, utc(micros))
			}
			return b
		})
	})
}

// nextPattern returns the first step of a format and its length, or nil.
func nextPattern(format string) (appendTime, int) {
	for n := min(len(format), longestPattern); n > 0; n-- {
		if step := timePatterns[format[:n]]; step != nil {
			return step, n
		}
	}
	if text, n := separator(format); n > 0 {
		return func(b []byte, _ time.Time) []byte { return append(b, text...) }, n
	}
	return nil, 0
}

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
