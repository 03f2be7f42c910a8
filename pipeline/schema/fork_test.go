package schema

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stream-arrow/twgd/internal/process/recent"
)

func TestAReleasedTopicIsDroppedOnceItIsIdleAndThenContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := valuesOf(t, "{key: {format: json}, value: {format: json, others: infer}}").Decoder(false)
		fork := d.Fork()
		released, quiet, busy := keyed(`{"id":1}`, `{"a":1}`), keyed(`{"id":2}`, `{"b":2}`), keyed(`{"id":3}`, `{"c":3}`)
		quiet.Partition.Topic, busy.Partition.Topic = "quiet", "busy"
		decodeBatch(t, d, quiet)
		want := decodeBatch(t, fork, released)
		values, keys := weak.Make(d.topicOf(released.Partition)), weak.Make(d.keyDecoder.topicOf(released.Partition))
		d.Release(released.Partition)
		d.Release(busy.Partition)
		decodeBatch(t, fork, busy)

		for range 4 {
			time.Sleep(recent.Period)
			if _, _, ok := fork.Decode(busy); !ok {
				t.Fatal("a released topic was dropped while it was in use")
			}
		}
		runtime.GC()
		if values.Value() != nil || keys.Value() != nil {
			t.Error("the decoders still refer to the released topic")
		}
		if _, _, ok := d.Decode(quiet); !ok {
			t.Error("an idle topic was dropped without a release")
		}
		same(t, decodeBatch(t, fork, released), want...)
	})
}
