package servers

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// respondingProxy returns a function that sends a request to a proxy without a network. Each
// response has a body of size bytes.
func respondingProxy(size int) (f *S3Faults, send func(method, target, body string)) {
	f = &S3Faults{}
	f.Add(S3Fault{Times: -1, Do: S3Action{"respond", func(_ *S3Faults, w http.ResponseWriter, _ *http.Request) int {
		return answer(w, &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(strings.Repeat("x", size)))})
	}}})
	return f, func(method, target, body string) {
		f.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body)))
	}
}

func TestS3LatencyDependsOnKindSizeAndScale(t *testing.T) {
	for _, c := range []struct {
		method, target string
		up, down       int
		scale          float64
		want           time.Duration
	}{
		{http.MethodGet, "/b/k", 0, 0, 1, 25 * time.Millisecond},
		{http.MethodGet, "/b/k", 0, 800_000, 1, 35 * time.Millisecond},
		{http.MethodGet, "/b?list-type=2", 0, 0, 1, 40 * time.Millisecond},
		{http.MethodPut, "/b/k", 800_000, 0, 2, 140 * time.Millisecond},
		{http.MethodDelete, "/b/k", 0, 0, 1, 25 * time.Millisecond},
		{http.MethodPut, "/b/k", 800_000, 0, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, send := respondingProxy(c.down)
			f.SetLatency(c.scale)
			start := time.Now()
			send(c.method, c.target, strings.Repeat("x", c.up))
			if took := time.Since(start).Round(time.Microsecond); took != c.want {
				t.Errorf("%+v took %v", c, took)
			}
		})
	}
}

func TestS3TrafficCountsRequestsAndTheirOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, send := respondingProxy(2)
		f.SetLatency(1)
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { send(http.MethodGet, "/b/k", "") })
		}
		wg.Wait()
		time.Sleep(time.Second) // idle time does not count
		send(http.MethodPut, "/b/k", "abc")

		got := f.ResetTraffic()
		if got.Get.Requests != 4 || got.Get.Down != 8 || got.Get.Peak != 4 || got.Get.InFlight() != 4 {
			t.Errorf("reads: %+v", got.Get)
		}
		if got.Put.Requests != 1 || got.Put.Up != 3 || got.Put.InFlight() != 1 || got.List != (S3Counts{}) {
			t.Errorf("writes: %+v, listings: %+v", got.Put, got.List)
		}
		if all := got.All; all.Requests != 5 || all.Busy.Round(time.Millisecond) != 85*time.Millisecond || all.Total.Round(time.Millisecond) != 160*time.Millisecond {
			t.Errorf("all: %+v", all)
		}
		if after := f.Traffic(); after != (S3Traffic{}) {
			t.Errorf("after the reset: %+v", after)
		}
	})
}
