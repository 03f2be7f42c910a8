package kafka

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/sinks"
)

func TestThrottledCommitContinuesWithoutResending(t *testing.T) {
	for _, delivery := range []string{"exactly_once", "at_least_once"} {
		bubble(t, 1, func(w *world) {
			w.deliver(delivery)
			s, want := w.sink(), make([]string, 300)
			for i := range want {
				want[i] = string(noise(10_000))
			}
			w.cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				s.quota.note(time.Duration(len(req.AppendTo(nil))) * time.Second / 20_000) // the fake broker has no quotas
				return nil, nil, false
			})
			l, calls := load(s, 0, values(want...)...), 0
			var receipt sinks.Receipt
			err := sinks.ErrUnfinished
			for ; errors.Is(err, sinks.ErrUnfinished); calls++ {
				ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
				receipt, err = l.Commit(ctx, nil)
				cancel()
			}
			if err != nil || calls < 2 || receipt.Rows != 300 || receipt.Bytes > 3_100_000 {
				w.Fatalf("%s: after %d calls: %+v, %v", delivery, calls, receipt, err)
			}
			w.holds("copy", 0, want...)
			if got := strings.Join(s.Warnings(), ""); !strings.Contains(got, "producer_byte_rate") {
				w.Errorf("%s: the warnings are %q", delivery, got)
			}
			if time.Sleep(2 * throttledFor); len(s.Warnings()) > 0 {
				w.Errorf("%s: the warning outlasts the throttling", delivery)
			}
		})
	}
}

func TestPortionFollowsTheThrottling(t *testing.T) {
	const full = 1 << 20
	for _, c := range []struct {
		pause      time.Duration
		committed  bool
		size, want int
	}{
		{0, true, full, 2 * full}, {0, true, 100, full}, {0, false, full, full},
		{time.Second, true, full, full + full/8}, {5 * time.Second, true, full, full / 2}, {time.Minute, false, full, smallestPortion},
	} {
		q := quota{portion: full}
		q.note(c.pause)
		if q.adapt(c.size, c.committed); q.limit() != c.want {
			t.Errorf("%+v: got %d", c, q.limit())
		}
	}
}
