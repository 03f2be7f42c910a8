// Package httpretry decides whether and when an HTTP request is retried.
package httpretry

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// MaxDelay is the longest delay that After returns, so that one wrong header cannot stop a client permanently.
const MaxDelay = time.Hour

// Temporary reports whether a request that got this status may succeed later.
func Temporary(status int) bool {
	return status >= 500 || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

// After returns the delay that a response's Retry-After header asks for, or 0 if there is no valid
// one. A date is compared with the response's Date header, if any, because clocks differ.
func After(h http.Header, now time.Time) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, MaxDelay)
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date
	}
	return min(max(until.Sub(now), 0), MaxDelay)
}
