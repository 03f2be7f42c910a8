package node

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/internal/process/liveness"
)

func TestOnlyFailedAndForgottenProcessesAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := new(clusterNode)
		for range 60 {
			p.observe([]cluster.ProcessStatus{
				{Node: "running", Instance: "1", State: cluster.ProcessRunning},
				{Node: "failed", Instance: "1", State: cluster.ProcessSilent},
			})
			time.Sleep(time.Second)
		}
		ids := []string{"running~1", "running~unknown", "failed~1", "forgotten~1"}
		want := map[string]time.Duration{"failed~1": time.Minute - liveness.Confirm, "forgotten~1": forgottenSilence}
		if got := p.silences(ids); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		time.Sleep(10 * time.Second)
		if got := p.silences(ids); len(got) > 0 {
			t.Errorf("without a leader: got %v", got)
		}
	})
}
