package timefmt

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestFormsWithOneMeaning(t *testing.T) {
	want := time.Date(2026, 3, 1, 9, 30, 0, 0, time.UTC).UnixMicro()
	for _, s := range []string{"2026/03/01 09:30:00Z", "20260301T093000Z", "20260301T0930", "Sun, 01 Mar 2026 09:30:00 GMT", "Sun, 1 Mar 2026 04:30:00 -0500",
		"2026-03-01T09:30:00,0Z", "2026-03-01 10:30:00 +0100 CET", "2026-03-01T10:30+01:00[Europe/Berlin]", "2026-03-01 04:30 America/New_York", "2026-03-01 10:30:15+01:00:15",
		"01/Mar/2026:02:30:00 -0700", "March 1, 2026 9:30 AM", "Sun Mar  1 09:30:00 UTC 2026", "2026-Mar-01 9:30pm +12"} {
		if got, ok := Parse(s, column.Timestamp); !ok || got != want {
			t.Errorf("%s is %v, %v", s, time.UnixMicro(got).UTC(), ok)
		}
		if got, ok := Parse(s, column.Date); !ok || got != want/Day {
			t.Errorf("the date of %s is %d, %v", s, got, ok)
		}
	}
	for _, s := range []string{"", "01/02/2026", "1.2.2026", "26-03-01", "2026-03-01 09:30 CST", "2026-03-01 09:30 GMT+1", "2026-03-01 13:30 pm", "30 Feb 2026",
		"1772357400", "2026-03-01 09:30 Mars/Olympus", "2026-03-01 09:30 +01:60", "09:30", "now"} {
		if _, ok := Parse(s, column.Timestamp); ok {
			t.Errorf("%q is accepted", s)
		}
	}
}

func TestReadFormat(t *testing.T) {
	f := func(s, format, want string) {
		t.Helper()
		r, err := NewReader(format)
		if err != nil {
			t.Fatal(err)
		}
		got := "no match"
		if local, _, rest, ok := r.Read(s); ok {
			got = time.UnixMicro(local).UTC().Format(time.DateTime) + rest
		}
		if got != want {
			t.Errorf("%s as %s is %s, want %s", s, format, got, want)
		}
	}
	f("Sun, 1 March 26 12:05 am", "Dy, DD Month YY HH12:MI AM", "2026-03-01 00:05:00")
	f("Sunday    May       3 70 1 PM", "Day Month FMDD YY HH PM", "1970-05-03 13:00:00")
	f("2024-366", "YYYY-DDD", "2024-12-31 00:00:00")
	f("2026-366", "YYYY-DDD", "no match")
	f("2026 13 PM", "YYYY HH24 AM", "no match")
}

// FuzzParse checks that nothing panics, that Parse extends ParseISO, and that an interval reads back from its text.
func FuzzParse(f *testing.F) {
	f.Add("Sun, 01 Mar 2026 09:30:00 GMT", "Dy, FMDD Month YYYY")
	f.Add("-1.5 years 2 days 03:04:05.6 ago", `FF3 "x" WW`)
	f.Add("P1Y2M3DT4H5M6.5S", "FM")
	f.Fuzz(func(t *testing.T, s, format string) {
		got, ok := Parse(s, column.Timestamp)
		if iso, isISO := ParseISO(s, column.Timestamp); isISO && (!ok || got != iso) {
			t.Errorf("%q is %d, and %d in ISO 8601", s, got, iso)
		}
		if r, err := NewReader(format); err == nil {
			r.Read(s)
		}
		if w, _ := NewWriter(format); len(w.Append(nil, time.Date(2026, 9, 30, 23, 59, 59, 0, time.UTC))) > Expansion*len(format) {
			t.Errorf("%q expands too much", format)
		}
		if v, err := ParseInterval(s); err == nil {
			text := v.Append(nil)
			if again, err := ParseInterval(string(text)); err != nil || again != v || len(text) > MaxIntervalText {
				t.Errorf("%q is %v, and %s is %v: %v", s, v, text, again, err)
			}
		}
	})
}
