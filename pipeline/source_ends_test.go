package pipeline_test

import (
	"testing"
	"testing/synctest"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sources"
)

func TestLagIsUnknownWhileTheSourceDoesNotKnowItsEnd(t *testing.T) {
	withStream(t, pipeline.IntakeOptions{}, func(h *fixture) {
		h.assign(orders)
		for _, step := range []struct {
			end int64
			lag pipeline.Count
		}{{0, 0}, {-1, pipeline.Unknown}, {5, 5}} {
			h.src.Send(sources.Ends{Ends: map[record.Partition]int64{orders: step.end}})
			synctest.Wait()
			if st := h.status(); st.Behind != step.lag || st.Partitions[0].Lag != step.lag {
				t.Errorf("with the end %d, the stream is %v behind and its partition %v; want %v", step.end, st.Behind, st.Partitions[0].Lag, step.lag)
			}
		}
	})
}
