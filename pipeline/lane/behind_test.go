package lane

import (
	"testing"
	"time"
)

// The age of an offset is exact to a part of itself, however long ago it was stored.
func TestMarks(t *testing.T) {
	begin := time.Now()
	var m marks
	at := func(offset int64) time.Time { return begin.Add(time.Duration(offset) * 10 * time.Millisecond) }
	const end = 1_000_000 // nearly three hours
	for o := int64(0); o < end; o += 7 {
		m.add(o, at(o))
	}
	if len(m) > mostMarks {
		t.Errorf("%d marks", len(m))
	}
	now := at(end)
	for _, offset := range []int64{0, 10, 1000, end / 2, end - 1000, end - 8} {
		got, ok := m.storedAt(offset)
		age, want := now.Sub(got), now.Sub(at(offset))
		if !ok || age < want || age > want*5/2+200*time.Millisecond {
			t.Errorf("offset %d is %v old, want %v", offset, age, want)
		}
	}
	if _, ok := m.storedAt(5); ok {
		t.Error("a lower offset has an age, though nothing is known of it any more")
	}
	m.add(5, begin)
	if got, ok := m.storedAt(6); !ok || !got.Equal(begin) {
		t.Errorf("read again it was stored at %v, %v", got, ok)
	}
}

func TestMeter(t *testing.T) {
	f := func(what string, wrote, stored, records int64, wantRate float64, wantDone time.Duration) {
		t.Helper()
		var m Meter
		now := time.Now()
		for range 300 {
			m.Sample(now)
			now = now.Add(time.Second)
			m.Done += wrote
			m.Grown += stored
		}
		if rate, done := m.Rate(now, records); rate != wantRate || done != wantDone {
			t.Errorf("%s: %v/s, done in %v, want %v/s and %v", what, rate, done, wantRate, wantDone)
		}
		if len(m.samples) > 62 {
			t.Errorf("%s: %d samples", what, len(m.samples))
		}
	}
	f("catches up", 300, 100, 2000, 300, 10*time.Second)
	f("falls behind", 100, 300, 2000, 100, 0)
	f("keeps up", 100, 100, 0, 100, 0)
	f("stands still", 0, 0, 50, 0, 0)
}

// TestMeterEstimatesTheTimeToCatchUp: after a backlog was stored at once, the sink is seen to catch
// up with it.
func TestMeterEstimatesTheTimeToCatchUp(t *testing.T) {
	var m Meter
	now := time.Now()
	for i := range 20 {
		m.Sample(now)
		now = now.Add(time.Second)
		m.Done += 100
		if i < 5 {
			m.Grown += 2000
		}
	}
	if rate, done := m.Rate(now, 8000); rate != 100 || done != 80*time.Second {
		t.Errorf("%v/s, done in %v", rate, done)
	}
}
