package kafka

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLingerCombinesFetchesAtTheEndOfTheLog(t *testing.T) {
	bubble(t, func(w *world) {
		var fetches, linger atomic.Int64
		w.fetches(func(int32, *kmsg.FetchRequest) *kmsg.FetchResponse {
			fetches.Add(1)
			return nil
		})
		r := w.open(func(o *Options) { o.Linger = func() time.Duration { return time.Duration(linger.Load()) } })
		r.For(10 * time.Second)
		const batches = 50
		for round, pause := range []time.Duration{250 * time.Millisecond, 0} {
			linger.Store(int64(pause))
			fetches.Store(0)
			began := time.Now()
			for i := range batches {
				w.produce("orders", 0, round*batches+i, 1)
				r.For(10 * time.Millisecond)
			}
			r.For(pause + time.Millisecond)
			if r.Total() != (round+1)*batches {
				w.Errorf("with a pause of %v, only %d records have arrived in time", pause, r.Total())
			}
			if n := fetches.Load(); pause == 0 && n < batches || pause > 0 && n > int64(time.Since(began)/pause) {
				w.Errorf("with a pause of %v, %d batches took %d fetches in %v", pause, batches, n, time.Since(began))
			}
			r.For(time.Second)
		}
	}, kfake.SeedTopics(1, "orders"))
}
