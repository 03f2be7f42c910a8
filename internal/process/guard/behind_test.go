package guard

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestBehindRunsOneCallAtATimeUntilOneFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Behind
		began := time.Now()
		for i, result := range []error{nil, io.EOF} {
			err := b.Start(t.Context(), func() error { time.Sleep(time.Second); return result })
			if want := time.Duration(i) * time.Second; err != nil || time.Since(began) != want || !b.Busy() {
				t.Errorf("call %d was started after %v, want %v: %v", i, time.Since(began), want, err)
			}
		}
		err := b.Start(t.Context(), func() error { t.Error("a call has followed a failure"); return nil })
		if err != io.EOF || b.Wait() != io.EOF || b.Busy() {
			t.Errorf("Start returns %v, and Wait %v", err, b.Wait())
		}
	})
}

func TestBehindCountsAPanicAsAnError(t *testing.T) {
	var b Behind
	caught := 0
	_ = b.Start(With(t.Context(), func(*Panic) { caught++ }), func() error { panic("bug") })
	if err := b.Wait(); err != errPanicked || caught != 1 {
		t.Errorf("got %v after %d panics", err, caught)
	}
}
