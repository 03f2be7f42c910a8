// Package timefmt reads and writes times and intervals as PostgreSQL does. Times are microseconds since
// 1970. What it accepts is part of the meaning of a plan, so it shares no code with the decoder.
package timefmt

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/zones"
)

// Lengths in microseconds.
const (
	Second = int64(1e6)
	Minute = 60 * Second
	Hour   = 60 * Minute
	Day    = 24 * Hour
)

var isoTime = regexp.MustCompile(`^(?:(\d{4})-(\d\d?)-(\d\d?)(?:[ Tt]|$))?(?:(\d\d?):(\d\d)(?::(\d\d)(\.\d{1,30})?)? ?(?:Z|z|UTC|([+-])(\d\d)(?::?(\d\d))?)?)?$`)

// ParseISO reads ISO 8601 as a value of a kind; a date is a number of days. As in PostgreSQL, only a
// column.Timestamp applies an offset.
func ParseISO(s string, kind column.Kind) (int64, bool) {
	m := isoTime.FindStringSubmatch(s)
	if m == nil || kind == column.Time && m[4] == "" || kind != column.Time && m[1] == "" {
		return 0, false
	}
	var n [11]int64
	for i := 1; i < len(m); i++ {
		if m[i] != "" && m[i][0] >= '0' {
			n[i] = number(m[i])
		}
	}
	fraction, _ := strconv.ParseFloat("0"+m[7], 64)
	midnight := time.Date(int(n[1]), time.Month(n[2]), int(n[3]), 0, 0, 0, 0, time.UTC)
	sinceMidnight := n[4]*Hour + n[5]*Minute + n[6]*Second + int64(math.RoundToEven(fraction*1e6))
	if m[1] != "" && (n[1] == 0 || int64(midnight.Month()) != n[2] || int64(midnight.Day()) != n[3]) || n[5] > 59 || n[6] > 60 || sinceMidnight > Day || n[9] > 15 || n[10] > 59 {
		return 0, false
	}
	t, offset := midnight.UnixMicro()+sinceMidnight, n[9]*Hour+n[10]*Minute
	switch {
	case kind == column.Time:
		return sinceMidnight, sinceMidnight < Day
	case kind == column.Date:
		return midnight.UnixMicro() / Day, true
	case kind == column.Timestamp && m[8] == "-":
		t += offset
	case kind == column.Timestamp:
		t -= offset
	}
	return t, true
}

// number reads a few digits that a pattern has matched. It is 0 without any.
func number(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n
}

const (
	weekday   = `(?:(?:mon|tue|wed|thu|fri|sat|sun|(?:mon|tues|wednes|thurs|fri|satur|sun)day),? +)?`
	monthName = `(?P<month>jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)`
	year      = `(?P<year>\d{4})`
	dayNumber = `(?P<day>\d\d?)`
	afterDate = `(?:(?:t|:|,? +)(?P<clock>.+))?$`
)

// dates are the forms in which the order of the day and the month needs no guess.
var dates = func() (all []*regexp.Regexp) {
	for _, form := range []string{
		year + `[-/.](?P<month>\d\d?)[-/.]` + dayNumber + afterDate,
		year + `(?P<month>\d\d)(?P<day>\d\d)` + afterDate,
		dayNumber + `[-/ ]?` + monthName + `[-/ ]?` + year + afterDate,
		monthName + `[-/ ] ?` + dayNumber + `(?:, ?|[-/ ])` + year + afterDate,
		year + `[-/ ]` + monthName + `[-/ ]` + dayNumber + afterDate,
		monthName + ` +` + dayNumber + ` (?P<clock>.+) ` + year + `(?P<zone> \S+)?$`, // as the command date prints it
	} {
		all = append(all, regexp.MustCompile(`^`+weekday+form))
	}
	return all
}()

// clock is a time of day with a zone. Go and Java add a name after the offset, which is ignored. GMT+1 is
// refused, because it is west of Greenwich in PostgreSQL and east of it elsewhere.
var clock = regexp.MustCompile(`^(?:(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,30}))?)?|(\d\d)(\d\d)(?:(\d\d)(?:[.,](\d{1,30}))?)?) ?([ap]m\b)? *` +
	`(?:(?:z|utc|gmt|([+-])(\d\d?)(?::?(\d\d)(?::(\d\d))?)?(?: [a-z]{3,5})?)(?:\[[^\]]+\])?|([a-z_]+/[-+/\w]+))?$`)

// maxText exceeds the length of every form.
const maxText = 200

// Parse is like ParseISO, and also reads the other forms that have only one meaning.
func Parse(s string, kind column.Kind) (int64, bool) {
	if t, ok := ParseISO(s, kind); ok || len(s) > maxText {
		return t, ok
	}
	date, rest := splitDate(strings.ToLower(s))
	if rest == "" {
		return ParseISO(date, kind)
	}
	m := clock.FindStringSubmatch(rest)
	if m == nil {
		return 0, false
	}
	hours, half := number(m[1]+m[5]), m[9]
	if half == "pm" && hours < 12 {
		hours += 12
	} else if half == "am" && hours == 12 {
		hours = 0
	} else if half != "" && hours > 12 {
		return 0, false
	}
	t, ok := ParseISO(strings.TrimSpace(fmt.Sprintf("%s %d:%s:%s.%s", date, hours, m[2]+m[6], cmp.Or(m[3], m[7], "00"), cmp.Or(m[4], m[8], "0"))), kind)
	offset, zone := number(m[11])*Hour+number(m[12])*Minute+number(m[13])*Second, zones.Find(m[14])
	switch {
	case !ok || offset >= 16*Hour || number(m[12]) > 59 || number(m[13]) > 59 || m[14] != "" && zone == nil:
		return 0, false
	case kind != column.Timestamp:
		return t, true
	case zone != nil:
		return FromLocal(t, zone), true
	case m[10] == "-":
		return t + offset, true
	}
	return t - offset, true
}

// splitDate returns the date that a text begins with in ISO 8601, and the rest of the text.
func splitDate(s string) (date, rest string) {
	for _, form := range dates {
		m := form.FindStringSubmatch(s)
		if m == nil {
			continue
		}
		part := func(name string) string {
			if i := form.SubexpIndex(name); i >= 0 {
				return m[i]
			}
			return ""
		}
		month := part("month")
		if n, _, ok := readMonth(month); ok {
			month = strconv.Itoa(n)
		}
		return part("year") + "-" + month + "-" + part("day"), part("clock") + part("zone")
	}
	return "", s
}

// OffsetAt returns how far a zone is ahead of UTC at an instant.
func OffsetAt(t int64, zone *time.Location) int64 {
	_, offset := time.UnixMicro(t).In(zone).Zone()
	return int64(offset) * Second
}

// FromLocal returns the instant of a local time. It reads a skipped time with the offset before the change,
// and a repeated one with the offset after it.
func FromLocal(local int64, zone *time.Location) int64 {
	if after := OffsetAt(local+Day, zone); OffsetAt(local-after, zone) == after {
		return local - after
	}
	return local - OffsetAt(local-Day, zone)
}
