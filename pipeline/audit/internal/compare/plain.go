package compare

import (
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
)

// identical reports whether two values are the same scalar, or both null. Every matcher accepts them.
func identical(a, b *datum.Value) bool {
	return a.Kind == b.Kind && a.Kind < datum.JSON && a.Int == b.Int && a.Nanos == b.Nanos && a.Text == b.Text
}

// plainlyStores recognizes the usual ways in which a column stores a scalar, without allocating. It is a shortcut:
// a matcher accepts all that it does, and decides about the rest.
func plainlyStores(want, got *datum.Value) bool {
	switch {
	case want.Kind == got.Kind:
		return want.Kind != datum.Null && identical(want, got)
	case want.Kind == datum.Number && got.Kind == datum.Float64:
		f, err := strconv.ParseFloat(want.Text, 64)
		return err == nil && f == got.Float() && (len(want.Text) <= doubleDigits || !isInteger(want.Text))
	case want.Kind == datum.Text && got.Kind == datum.Timestamp:
		t, ok := plainInstant(want.Text)
		return ok && t.Unix() == got.Int && t.Nanosecond() == int(got.Nanos)
	}
	return false
}

// plainInstant parses a time in UTC with seconds and up to six further digits.
func plainInstant(s string) (t time.Time, ok bool) {
	const seconds = len("2006-01-02T15:04:05")
	if len(s) <= seconds || len(s) > seconds+len(".000000Z") || s[len(s)-1] != 'Z' || s[16] != ':' || s[seconds] != '.' && len(s) > seconds+1 {
		return t, false
	}
	t, err := time.Parse(time.RFC3339, s)
	return t, err == nil && t.Year() > 0
}
