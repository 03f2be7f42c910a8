package pipeline

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

func TestLagInSeconds(t *testing.T) {
	var l lags
	at := time.Unix(0, 0)
	p := record.Partition{}
	f := func(second int, next, end int64, want time.Duration) {
		t.Helper()
		if got := l.see(p, next, end, at.Add(time.Duration(second)*time.Second)); got != want {
			t.Errorf("at %d s: %s, want %s", second, got, want)
		}
	}
	f(0, 10, 10, 0)
	f(1, 10, 20, 0)
	f(5, 10, 30, 4*time.Second) // 20 has been seen for 4 s
	f(6, 20, 30, time.Second)   // raw has passed it; 30 was first seen at 5
	f(7, 20, 20, 2*time.Second) // the end is updated less often than it is read
	f(8, 30, 30, 0)
	f(100, 30, 40, 0)
	if len(l.seen[p]) != 1 {
		t.Errorf("%d sightings are kept", len(l.seen[p]))
	}
}

func TestSilence(t *testing.T) {
	var i silence
	at := time.Unix(100, 0)
	f := func(what string, ok bool, after, want time.Duration) {
		t.Helper()
		i.answered(ok, at.Add(after))
		if got := i.lasts(at.Add(after)); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	f("answers", true, 0, 0)
	f("is silent from now on", false, time.Second, 0)
	f("still is", false, time.Minute, 59*time.Second)
	f("answers again", true, 2*time.Minute, 0)
	f("anew", false, 3*time.Minute, 0)
}

func TestOnlyASilentIntakeIsStuck(t *testing.T) {
	s := New(&Config{Name: "orders"}, Options{Log: slog.New(slog.DiscardHandler)})
	if err := s.Stuck(); err != nil {
		t.Errorf("a stream that is not open yet: %v", err)
	}
	s.silence.answered(false, time.Now().Add(-time.Hour))
	if err := s.Stuck(); err == nil || !strings.Contains(err.Error(), "stream orders is stuck") {
		t.Errorf("an intake that has been silent for an hour: %v", err)
	}
}

func TestWhatASinkRefusesForNoFaultOfItsContentIsUnfit(t *testing.T) {
	fit := unfit([]SinkConfig{{Name: "a", MaxRecord: 1000}, {Name: "b", MaxRecord: 100}})
	f := func(key, value, header string, want string) {
		t.Helper()
		r := record.Record{Key: []byte(key), Value: []byte(value), Headers: []record.Header{{Key: header}}}
		if got := fit(&r); got != want {
			t.Errorf("%d, %d and %d bytes: %q, want %q", len(key), len(value), len(header), got, want)
		}
	}
	long := strings.Repeat("x", 60)
	f("", long, "", "")
	f(long, long[:40], "", "")
	f(long, long, "", "oversize")
	f("", long, long, "oversize")
	f("", "v", "\xff", "header_name")
	if got := unfit(nil)(&record.Record{Value: []byte(long)}); got != "" {
		t.Errorf("without a sink a record is %s", got)
	}
}
