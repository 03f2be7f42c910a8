package compare

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
)

// unwrapExtended replaces the numbers, dates and ObjectIds of MongoDB's Extended JSON among the items of v, at any
// depth, and reports whether there were any.
func unwrapExtended(v *datum.Value) (changed bool) {
	for i := range v.Items {
		item := &v.Items[i]
		if plain := extendedValue(*item); plain.Kind != datum.Null {
			*item = plain.Named(item.Name)
			changed = true
		} else if unwrapExtended(item) {
			item.Text = item.String()
			changed = true
		}
	}
	return changed
}

var (
	objectID     = regexp.MustCompile(`^[[:xdigit:]]{24}$`)
	relaxedDate  = regexp.MustCompile(`^[-\d]{10}T[:\d]{8}(\.\d\d?\d?)?(Z|[+-]\d\d:?\d\d)$`)
	integerBits  = map[string]int{"$numberInt": 32, "$numberLong": 64}
	nonFiniteFor = map[string]string{
		"nan": "NaN", "+nan": "NaN", "-nan": "NaN", "-inf": "-Infinity", "-infinity": "-Infinity",
		"inf": "Infinity", "+inf": "Infinity", "infinity": "Infinity", "+infinity": "Infinity",
	}
)

// extendedValue returns what a type wrapper stands for, or null.
func extendedValue(v datum.Value) datum.Value {
	if v.Kind != datum.Object || len(v.Items) != 1 || !strings.HasPrefix(v.Items[0].Name, "$") || strings.Contains(v.Text, ",") { // a name may be repeated
		return datum.Value{}
	}
	switch inner := v.Items[0]; {
	case inner.Name == "$date":
		return extendedDate(inner)
	case inner.Kind != datum.Text:
	case inner.Name == "$oid" && objectID.MatchString(inner.Text):
		return datum.OfText(strings.ToLower(inner.Text))
	case inner.Name == "$numberDouble", inner.Name == "$numberDecimal":
		return extendedNumber(inner.Text)
	case integerBits[inner.Name] != 0:
		if n, err := strconv.ParseInt(inner.Text, 10, integerBits[inner.Name]); err == nil {
			return datum.OfInt(n)
		}
	}
	return datum.Value{}
}

func extendedNumber(text string) datum.Value {
	if word := nonFiniteFor[strings.ToLower(text)]; word != "" {
		return datum.OfText(word)
	}
	m := looseNumber.FindStringSubmatch(text)
	if m == nil || m[2]+m[3] == "" {
		return datum.Value{}
	}
	digits := strings.TrimLeft(m[2], "0")
	if digits == "" {
		digits = "0"
	}
	if m[3] != "" {
		digits += "." + m[3]
	}
	return datum.Value{Kind: datum.Number, Text: m[1] + digits + m[4]}
}

func extendedDate(v datum.Value) datum.Value {
	if v.Member("$numberLong").Kind == datum.Text {
		v = extendedValue(v)
	}
	var at time.Time
	var err error
	switch {
	case v.Kind == datum.Number:
		var millis int64
		millis, err = strconv.ParseInt(v.Text, 10, 64)
		at = time.UnixMilli(millis)
	case v.Kind == datum.Text && relaxedDate.MatchString(v.Text):
		at, err = time.Parse(time.RFC3339, v.Text)
		if err != nil {
			at, err = time.Parse("2006-01-02T15:04:05-0700", v.Text)
		}
	default:
		return datum.Value{}
	}
	at = at.UTC()
	if err != nil || at.Year() < 1 || at.Year() > 9999 {
		return datum.Value{}
	}
	return datum.OfText(at.Format("2006-01-02T15:04:05.000Z07:00"))
}
