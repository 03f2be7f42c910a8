package pipeline_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
)

// commitsFor sends one record after each pause, and returns the number of commits to raw and of records that were
// stored without waiting.
func commitsFor(t *testing.T, sendersWait bool, pauses []time.Duration) (commits, immediate int) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t)
		h.begin(pipeline.IntakeOptions{Prompt: sendersWait, Together: true, Flush: pipeline.Flush{Bytes: 1 << 20, Age: 250 * time.Millisecond}})
		epoch := h.assign(orders)
		for i, pause := range pauses {
			time.Sleep(pause)
			h.src.Poll(orders, epoch, int64(i), int64(i+1))
			synctest.Wait()
			if head, err := h.store.Head(t.Context(), orders); err == nil && head.Next == int64(i+1) {
				immediate++
			}
		}
		time.Sleep(time.Second)
		h.stored(orders, int64(len(pauses)))
		commits = len(commitsOf(t, h.store))
		h.stop()
		h.clean()
	})
	return commits, immediate
}

func TestOnlyALoneSenderSkipsTheFlushAge(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name      string
		pattern   []time.Duration
		immediate int // of 120
	}{
		{"lone", []time.Duration{time.Second}, 120},
		{"busy", []time.Duration{11 * ms}, 1},
		{"trickling", []time.Duration{200 * ms}, 1},
		{"pairs", []time.Duration{2 * time.Second, 10 * ms}, 1},
	} {
		var pauses []time.Duration
		for i := range 120 {
			pauses = append(pauses, c.pattern[i%len(c.pattern)])
		}
		waiting, _ := commitsFor(t, false, pauses)
		if commits, immediate := commitsFor(t, true, pauses); immediate != c.immediate || commits > waiting+1 {
			t.Errorf("%s: %d records did not wait, and there were %d commits instead of %d", c.name, immediate, commits, waiting)
		}
	}
}
